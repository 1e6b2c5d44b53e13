// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
)

func TestRedirectWithinAgentLeadsThroughProxy(t *testing.T) {
	forEachOperation(t, func(t *testing.T, op operation) {
		agent := startAgent(t, func(e *exchange) {
			path, redirected := strings.CutPrefix(e.request.URL.Path, "/v2")
			if !redirected {
				e.respond(http.StatusTemporaryRedirect, "", "Location", "http://"+e.request.Host+"/v2"+e.request.RequestURI)
				return
			}
			e.request.URL.Path = path
		})
		proxy := startProxy(t, agent.url)

		original := op.send(t, proxy, hello)
		duplicate := op.send(t, proxy, hello)

		duplicate.wantTask(t, original.taskID(t))
		agent.wantExecutions(t, 1)
	})
}

func TestRedirectOfMessageToAnotherHostIsRefused(t *testing.T) {
	forEachOperation(t, func(t *testing.T, op operation) {
		otherHost := startAgent(t, nil)
		agent := startAgent(t, func(e *exchange) {
			e.respond(http.StatusPermanentRedirect, "", "Location", otherHost.url+e.request.RequestURI)
		})
		proxy := startProxy(t, agent.url)

		resp := op.send(t, proxy, hello)

		resp.wantStatus(t, http.StatusBadGateway)
		resp.wantMention(t, "--upstream")
		otherHost.wantExecutions(t, 0)
	})
}

func TestRedirectedCardIsRewritten(t *testing.T) {
	agent := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == cardPath {
			http.Redirect(w, r, "/card", http.StatusFound)
			return
		}
		_, _ = fmt.Fprintf(w, `{"supportedInterfaces":[{"url":"http://%s/a2a","protocolBinding":"JSONRPC"}]}`, r.Host)
	})
	proxy := startProxy(t, agent)

	card := get(t, proxy+cardPath)

	card.wantField(t, "supportedInterfaces.0.url", proxy+"/a2a")
}

func TestDownloadMayRedirectToAnotherHost(t *testing.T) {
	fileServer := serve(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "report") })
	agent := serve(t, http.RedirectHandler(fileServer, http.StatusFound).ServeHTTP)
	proxy := startProxy(t, agent)

	resp := get(t, proxy+"/file")

	resp.wantBody(t, "report")
}
