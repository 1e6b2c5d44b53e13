// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy_test

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

func TestMessageIDsAreScopedBySenderAndTenant(t *testing.T) {
	agent := startAgent(t, nil)
	proxy := startProxy(t, agent.url, withSenderHeader)
	pathOfTenant := map[string]string{
		"":        "/rest/message:send",
		"acme":    "/rest/acme/message:send",
		"eu/acme": "/rest/eu/acme/message:send",
	}

	for _, sender := range []string{"alice", "bob"} {
		for tenant, path := range pathOfTenant {
			taskID := post(t, proxy+path, hello, senderHeader, sender).taskID(t)

			for _, op := range operations {
				duplicate := op.send(t, proxy, withParam(hello, `"tenant":"`+tenant+`"`), senderHeader, sender)
				duplicate.wantTask(t, taskID)
			}
		}
	}

	agent.wantExecutions(t, 6) // two senders in three tenants
}

func TestLegacyMessageIDsAreScopedBySender(t *testing.T) {
	for _, op := range legacyOperations {
		t.Run(op.name, func(t *testing.T) {
			agent := startAgent(t, nil)
			proxy := startProxy(t, agent.url, withSenderHeader)

			alicesTask := op.send(t, proxy, legacyHello, senderHeader, "alice").legacyTaskID(t)
			bobsTask := op.send(t, proxy, legacyHello, senderHeader, "bob").legacyTaskID(t)

			if bobsTask == alicesTask {
				t.Errorf("both senders got task %s, want one each", bobsTask)
			}
			agent.wantExecutions(t, 2)
		})
	}
}

func TestTenantInPathWinsOverTenantInBody(t *testing.T) {
	agent := startAgent(t, nil)
	proxy := startProxy(t, agent.url)

	for _, path := range []string{"/rest/acme/message:send", "/rest/eu/acme/message:send"} {
		taskID := post(t, proxy+path, withParam(hello, `"tenant":"other"`)).taskID(t)
		post(t, proxy+path, hello).wantTask(t, taskID)
	}

	agent.wantExecutions(t, 2)
}

func TestAgentsAtTwoPathsDoNotShareMessageIDs(t *testing.T) {
	agents := map[string]*testAgent{"clerk": startAgent(t, nil), "judge": startAgent(t, nil)}

	// The router ignores case and a trailing slash.
	router := serve(t, func(w http.ResponseWriter, r *http.Request) {
		name := strings.Trim(strings.TrimPrefix(strings.ToLower(r.URL.Path), "/api/a2a"), "/")
		resp := post(t, agents[name].url+"/a2a", peekBody(r), "A2A-Version", "0.3")
		_, _ = io.WriteString(w, resp.body)
	})
	proxy := startProxy(t, router)

	for name, agent := range agents {
		taskID := post(t, proxy+"/api/a2a/"+name, legacySend.body(legacyHello)).legacyTaskID(t)

		duplicate := post(t, proxy+"/api/A2A/"+name+"/", legacySend.body(legacyHello))

		duplicate.wantLegacyTask(t, taskID)
		agent.wantExecutions(t, 1)
	}
}
