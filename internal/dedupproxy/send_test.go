// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy_test

import (
	"net/http"
	"testing"
)

func TestKnownMessageIDWithAnotherBodyIsRefused(t *testing.T) {
	otherBodies := map[string]string{
		"another text":     message("m-1", "else"),
		"another context":  message("m-1", "hello", `"context_id":"c"`),
		"another task":     message("m-1", "hello", inTask("t")),
		"other references": message("m-1", "hello", `"referenceTaskIds":["t"]`),
	}
	for name, params := range otherBodies {
		t.Run(name, func(t *testing.T) {
			forEachOperation(t, func(t *testing.T, op operation) {
				proxy := startProxy(t, startAgent(t, nil).url)
				op.send(t, proxy, hello).wantAnyTask(t)

				resp := op.send(t, proxy, params)

				resp.wantReason(t, reasonMismatch)
				if op.isJSONRPC() {
					resp.wantStatus(t, http.StatusOK)
					resp.wantField(t, "error.code", "-32602")
				} else {
					resp.wantStatus(t, http.StatusBadRequest)
					resp.wantField(t, "error.code", "400")
				}
			})
		})
	}
}

func TestMessageWithoutSenderIsRefused(t *testing.T) {
	agent := startAgent(t, nil)
	proxy := startProxy(t, agent.url, withSenderHeader)
	rpcSend.send(t, proxy, hello, senderHeader, "alice").wantAnyTask(t)

	resp := rpcSend.send(t, proxy, hello)

	resp.wantStatus(t, http.StatusUnauthorized)
	resp.wantHeaderSet(t, "WWW-Authenticate", true)
	resp.wantReason(t, reasonPrincipalRequired)
	agent.wantExecutions(t, 1)
}

func TestLegacyMessageWithoutSenderIsRefused(t *testing.T) {
	for _, op := range legacyOperations {
		t.Run(op.name, func(t *testing.T) {
			agent := startAgent(t, nil)
			proxy := startProxy(t, agent.url, withSenderHeader)
			taskID := op.send(t, proxy, legacyHello, senderHeader, "alice").legacyTaskID(t)

			duplicate := op.send(t, proxy, legacyHello)
			reply := op.send(t, proxy, legacyMessage("m-2", "yes", inTask(taskID)))

			duplicate.wantReason(t, reasonPrincipalRequired)
			reply.wantReason(t, reasonPrincipalRequired)
			agent.wantExecutions(t, 1)
		})
	}
}
