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
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestResponseWaitOutlastsTheAttemptOnceTheMessageIsWritten(t *testing.T) {
	const (
		attemptTimeout = 5 * time.Minute
		responseWait   = time.Hour
		stall          = 10 * time.Minute
	)

	protocols := map[string]tlsProtocol{
		"HTTP1": {alpn: "http/1.1", binding: withREST},
		"HTTP2": {alpn: "h2", binding: withREST},
		"gRPC":  {alpn: "h2", binding: withGRPC},
	}
	tests := map[string]struct {
		agent        http.HandlerFunc
		wantDuration time.Duration
		wantOutcome  wire.Outcome
		wantWritten  bool
	}{
		"a response after the attempt's deadline counts": {
			agent:        respondAfter(20*time.Minute, http.StatusForbidden),
			wantDuration: 20 * time.Minute,
			wantOutcome:  wire.Unauthorized,
			wantWritten:  true,
		},
		"the wait ends at its own deadline": {
			agent:        respondAfter(2*responseWait, http.StatusForbidden),
			wantDuration: responseWait,
			wantOutcome:  wire.Ambiguous,
			wantWritten:  true,
		},
		"a late 401 doesn't repeat the message": {
			agent:        respondAfter(20*time.Minute, http.StatusUnauthorized),
			wantDuration: 20 * time.Minute,
			wantOutcome:  wire.NotSent,
			wantWritten:  true,
		},
		"a message that isn't written completely ends at the attempt's deadline": {
			agent:        func(http.ResponseWriter, *http.Request) { time.Sleep(stall) },
			wantDuration: attemptTimeout,
			wantOutcome:  wire.Ambiguous,
		},
	}

	for protocolName, protocol := range protocols {
		for name, tc := range tests {
			t.Run(protocolName+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					agent, requests := serveTLSInMemory(t, protocol, tc.agent)
					start := time.Now()
					token := tokenUntil(t, start.Add(attemptTimeout))
					wait := &ResponseWait{Deadline: start.Add(responseWait)}

					result := connect(t, agent).SendMessage(t.Context(), token, newLargeMessage(), SendOptions{Wait: wait})

					assert.Equal(t, "duration", time.Since(start).Truncate(time.Minute), tc.wantDuration)
					assert.Equal(t, "outcome", result.Outcome, tc.wantOutcome)
					assert.Equal(t, "start of the wait", !wait.Until().IsZero(), tc.wantWritten)
					assert.Equal(t, "number of requests", requests.Load(), 1)

					time.Sleep(stall) // a bubble can't end while the handler sleeps
				})
			})
		}
	}
}

type tlsProtocol struct {
	alpn    string
	binding func(*Config)
}

// serveTLSInMemory starts an agent for tests in virtual time, and counts its messages without reading them.
// Over HTTP/2, it hangs up on a client that doesn't acknowledge its pings.
func serveTLSInMemory(t *testing.T, protocol tlsProtocol, handle http.HandlerFunc) (*testAgent, *atomic.Int32) {
	t.Helper()

	requests := &atomic.Int32{}
	listener := bufconn.Listen(1 << 16)
	server := &httptest.Server{
		Listener: listener,
		TLS:      &tls.Config{NextProtos: []string{protocol.alpn}},
		Config: &http.Server{
			ReadHeaderTimeout: time.Minute,
			HTTP2:             &http.HTTP2Config{SendPingTimeout: 10 * time.Second},
			Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if !isGRPCPing(r) {
					requests.Add(1)
				}
				handle(w, r)
			}),
		},
	}
	server.StartTLS()
	t.Cleanup(server.Close)

	roots := x509.NewCertPool()
	roots.AddCert(server.Certificate())
	configure := func(c *Config) {
		c.TLS = &tls.Config{RootCAs: roots, Time: func() time.Time { return server.Certificate().NotBefore }}
		c.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) { return listener.DialContext(ctx) }
		c.Renew = func(http.Header) bool { return true }
		protocol.binding(c)
	}

	return &testAgent{url: "https://example.com", configure: configure}, requests
}

// isGRPCPing recognizes the ping that follows a refusal. Over HTTP, an empty body needs none.
func isGRPCPing(r *http.Request) bool {
	return strings.HasSuffix(r.URL.Path, "/GetTask")
}

// respondAfter reads the request, and responds with a status after a delay. A ping gets that status at once.
func respondAfter(delay time.Duration, status int) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if isGRPCPing(r) {
			w.WriteHeader(status)
			return
		}

		select {
		case <-time.After(delay):
			w.WriteHeader(status)
		case <-r.Context().Done():
		}
	}
}

// newLargeMessage returns a message that exceeds all buffers, so that it is only written if the agent reads it.
func newLargeMessage() *a2a.SendMessageRequest {
	request := newMessage("")
	request.Message.Parts = append(request.Message.Parts, a2a.NewTextPart(strings.Repeat("x", 2<<20)))

	return request
}
