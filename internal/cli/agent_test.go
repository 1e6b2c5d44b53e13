// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"fmt"
	"net/http"
	"path"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestCommandsPrintTheAccessThatIsNeededNext(t *testing.T) {
	const grant = "kubectl create rolebinding delegation-operator-read-token"

	for line, want := range map[string]string{
		"describe pay":                         grant,
		"describe agent/finance":               grant,
		"agent describe finance":               grant,
		"agent list":                           grant,
		"agent set finance --share-with sales": "kubectl create rolebinding finance-viewers",
	} {
		t.Run(line, func(t *testing.T) {
			got := runInCluster(t, serveAgentWithoutAccess, nil, line)

			assert.Contains(t, "standard error", got.stderr, want)
		})
	}
}

// serveAgentWithoutAccess serves the RemoteAgent finance, whose Secret the manager may not read, and its job pay.
func serveAgentWithoutAccess(w http.ResponseWriter, r *http.Request) {
	const (
		agent = `"kind": "RemoteAgent", "metadata": {"namespace": "default", "name": "finance", "resourceVersion": "1"},
			"status": {"missingAccess": {"user": "manager", "secretName": "token"}}`
		job = `"kind": "Delegation", "metadata": {"namespace": "default", "name": "pay"}, "spec": {"agentRef": {"name": "finance"}},
			"status": {"phase": "Pending", "delivery": {"internal": {"waitsFor": "Agent"}}}`
	)
	objects := map[string]string{
		"finance":      agent,
		"pay":          job,
		"remoteagents": `"kind": "RemoteAgentList", "items": [{` + agent + `}]`,
	}

	members, exists := objects[path.Base(r.URL.Path)]
	if !exists {
		serveEmptyCluster(w, r)
		return
	}

	w.Header().Set("Content-Type", "application/json")
	_, _ = fmt.Fprintf(w, `{"apiVersion": "a2a.delegation.dev/v1alpha1", %s}`, members)
}
