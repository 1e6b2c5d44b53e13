// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy_test

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
)

func TestDuplicateGetsFirstResultInEveryBinding(t *testing.T) {
	forEachOperation(t, func(t *testing.T, original operation) {
		agent := startAgent(t, nil)
		proxy := startProxy(t, agent.url, withoutLookup)
		taskID := original.send(t, proxy, hello).taskID(t)
		direct := original.send(t, proxy, message("m-2", noTask))
		direct.wantAnyValue(t, "message.messageId")

		for _, duplicate := range operations {
			t.Run(duplicate.name+" replays the task, although the metadata differs", func(t *testing.T) {
				resp := duplicate.send(t, proxy, message("m-1", "hello", `"metadata":{"attempt":2}`))

				resp.wantTask(t, taskID)
				resp.wantAnyValue(t, "task.history.0")
				wantEnvelopeOf(t, duplicate, resp)
			})

			t.Run(duplicate.name+" honors historyLength", func(t *testing.T) {
				resp := duplicate.send(t, proxy, withParam(hello, `"configuration":{"historyLength":0}`))

				resp.wantField(t, "task.history.0", "")
			})

			t.Run(duplicate.name+" replays the direct response", func(t *testing.T) {
				resp := duplicate.send(t, proxy, message("m-2", noTask))

				resp.wantField(t, "message.messageId", direct.field("message.messageId"))
			})
		}

		agent.wantExecutions(t, 2)
	})
}

func TestDuplicateGetsErrorWhileTaskIsUnreadable(t *testing.T) {
	tests := map[string]struct {
		getTaskStatus int
		wantStatus    int
	}{
		"relays a challenge":         {getTaskStatus: http.StatusUnauthorized, wantStatus: http.StatusUnauthorized},
		"relays that it is missing":  {getTaskStatus: http.StatusNotFound, wantStatus: http.StatusNotFound},
		"reports an outage with 502": {getTaskStatus: http.StatusServiceUnavailable, wantStatus: http.StatusBadGateway},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			forEachOperation(t, func(t *testing.T, op operation) {
				var reads atomic.Int32
				agent := startAgent(t, func(e *exchange) {
					if e.isMessage() {
						return
					}
					if read := reads.Add(1); read == 1 {
						e.respond(tc.getTaskStatus, "no")
					}
				})
				proxy := startProxy(t, agent.url)
				taskID := op.send(t, proxy, hello).taskID(t)

				whileUnreadable := op.send(t, proxy, hello)
				afterwards := op.send(t, proxy, hello)

				whileUnreadable.wantStatus(t, tc.wantStatus)
				afterwards.wantTask(t, taskID)
			})
		})
	}
}

// A client takes a 4xx for proof that the agent doesn't have its message.
func TestAcceptedFirstAttemptNeverGetsRefusalOfGetTask(t *testing.T) {
	agent := startAgent(t, func(e *exchange) {
		switch {
		case e.isMessage():
			e.execute()
			e.disconnect()
		case strings.Contains(e.request.URL.Path, "/tasks/"):
			e.respond(http.StatusTooManyRequests, "slow down")
		}
	})
	proxy := startProxy(t, agent.url)

	resp := restSend.send(t, proxy, hello)

	resp.wantReason(t, reasonUnavailable)
}

func TestDuplicateGetsErrorOfAgentThatFailedAfterItsWork(t *testing.T) {
	for _, code := range []string{"-32603", "-32700", "-32008"} {
		t.Run("code "+code, func(t *testing.T) {
			agent := startAgent(t, func(e *exchange) {
				e.execute()
				e.respond(http.StatusBadRequest,
					`{"jsonrpc":"2.0","id":7,"error":{"code":`+code+`,"message":"the budget is used up","data":{}}}`)
			})
			proxy := startProxy(t, agent.url)

			original := legacySend.send(t, proxy, legacyHello)
			second := legacySend.send(t, proxy, legacyHello)
			third := legacySend.send(t, proxy, legacyHello)

			original.wantNoProxyError(t)
			second.wantReason(t, reasonOutcomeUnknown)
			third.wantReason(t, reasonOutcomeUnknown)
			for _, resp := range []response{original, second, third} {
				resp.wantField(t, "error.code", code)
				resp.wantField(t, "error.message", "the budget is used up")
			}
			agent.wantExecutions(t, 1)
		})
	}
}

const a2aMediaType = "application/a2a+json"

func TestReplayWorksWithAgentThatServesOnlyA2AMediaType(t *testing.T) {
	tests := map[string]struct{ needsLookup bool }{
		"after a response": {},
		"after a lookup":   {needsLookup: true},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			forEachOperation(t, func(t *testing.T, op operation) {
				agent := startAgent(t, func(e *exchange) {
					switch {
					case !acceptsA2AMediaType(e):
						e.respond(http.StatusNotAcceptable, "")
					case e.request.Method == http.MethodPost && e.request.Header.Get("Content-Type") != a2aMediaType:
						e.respond(http.StatusUnsupportedMediaType, "")
					case e.isMessage() && tc.needsLookup:
						e.execute()
						e.respond(http.StatusBadGateway, "")
					}
				})
				proxy := startProxy(t, agent.url)
				accept := a2aMediaType
				if op.streaming {
					accept = "text/event-stream"
				}
				taskID := op.send(t, proxy, hello, "Accept", accept, "Content-Type", a2aMediaType).taskID(t)

				resp := op.send(t, proxy, hello, "Accept", accept, "Content-Type", a2aMediaType)

				resp.wantTask(t, taskID)
				resp.wantHeader(t, "Content-Type", accept)
			})
		})
	}
}

// acceptsA2AMediaType also admits a message that asks for a stream.
func acceptsA2AMediaType(e *exchange) bool {
	accept := e.request.Header.Get("Accept")
	asksForStream := e.isMessage() && accept == "text/event-stream"
	return asksForStream || strings.Contains(accept, a2aMediaType)
}

// wantEnvelopeOf checks that a response has the form that the operation's client expects.
func wantEnvelopeOf(t *testing.T, op operation, resp response) {
	t.Helper()

	if hasRequestID := resp.field("id") == "7"; hasRequestID != op.isJSONRPC() {
		t.Errorf("%v has the JSON-RPC id: %t, want %t", resp, hasRequestID, op.isJSONRPC())
	}
	if isStream := strings.HasPrefix(resp.body, "data:"); isStream != op.streaming {
		t.Errorf("%v is a stream: %t, want %t", resp, isStream, op.streaming)
	}
}
