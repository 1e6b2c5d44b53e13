// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy_test

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/dedupproxy"
)

func TestLookupFindsTaskAfterLostResponse(t *testing.T) {
	const (
		maxResponse = 5000
		// wrongTask is in responses that the proxy must not trust.
		wrongTask = `{"task":{"id":"foreign","status":{"state":"TASK_STATE_WORKING"}}}`
	)

	losses := map[string]func(*exchange){
		"a closed connection": (*exchange).disconnect,
		"HTTP 503":            func(e *exchange) { e.respond(http.StatusServiceUnavailable, "no") },
		"HTTP 408":            func(e *exchange) { e.respond(http.StatusRequestTimeout, "no") },
		"HTTP 424":            func(e *exchange) { e.respond(http.StatusFailedDependency, "no") },
		"HTTP 303":            func(e *exchange) { e.respond(http.StatusSeeOther, "", "Location", "/done") },
		"an HTML page":        func(e *exchange) { e.respond(http.StatusOK, "<p>", "Content-Type", "text/html") },
		"a truncated body":    func(e *exchange) { e.respond(http.StatusOK, wrongTask, "Content-Length", "1000") },
		"an oversized body":   func(e *exchange) { e.respond(http.StatusOK, wrongTask+strings.Repeat(" ", maxResponse)) },
		"an empty task":       func(e *exchange) { e.respond(http.StatusOK, `{"id":7,"result":{"task":{}}}`) },
		"an internal error":   func(e *exchange) { e.respond(http.StatusInternalServerError, `{"id":7,"error":{"code":-32603}}`) },
		"half an event":       func(e *exchange) { e.respond(http.StatusOK, ": ping\n\ndata: {", "Content-Type", "text/event-stream") },
	}
	for name, loseResponse := range losses {
		t.Run(name, func(t *testing.T) {
			forEachOperation(t, func(t *testing.T, op operation) {
				agent := startAgent(t, func(e *exchange) {
					if got := e.request.Header.Get("Authorization"); got != "Bearer alice" {
						t.Errorf("%s has the Authorization %q, want the client's", e.request.URL, got)
					}
					if e.request.URL.Query().Get("key") != "1" {
						t.Errorf("%s lacks the client's API key", e.request.URL)
					}

					if e.isMessage() {
						e.execute()
						loseResponse(e)
					}
				})
				proxy := startProxy(t, agent.url, func(c *dedupproxy.Config) { c.MaxResponse = maxResponse })
				address := proxy + op.path + "?key=1"
				// An Idempotency-Key allows net/http to repeat a request, which the proxy must prevent.
				headers := []string{"Authorization", "Bearer alice", "Idempotency-Key", "k"}

				original := post(t, address, op.body(hello), headers...)
				duplicate := post(t, address, op.body(hello), headers...)

				duplicate.wantTask(t, original.taskID(t))
				agent.wantExecutions(t, 1)
			})
		})
	}
}

func TestLookupSearchesReplyInItsTask(t *testing.T) {
	forEachOperation(t, func(t *testing.T, op operation) {
		agent := startAgent(t, func(e *exchange) {
			switch e.messageNumber {
			case 2: // the reply's first attempt never arrives
				e.disconnect()
			case 3: // its second attempt loses the response
				e.execute()
				e.disconnect()
			}
		})
		proxy := startProxy(t, agent.url, withLookup(dedupproxy.LookupAuthoritative, 20*time.Millisecond))
		taskID := op.send(t, proxy, hello).taskID(t)

		resp := op.sendUntilSettled(t, proxy, message("m-2", "yes", inTask(taskID)))

		resp.wantTask(t, taskID)
		agent.wantExecutions(t, 2)
	})
}

func TestOnlyProvenAbsencePermitsSecondForward(t *testing.T) {
	const taskWithoutHistory = `{"id":"t","status":{"state":"TASK_STATE_WORKING"}}`

	tests := map[string]struct {
		lookup           dedupproxy.Lookup
		consistencyDelay time.Duration
		// respondToLookup replaces the agent's empty listing.
		respondToLookup func(*exchange)
		wantReason      string
		wantExecutions  int32
	}{
		"an authoritative lookup proves absence": {
			lookup:         dedupproxy.LookupAuthoritative,
			wantExecutions: 1,
		},
		"a best-effort lookup proves nothing": {
			lookup:     dedupproxy.LookupBestEffort,
			wantReason: reasonOutcomeUnknown,
		},
		"a best-effort lookup is worth repeating until the consistency delay has passed": {
			lookup:           dedupproxy.LookupBestEffort,
			consistencyDelay: time.Hour,
			wantReason:       reasonInProgress,
		},
		"nothing is proven without a lookup": {
			lookup:     dedupproxy.LookupNone,
			wantReason: reasonOutcomeUnknown,
		},
		"an unsupported listing proves nothing": {
			lookup:          dedupproxy.LookupAuthoritative,
			respondToLookup: func(e *exchange) { e.respond(http.StatusNotImplemented, "") },
			wantReason:      reasonOutcomeUnknown,
		},
		"a forbidden listing proves nothing": {
			lookup:          dedupproxy.LookupAuthoritative,
			respondToLookup: func(e *exchange) { e.respond(http.StatusForbidden, "") },
			wantReason:      reasonOutcomeUnknown,
		},
		"an unavailable listing is worth repeating": {
			lookup:          dedupproxy.LookupAuthoritative,
			respondToLookup: func(e *exchange) { e.respond(http.StatusServiceUnavailable, "") },
			wantReason:      reasonInProgress,
		},
		"a listing with too many tasks proves nothing": {
			lookup: dedupproxy.LookupAuthoritative,
			respondToLookup: func(e *exchange) {
				tasks := strings.Repeat(taskWithoutHistory+",", 10_000) + taskWithoutHistory
				e.respond(http.StatusOK, `{"nextPageToken":"next","tasks":[`+tasks+`]}`)
			},
			wantReason: reasonOutcomeUnknown,
		},
		"a task without a history proves nothing": {
			lookup: dedupproxy.LookupAuthoritative,
			respondToLookup: func(e *exchange) {
				// The body is a valid response to both GetTask and ListTasks.
				e.respond(http.StatusOK, withParam(taskWithoutHistory, `"tasks":[`+taskWithoutHistory+`]`))
			},
			wantReason: reasonOutcomeUnknown,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			forEachOperation(t, func(t *testing.T, op operation) {
				agent := startAgent(t, func(e *exchange) {
					switch {
					case e.messageNumber == 1:
						e.respond(http.StatusServiceUnavailable, "overloaded")
					case !e.isMessage() && tc.respondToLookup != nil:
						tc.respondToLookup(e)
					}
				})
				proxy := startProxy(t, agent.url, withLookup(tc.lookup, tc.consistencyDelay))

				original := op.send(t, proxy, hello)
				retried := op.send(t, proxy, hello)

				original.wantBody(t, "overloaded")
				retried.wantReason(t, tc.wantReason)
				retried.wantHeaderSet(t, "Retry-After", tc.wantReason == reasonInProgress)
				agent.wantExecutions(t, tc.wantExecutions)
			})
		})
	}
}

func TestLookupWaitsForLaggingListing(t *testing.T) {
	const staleListings = 4

	for _, lookup := range []dedupproxy.Lookup{dedupproxy.LookupAuthoritative, dedupproxy.LookupBestEffort} {
		t.Run(string(lookup), func(t *testing.T) {
			var listings atomic.Int32
			agent := startAgent(t, func(e *exchange) {
				if e.isMessage() {
					e.execute()
					e.disconnect()
				}
				if listing := listings.Add(1); listing <= staleListings {
					e.respond(http.StatusOK, `{"tasks":[]}`)
				}
			})
			proxy := startProxy(t, agent.url, withLookup(lookup, time.Minute))

			resp := restSend.sendUntilSettled(t, proxy, hello)

			resp.wantAnyTask(t)
			agent.wantExecutions(t, 1)
		})
	}
}

func TestLookupFindsTaskInContextWithUnusualID(t *testing.T) {
	contextIDs := map[string]string{
		"two spaces":           "two  spaces",
		"a trailing space":     "trailing ",
		"more than 1024 bytes": strings.Repeat("c", 1025),
	}
	for name, contextID := range contextIDs {
		t.Run(name, func(t *testing.T) {
			agent := startAgent(t, loseResponseTo(1))
			proxy := startProxy(t, agent.url, withLookup(dedupproxy.LookupAuthoritative, 0))

			resp := rpcSend.sendUntilSettled(t, proxy, message("m-1", "hello", `"contextId":"`+contextID+`"`))

			resp.wantAnyTask(t)
			agent.wantExecutions(t, 1)
		})
	}
}

func TestLookupDoesNotChooseBetweenTasksWithSameMessageID(t *testing.T) {
	agent := startAgent(t, loseResponseTo(2))
	proxy := startProxy(t, agent.url, withSenderHeader, withLookup(dedupproxy.LookupAuthoritative, 0))
	rpcSend.send(t, proxy, hello, senderHeader, "alice").wantAnyTask(t)

	original := rpcSend.send(t, proxy, hello, senderHeader, "bob")
	retried := rpcSend.send(t, proxy, hello, senderHeader, "bob")

	original.wantReason(t, reasonInProgress)
	retried.wantReason(t, reasonOutcomeUnknown)
	agent.wantExecutions(t, 2)
}
