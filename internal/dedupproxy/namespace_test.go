// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy_test

import (
	"net/http"
	"testing"

	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/dedupproxy"
)

const reasonNamespaceNotServed = "NAMESPACE_NOT_SERVED"

func TestWhichNamespacesAreServed(t *testing.T) {
	tests := map[string]struct {
		served  []string
		headers []string
	}{
		"the only one":             {served: []string{"shop"}, headers: callFor("shop")},
		"each one of a list":       {served: []string{"shop", "books"}, headers: callFor("books")},
		"any one without a list":   {headers: callFor("books")},
		"a client that names none": {served: []string{"shop"}},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			proxy := startProxy(t, startAgent(t, nil).url, withNamespaces(tc.served...))

			rpcSend.send(t, proxy, hello, tc.headers...).wantAnyTask(t)
		})
	}
}

func TestMessageForAnotherNamespaceIsRefused(t *testing.T) {
	forEachOperation(t, func(t *testing.T, op operation) {
		proxy := startProxy(t, startForbiddenAgent(t), withNamespaces("shop"))

		refused := op.send(t, proxy, hello, callFor("books")...)

		refused.wantStatus(t, http.StatusForbidden)
		refused.wantReason(t, reasonNamespaceNotServed)
		refused.wantHeaderSet(t, egress.NamespaceRefusedHeader, true)
	})
}

func TestAnotherNamespaceCanReadNothing(t *testing.T) {
	proxy := startProxy(t, startForbiddenAgent(t), withNamespaces("shop"))

	for _, path := range []string{cardPath, "/rest/tasks", "/rest/tasks/t-1", "/api/sessions"} {
		get(t, proxy+path, callFor("books")...).wantReason(t, reasonNamespaceNotServed)
	}
	post(t, proxy+"/a2a", `{"jsonrpc":"2.0","id":7,"method":"ListTasks"}`, callFor("books")...).wantReason(t, reasonNamespaceNotServed)
}

func TestAnotherNamespaceGetsNoReplay(t *testing.T) {
	proxy := startProxy(t, startAgent(t, nil).url, withNamespaces("shop"))
	rpcSend.send(t, proxy, hello, callFor("shop")...).wantAnyTask(t)

	replay := rpcSend.send(t, proxy, hello, callFor("books")...)

	replay.wantReason(t, reasonNamespaceNotServed)
}

func withNamespaces(names ...string) option {
	return func(c *dedupproxy.Config) { c.Namespaces = names }
}

// callFor returns the header of the operator's calls for the RemoteAgents of a namespace.
func callFor(namespace string) []string {
	return []string{egress.NamespaceHeader, egress.NamespaceDigest(namespace)}
}
