// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"context"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2acompat/a2av0"
	a2agrpc "github.com/a2aproject/a2a-go/v2/a2agrpc/v1"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// bareRefusals are the statuses that permit another send once a ping has confirmed them.
var bareRefusals = []struct {
	status int
	// grpcCode is the equivalent in gRPC, or OK if there is none.
	grpcCode codes.Code
	outcome  wire.Outcome
	code     string
}{
	{status: http.StatusUnauthorized, grpcCode: codes.Unauthenticated, outcome: wire.Unauthorized, code: "Unauthorized"},
	{status: http.StatusForbidden, grpcCode: codes.PermissionDenied, outcome: wire.Unauthorized, code: "Forbidden"},
	{status: http.StatusNotFound, grpcCode: codes.Unimplemented, outcome: wire.NotSent, code: "EndpointNotFound"},
	{status: http.StatusMethodNotAllowed, outcome: wire.NotSent, code: "EndpointNotFound"},
	{status: http.StatusConflict, outcome: wire.InProgress, code: "InProgress"},
	{status: http.StatusTooEarly, outcome: wire.InProgress, code: "InProgress"},
}

func TestBareRefusalCountsOnlyIfAPingGetsIt(t *testing.T) {
	for binding := range allBindings {
		for _, refusal := range bareRefusals {
			if binding == "GRPC" && refusal.grpcCode == codes.OK {
				continue
			}
			raised := status.Error(refusal.grpcCode, "the bank says no")

			t.Run(fmt.Sprintf("%s: %d after the work leaves the message in doubt", binding, refusal.status), func(t *testing.T) {
				agent := &payingAgent{raises: raised, httpStatus: refusal.status}

				result := send(t, connect(t, agent.serve(t, binding), withExpiredToken))

				checkOutcome(t, result, wire.Ambiguous, "UnconfirmedRefusal")
				assert.Contains(t, "detail", result.Detail, "the bank says no", "a ping didn't get this error")
				assert.Equal(t, "payments", agent.payments.Load(), 1)
			})

			t.Run(fmt.Sprintf("%s: %d for every call is a refusal", binding, refusal.status), func(t *testing.T) {
				agent := &payingAgent{raises: raised, httpStatus: refusal.status, refusesAll: true}

				result := send(t, connect(t, agent.serve(t, binding)))

				checkOutcome(t, result, refusal.outcome, refusal.code)
				assert.Equal(t, "payments", agent.payments.Load(), 0)
			})
		}
	}
}

func TestParseErrorLeavesMessageInDoubt(t *testing.T) {
	for _, binding := range []string{"JSONRPC", "JSONRPC 0.3", "HTTP+JSON"} {
		t.Run(binding, func(t *testing.T) {
			agent := &payingAgent{raises: a2a.ErrParseError}

			result := send(t, connect(t, agent.serve(t, binding)))

			checkOutcome(t, result, wire.Ambiguous, "ParseError")
		})
	}
}

func TestWhichRefusalsNeedAPing(t *testing.T) {
	tests := map[string]struct {
		respond     agentHandler
		configure   func(*Config)
		wantOutcome wire.Outcome
		wantPing    bool
	}{
		"an empty body needs none": {
			respond:     respondWith(http.StatusNotFound, ""),
			wantOutcome: wire.NotSent,
		},
		"a firewall's page needs none": {
			respond:     respondWith(http.StatusForbidden, "<html>Blocked</html>", "Content-Type", "text/html; charset=utf-8"),
			wantOutcome: wire.Unauthorized,
		},
		"A2A's own error needs none": {
			respond:     respondWith(http.StatusUnauthorized, rpcError(`{"code":-31401,"message":"who are you?"}`)),
			wantOutcome: wire.Unauthorized,
		},
		"a rate limit needs none": {
			respond:     respondWith(http.StatusTooManyRequests, `{"message":"slow down"}`),
			wantOutcome: wire.NotSent,
		},
		"a conflict at an agent that deduplicates needs none": {
			respond:     respondWith(http.StatusConflict, `{"message":"busy"}`),
			configure:   func(c *Config) { c.Deduplicates = true },
			wantOutcome: wire.InProgress,
		},
		"a 404 at an agent that deduplicates needs one": {
			respond:     respondWith(http.StatusNotFound, `{"message":"no such account"}`),
			configure:   func(c *Config) { c.Deduplicates = true },
			wantOutcome: wire.Ambiguous,
			wantPing:    true,
		},
		"a page that is quoted as plain text needs one": {
			respond:     respondWith(http.StatusForbidden, "<html>Blocked</html>", "Content-Type", "text/plain"),
			wantOutcome: wire.Ambiguous,
			wantPing:    true,
		},
		"words that are labeled as a page need one": {
			respond:     respondWith(http.StatusForbidden, "card blocked", "Content-Type", "text/html"),
			wantOutcome: wire.Ambiguous,
			wantPing:    true,
		},
		"an unknown JSON-RPC error needs one": {
			respond:     respondWith(http.StatusForbidden, rpcError(`{"code":-32000,"message":"card blocked"}`)),
			wantOutcome: wire.Ambiguous,
			wantPing:    true,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			var pinged atomic.Bool
			agent := serve(t, func(w http.ResponseWriter, r received) {
				if r.rpcMethod() == "SendMessage" {
					tc.respond(w, r)
					return
				}
				pinged.Store(true)
				writeBody(w, r, rpcError(`{"code":-32001,"message":"no such task"}`))
			})

			result := send(t, connect(t, agent, tc.configure))

			assert.Equal(t, "outcome", result.Outcome, tc.wantOutcome)
			assert.Equal(t, "pinged", pinged.Load(), tc.wantPing)
		})
	}
}

func TestPingConfirmsNothingWithAnotherError(t *testing.T) {
	tests := map[string]struct {
		message agentHandler
		ping    agentHandler
	}{
		"the agent's own 404 for an unknown task": {
			message: respondWith(http.StatusNotFound, `{"detail":"no such account"}`),
			ping:    respondWith(http.StatusNotFound, `{"detail":"no such task"}`),
		},
		"another status with the same meaning": {
			message: respondWith(http.StatusMethodNotAllowed, `{"detail":"no"}`),
			ping:    respondWith(http.StatusNotFound, `{"detail":"no"}`),
		},
		"no response": {
			message: respondWith(http.StatusForbidden, `{"detail":"no"}`),
			ping:    func(http.ResponseWriter, received) { panic(http.ErrAbortHandler) },
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			agent := serve(t, func(w http.ResponseWriter, r received) {
				if r.Method == http.MethodPost {
					tc.message(w, r)
					return
				}
				tc.ping(w, r)
			})

			result := send(t, connect(t, agent, withREST))

			checkOutcome(t, result, wire.Ambiguous, "UnconfirmedRefusal")
		})
	}
}

func TestExpiredTokenIsConfirmedBeforeItIsRenewed(t *testing.T) {
	agent := serve(t, func(w http.ResponseWriter, r received) {
		if r.Header.Get("Authorization") != "Bearer new" {
			respondWith(http.StatusUnauthorized, `{"message":"expired"}`)(w, r)
			return
		}
		writeBody(w, r, rpcResult(`{"task":`+workingTask+`}`))
	})

	requireTask(t, send(t, connect(t, agent, withExpiredToken)))

	assert.Equal(t, "calls", callsWithTokens(agent), []string{"SendMessage Bearer old", "GetTask Bearer old", "SendMessage Bearer new"})
}

func TestTokenIsRenewedForTheNextCallOfAMessageInDoubt(t *testing.T) {
	agent := serve(t, func(w http.ResponseWriter, r received) {
		if r.rpcMethod() == "SendMessage" {
			respondWith(http.StatusUnauthorized, `{"message":"expired"}`)(w, r)
			return
		}
		writeBody(w, r, rpcResult(workingTask))
	})
	client := connect(t, agent, withExpiredToken)

	send(t, client)
	client.GetTask(t.Context(), "t-1")

	assert.Equal(t, "calls", callsWithTokens(agent), []string{"SendMessage Bearer old", "GetTask Bearer old", "GetTask Bearer new"})
}

func callsWithTokens(agent *testAgent) []string {
	var calls []string
	for _, request := range agent.recorded() {
		calls = append(calls, request.rpcMethod()+" "+request.Header.Get("Authorization"))
	}
	return calls
}

// payingAgent is a server of the Go SDK whose executor pays, and then raises an error.
type payingAgent struct {
	raises error
	// httpStatus, if set, is what the web framework makes of that error, as Starlette does of an HTTPException.
	httpStatus int
	// refusesAll puts a gateway in front of the agent, which responds to every call with that error.
	refusesAll bool

	payments atomic.Int32
}

func (a *payingAgent) execute(context.Context, *a2asrv.ExecutorContext) iter.Seq2[a2a.Event, error] {
	return func(yield func(a2a.Event, error) bool) {
		a.payments.Add(1)
		yield(nil, a.raises)
	}
}

func (a *payingAgent) serve(t *testing.T, binding string) *testAgent {
	t.Helper()

	handler := a2asrv.NewHandler(a2asrv.AgentExecutorFunc(a.execute), a2asrv.WithLogger(slog.New(slog.DiscardHandler)))
	if binding == "GRPC" {
		server := grpc.NewServer(grpc.UnaryInterceptor(a.interceptGRPC))
		a2agrpc.NewHandler(handler).RegisterWith(server)
		return serveGRPC(t, server)
	}

	httpHandlers := map[string]http.Handler{
		"JSONRPC":     a2asrv.NewJSONRPCHandler(handler),
		"JSONRPC 0.3": a2av0.NewJSONRPCHandler(handler),
		"HTTP+JSON":   a2asrv.NewRESTHandler(handler),
	}
	return &testAgent{url: serveURL(t, a.interceptHTTP(httpHandlers[binding])), configure: allBindings[binding]}
}

func (a *payingAgent) interceptGRPC(ctx context.Context, req any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	if a.refusesAll {
		return nil, a.raises
	}
	return next(ctx, req)
}

func (a *payingAgent) interceptHTTP(next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		paymentsBefore := a.payments.Load()
		response := httptest.NewRecorder()
		if !a.refusesAll {
			next.ServeHTTP(response, r)
		}

		hasRaised := a.refusesAll || a.payments.Load() > paymentsBefore
		if hasRaised && a.httpStatus != 0 {
			http.Error(w, "the bank says no", a.httpStatus)
			return
		}

		w.WriteHeader(response.Code)
		_, _ = io.Copy(w, response.Body)
	}
}
