// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"google.golang.org/grpc/test/bufconn"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// slowAgent is a server with TLS in a bubble. Over HTTP/2 it hangs up on a client that doesn't acknowledge its pings.
type slowAgent struct {
	*testAgent
	requests atomic.Int32
}

type slowProtocol struct {
	alpn    string
	binding func(*Config)
}

func serveSlowly(t *testing.T, protocol slowProtocol, handle http.HandlerFunc) *slowAgent {
	t.Helper()
	a := &slowAgent{}
	listener := bufconn.Listen(1 << 16)

	server := &httptest.Server{
		Listener: listener,
		TLS:      &tls.Config{NextProtos: []string{protocol.alpn}},
		Config: &http.Server{
			ReadHeaderTimeout: time.Minute,
			HTTP2:             &http.HTTP2Config{SendPingTimeout: 10 * time.Second},
			Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				a.requests.Add(1)
				handle(w, r)
			}),
		},
	}
	server.StartTLS()
	t.Cleanup(server.Close)

	roots := x509.NewCertPool()
	roots.AddCert(server.Certificate())
	a.testAgent = &testAgent{
		url: "https://example.com",
		configure: func(c *Config) {
			c.TLS = &tls.Config{RootCAs: roots, Time: func() time.Time { return server.Certificate().NotBefore }}
			c.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) { return listener.DialContext(ctx) }
			c.Renew = func(http.Header) bool { return true }
			protocol.binding(c)
		},
	}

	return a
}

// respondAfter reads the request, and responds with a status after a delay.
func respondAfter(delay time.Duration, status int) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)

		select {
		case <-time.After(delay):
			w.WriteHeader(status)
		case <-r.Context().Done():
		}
	}
}

// Each message has five minutes to be written, and may wait an hour for its response.
func TestSendMessage_responseWait(t *testing.T) {
	protocols := map[string]slowProtocol{
		"HTTP1": {alpn: "http/1.1", binding: withREST},
		"HTTP2": {alpn: "h2", binding: withREST},
		"gRPC":  {alpn: "h2", binding: withGRPC},
	}
	rules := map[string]struct {
		agent       http.HandlerFunc
		wantEnd     time.Duration
		wantOutcome wire.Outcome
		wantWritten bool
	}{
		"a response after the attempt's deadline counts": {
			agent:       respondAfter(20*time.Minute, http.StatusForbidden),
			wantEnd:     20 * time.Minute,
			wantOutcome: wire.Unauthorized,
			wantWritten: true,
		},
		"the wait ends at its own deadline": {
			agent:       respondAfter(2*time.Hour, http.StatusForbidden),
			wantEnd:     time.Hour,
			wantOutcome: wire.Ambiguous,
			wantWritten: true,
		},
		"a late 401 doesn't repeat the message": {
			agent:       respondAfter(20*time.Minute, http.StatusUnauthorized),
			wantEnd:     20 * time.Minute,
			wantOutcome: wire.NotSent,
			wantWritten: true,
		},
		"a message that isn't written completely ends at the attempt's deadline": {
			agent:       func(http.ResponseWriter, *http.Request) { time.Sleep(10 * time.Minute) },
			wantEnd:     5 * time.Minute,
			wantOutcome: wire.Ambiguous,
		},
	}

	for protocolName, protocol := range protocols {
		for name, rule := range rules {
			t.Run(protocolName+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					agent := serveSlowly(t, protocol, rule.agent)
					request := newMessage("")
					request.Message.Parts = append(request.Message.Parts, a2a.NewTextPart(strings.Repeat("x", 2<<20))) // exceeds all buffers
					start := time.Now()
					token := tokenUntil(t, start.Add(5*time.Minute))
					wait := &ResponseWait{Deadline: start.Add(time.Hour)}

					result := connect(t, agent.testAgent).SendMessage(t.Context(), token, request, SendOptions{Wait: wait})

					if took := time.Since(start).Truncate(time.Minute); took != rule.wantEnd || result.Outcome != rule.wantOutcome {
						t.Errorf("got %+v after %s; want %s after %s", result, took, rule.wantOutcome, rule.wantEnd)
					}
					if written := !wait.Until().IsZero(); written != rule.wantWritten {
						t.Errorf("the message counts as written: %t; want %t", written, rule.wantWritten)
					}
					if count := agent.requests.Load(); count != 1 {
						t.Errorf("the agent got %d requests; want 1", count)
					}

					time.Sleep(10 * time.Minute) // a bubble can't end while the handler sleeps
				})
			})
		}
	}
}
