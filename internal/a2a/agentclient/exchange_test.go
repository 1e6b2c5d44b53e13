// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/pki"
)

func TestMessageIsNotSentWithoutAConnection(t *testing.T) {
	tests := map[string]struct {
		option   func(*Config)
		wantCode string
	}{
		"the port is closed": {
			wantCode: "ConnectionFailed",
		},
		"the host is unknown": {
			option:   withDialError(&net.OpError{Op: "dial", Err: &net.DNSError{Err: "no such host"}}),
			wantCode: "NameNotResolved",
		},
		"the token endpoint's host is unknown": {
			option: func(c *Config) {
				c.Authorize = func(*http.Request) error { return &net.DNSError{Err: "no such host"} }
			},
			wantCode: "NameNotResolved",
		},
		"the egress policy denies the host": {
			option:   withDialError(&auth.Error{Message: "agent.example.com is denied; allow it", Cause: egress.ErrDenied}),
			wantCode: "EgressDenied",
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			client := connect(t, unreachableAgent(), tc.option)

			checkOutcome(t, send(t, client), wire.NotSent, tc.wantCode)
		})
	}
}

func TestMessageIsAmbiguousIfItsConnectionFails(t *testing.T) {
	tests := map[string]struct {
		afterRequest func(*net.TCPConn)
		wantCode     string
	}{
		"the agent closes the connection": {
			afterRequest: func(*net.TCPConn) {},
			wantCode:     "ResponseLost",
		},
		"the agent resets the connection": {
			afterRequest: func(conn *net.TCPConn) { _ = conn.SetLinger(0) },
			wantCode:     "ResponseLost",
		},
		"the agent speaks another protocol": {
			afterRequest: writeRaw("220 mail.example.com ESMTP\r\n"),
			wantCode:     "ResponseLost",
		},
		"the response is cut off": {
			afterRequest: writeRaw("HTTP/1.1 200 OK\r\nContent-Length: 500\r\n\r\n{\"jsonrpc\":"),
			wantCode:     "ResponseTruncated",
		},
		"the agent switches protocols": {
			afterRequest: writeRaw("HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: x\r\n\r\n"),
			wantCode:     "InvalidResponse",
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			client := connect(t, serveRaw(t, tc.afterRequest))

			checkOutcome(t, send(t, client), wire.Ambiguous, tc.wantCode)
		})
	}
}

func TestMessageIsNotSentWithoutAToken(t *testing.T) {
	client := connect(t, serveBody(t, 200, rpcResult(workingTask)))

	result := client.SendMessage(t.Context(), record.Token{}, newMessage(""), SendOptions{})

	checkOutcome(t, result, wire.NotSent, "RequestNotBuilt")
}

func TestMessageIsNotSentAfterTheDeadline(t *testing.T) {
	agent := serveBody(t, 200, rpcResult(workingTask))

	result := connect(t, agent).SendMessage(t.Context(), tokenUntil(t, time.Now()), newMessage(""), SendOptions{})

	checkOutcome(t, result, wire.NotSent, "AttemptExpired")
	checkRequestCount(t, agent, 0)
}

func TestMessageIsNotSentIfTheDeadlinePassesWhileConnecting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := connect(t, unreachableAgent(), func(c *Config) {
			c.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
				<-ctx.Done()
				return nil, ctx.Err()
			}
		})

		checkOutcome(t, send(t, client), wire.NotSent, "AttemptExpired")
	})
}

func TestMessageIsAmbiguousIfTheDeadlinePassesWithoutAResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := connect(t, serveInMemory(t, neverRespond))

		checkOutcome(t, send(t, client), wire.Ambiguous, "Timeout")
	})
}

func TestProcessThatIsPausedPastTheDeadlineWritesNothing(t *testing.T) {
	agent := serveBody(t, 200, rpcResult(workingTask))
	start := time.Now()
	var readings atomic.Int32
	jumpAfterFirstReading := func() time.Time {
		if readings.Add(1) == 1 {
			return start
		}
		return start.Add(time.Hour)
	}

	result := send(t, connect(t, agent, func(c *Config) { c.Now = jumpAfterFirstReading }))

	if result.Outcome == wire.Accepted {
		t.Error("the message is accepted, want a failure")
	}
	checkRequestCount(t, agent, 0)
}

// net/http may repeat a request on a reused connection, and a message must never be repeated.
func TestConnectionsAreReusedForReadsOnly(t *testing.T) {
	var connections atomic.Int32
	agent, server := newUnstartedAgent(t, respondWith(200, rpcResult(workingTask)))
	server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			connections.Add(1)
		}
	}
	server.Start()
	agent.url = server.URL
	client := connect(t, agent)

	for range 3 {
		checkOutcome(t, send(t, client), wire.Accepted, "")
	}
	assert.Equal(t, "connections after three messages", connections.Load(), 3)

	for range 3 {
		checkOutcome(t, client.GetTask(t.Context(), "t-1"), wire.Accepted, "")
	}
	assert.Equal(t, "connections after three more reads", connections.Load(), 4)

	// A read survives a connection that the server has closed.
	server.CloseClientConnections()
	checkOutcome(t, client.GetTask(t.Context(), "t-1"), wire.Accepted, "")
}

// A server that refuses the client's certificate hasn't read the message, even if it says so late, as with TLS 1.3.
func TestMessageIsNotSentIfMutualTLSFails(t *testing.T) {
	agentCA := pki.New(t, "agents")
	otherCA := pki.New(t, "others")

	tests := map[string]struct {
		given       func(*tls.Config)
		wantOutcome wire.Outcome
		wantCode    string
	}{
		"both certificates are valid": {
			given:       func(*tls.Config) {},
			wantOutcome: wire.Accepted,
		},
		"the client has no certificate": {
			given:       func(c *tls.Config) { c.Certificates = nil },
			wantOutcome: wire.NotSent,
			wantCode:    "TLSFailed",
		},
		"the client's certificate is from another authority": {
			given:       func(c *tls.Config) { c.Certificates = []tls.Certificate{otherCA.Issue(t, "operator").TLS} },
			wantOutcome: wire.NotSent,
			wantCode:    "TLSFailed",
		},
		"the client doesn't trust the agent": {
			given:       func(c *tls.Config) { c.RootCAs = otherCA.Pool() },
			wantOutcome: wire.NotSent,
			wantCode:    "TLSFailed",
		},
	}

	for name, tc := range tests {
		for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
			for _, http2 := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s, %s, HTTP2=%t", name, tls.VersionName(version), http2), func(t *testing.T) {
					agent := serveMutualTLS(t, agentCA, version, http2)
					config := &tls.Config{
						Certificates: []tls.Certificate{agentCA.Issue(t, "operator").TLS},
						RootCAs:      agentCA.Pool(),
						ServerName:   "agent.example.com",
						MinVersion:   version,
					}
					tc.given(config)

					result := send(t, connect(t, agent, func(c *Config) { c.TLS = config }))

					checkOutcome(t, result, tc.wantOutcome, tc.wantCode)
				})
			}
		}
	}
}

func TestMessageIsRepeatedWithNewCredentialsOnlyAfterAPlain401(t *testing.T) {
	tests := map[string]struct {
		agent        agentHandler
		wantOutcome  wire.Outcome
		wantRequests int
	}{
		"the new token is accepted": {
			agent:        requireNewToken(respondWith(200, rpcResult(workingTask))),
			wantOutcome:  wire.Accepted,
			wantRequests: 2,
		},
		"a second 401 is final": {
			agent:        respondWith(401, ""),
			wantOutcome:  wire.Unauthorized,
			wantRequests: 2,
		},
		"403 is final": {
			agent:        respondWith(403, ""),
			wantOutcome:  wire.Unauthorized,
			wantRequests: 1,
		},
		"401 with an internal error may come from the agent's model": {
			agent:        respondWith(401, rpcError(`{"code":-32603}`)),
			wantOutcome:  wire.Ambiguous,
			wantRequests: 1,
		},
		"a login redirect leaves the message in doubt": {
			agent:        respondWith(302, ""),
			wantOutcome:  wire.Ambiguous,
			wantRequests: 1,
		},
		"401 with a task contradicts itself": {
			agent:        respondWith(401, rpcResult(workingTask)),
			wantOutcome:  wire.Ambiguous,
			wantRequests: 1,
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			agent := serve(t, tc.agent)

			result := send(t, connect(t, agent, withExpiredToken))

			assert.Equal(t, "outcome", result.Outcome, tc.wantOutcome)
			checkRequestCount(t, agent, tc.wantRequests)
		})
	}
}

func TestLoginRedirectRenewsTheTokenOfAPoll(t *testing.T) {
	agent := serve(t, func(w http.ResponseWriter, r received) {
		if r.Header.Get("Authorization") == "Bearer old" {
			w.WriteHeader(http.StatusFound)
			return
		}
		w.WriteHeader(http.StatusForbidden)
	})

	result := connect(t, agent, withExpiredToken).GetTask(t.Context(), "t-1")

	assert.Equal(t, "status of the request with the new token", result.HTTPStatus, http.StatusForbidden)
	checkRequestCount(t, agent, 2)
}

func TestMessageIsNotSentWithoutUsableCredentials(t *testing.T) {
	tests := map[string]struct {
		key      []string
		err      error
		wantCode string
	}{
		"they can't be read":              {err: errors.New("no Secret"), wantCode: "CredentialsUnavailable"},
		"a value has a line break":        {key: []string{"k\n"}, wantCode: "CredentialsUnavailable"},
		"a second value has a line break": {key: []string{"ok", "k\r\n"}, wantCode: "CredentialsUnavailable"},
		"the token endpoint refuses them": {err: fmt.Errorf("HTTP 401: %w", auth.ErrClientRefused), wantCode: wire.CodeCredentialsRefused},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			client := connect(t, serveBody(t, 200, rpcResult(workingTask)), func(c *Config) {
				c.Authorize = func(r *http.Request) error {
					r.Header["X-Key"] = tc.key
					return tc.err
				}
			})

			checkOutcome(t, send(t, client), wire.NotSent, tc.wantCode)
		})
	}
}

func TestAuthorizeCannotChangeWhereOrHowAMessageIsSent(t *testing.T) {
	agent := serveBody(t, 200, rpcResult(workingTask))
	client := connect(t, agent, func(c *Config) {
		c.Authorize = func(r *http.Request) error {
			r.URL.Host = "elsewhere.example.com"
			r.Method = http.MethodGet
			r.Header.Set("Content-Type", "text/plain")
			return nil
		}
	})

	checkOutcome(t, send(t, client), wire.Accepted, "")

	request := agent.firstRequest(t)
	assert.Equal(t, "method", request.Method, http.MethodPost)
	assert.Equal(t, "content type", request.Header.Get("Content-Type"), "application/json")
}

func withDialError(err error) func(*Config) {
	return func(c *Config) {
		c.DialContext = func(context.Context, string, string) (net.Conn, error) { return nil, err }
	}
}

// serveMutualTLS starts an agent that has a certificate from the authority, and requires one from its clients.
func serveMutualTLS(t *testing.T, authority *pki.Authority, version uint16, http2 bool) *testAgent {
	t.Helper()

	agent, server := newUnstartedAgent(t, respondWith(200, rpcResult(workingTask)))
	server.EnableHTTP2 = http2
	server.Listener = lingeringListener{server.Listener}
	server.TLS = &tls.Config{
		Certificates: []tls.Certificate{authority.Issue(t, "agent.example.com").TLS},
		ClientCAs:    authority.Pool(),
		ClientAuth:   tls.RequireAndVerifyClientCert,
		MinVersion:   version,
		MaxVersion:   version,
	}

	server.StartTLS()
	agent.url = server.URL

	return agent
}

// lingeringListener keeps reading from connections that it has closed. Otherwise a reset could overtake the TLS alert.
type lingeringListener struct {
	net.Listener
}

// Accept implements net.Listener.
func (l lingeringListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}

	return lingeringConn{conn.(*net.TCPConn)}, nil
}

type lingeringConn struct {
	*net.TCPConn
}

// Close implements net.Conn.
func (c lingeringConn) Close() error {
	err := c.CloseWrite()

	go func() {
		_, _ = io.Copy(io.Discard, c.TCPConn)
		_ = c.TCPConn.Close()
	}()

	return err
}

func TestForbiddenCallReportsItsCredentialsAndIsNotRepeated(t *testing.T) {
	agent := serveBody(t, http.StatusForbidden, "")
	var suspected string
	client := connect(t, agent, withCredential("Authorization", "Bearer t-1"), func(c *Config) {
		c.Suspect = func(forbidden http.Header) { suspected = forbidden.Get("Authorization") }
	})

	checkOutcome(t, send(t, client), wire.Unauthorized, "Forbidden")

	assert.Same(t, "the suspected credentials", suspected, "Bearer t-1")
	checkRequestCount(t, agent, 1)
}
