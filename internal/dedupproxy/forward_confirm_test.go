// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy_test

import (
	"net/http"
	"sync/atomic"
	"testing"
)

// raisedStatuses are those after which a client would send its message again.
var raisedStatuses = []int{
	http.StatusUnauthorized,
	http.StatusPaymentRequired,
	http.StatusForbidden,
	http.StatusNotFound,
	http.StatusMethodNotAllowed,
	http.StatusConflict,
	http.StatusTooEarly,
}

func TestStatusThatAgentRaisesAfterItsWorkKeepsMessageInDoubt(t *testing.T) {
	for _, status := range raisedStatuses {
		t.Run(http.StatusText(status), func(t *testing.T) {
			forEachOperation(t, func(t *testing.T, op operation) {
				agent := startAgent(t, func(e *exchange) {
					if e.isMessage() {
						e.execute()
						e.respond(status, `{"detail":"the bank says no"}`)
					}
				})
				proxy := startProxy(t, agent.url, withoutLookup)

				original := op.send(t, proxy, hello)
				retried := op.send(t, proxy, hello)

				original.wantStatus(t, status)
				retried.wantReason(t, reasonOutcomeUnknown)
				agent.wantExecutions(t, 1)
			})
		})
	}
}

func TestRefusalThatAPingWithTheSendersCredentialsGetsIsForgotten(t *testing.T) {
	forEachOperation(t, func(t *testing.T, op operation) {
		agent := startAgent(t, func(e *exchange) {
			if e.request.Header.Get("Authorization") == "Bearer old" {
				e.respond(http.StatusUnauthorized, `{"detail":"expired"}`)
			}
		})
		proxy := startProxy(t, agent.url, withoutLookup)

		refused := op.send(t, proxy, hello, "Authorization", "Bearer old")
		retried := op.send(t, proxy, hello, "Authorization", "Bearer new")

		refused.wantStatus(t, http.StatusUnauthorized)
		retried.wantAnyTask(t)
	})
}

func TestWrongPathIsForgotten(t *testing.T) {
	forEachOperation(t, func(t *testing.T, op operation) {
		proxy := startProxy(t, serve(t, http.NotFound), withoutLookup, withRESTPath)

		op.send(t, proxy, hello).wantStatus(t, http.StatusNotFound)
		op.send(t, proxy, hello).wantStatus(t, http.StatusNotFound)
	})
}

func TestFirewallsPageIsForgottenWithoutAPing(t *testing.T) {
	forEachOperation(t, func(t *testing.T, op operation) {
		var pinged atomic.Bool
		agent := startAgent(t, func(e *exchange) {
			if e.messageNumber == 1 {
				e.respond(http.StatusForbidden, "<html>Blocked</html>", "Content-Type", "text/html")
			}
			if !e.isMessage() {
				pinged.Store(true)
			}
		})
		proxy := startProxy(t, agent.url, withoutLookup)

		op.send(t, proxy, hello).wantStatus(t, http.StatusForbidden)
		op.send(t, proxy, hello).wantAnyTask(t)

		if pinged.Load() {
			t.Error("the agent got a ping, want none")
		}
	})
}

func TestParseErrorKeepsMessageInDoubt(t *testing.T) {
	agent := startAgent(t, func(e *exchange) {
		e.execute()
		e.respond(http.StatusOK, `{"jsonrpc":"2.0","id":null,"error":{"code":-32700,"message":"Expecting value"}}`)
	})
	proxy := startProxy(t, agent.url, withoutLookup)

	rpcSend.send(t, proxy, hello)
	retried := rpcSend.send(t, proxy, hello)

	retried.wantReason(t, reasonOutcomeUnknown)
	agent.wantExecutions(t, 1)
}
