// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

const namespaceNotServed = "namespace not served"

func testSidecarRefusesNeighbor(in *installation) {
	in.requireOnlyOwnNamespace("listed")
}

// The sample mounts no ServiceAccount token, so the proxy has to find its namespace without one.
func testSidecarWithoutFlagRefusesNeighbor(in *installation) {
	const flag = "/spec/template/spec/containers/1/args/8"

	in.kubectl("patch", "deployment/finance", "--namespace", in.books.Namespace, "--type=json", "--patch",
		`[{"op":"test","path":"`+flag+`","value":"--namespaces=$(POD_NAMESPACE)"},{"op":"remove","path":"`+flag+`"}]`)
	in.awaitRollouts(in.books.Namespace)

	in.requireOnlyOwnNamespace("default")
}

// requireOnlyOwnNamespace has a neighbor register the sidecar sample's URL.
func (in *installation) requireOnlyOwnNamespace(ownJob string) {
	books := in.books
	neighbor := in.createNamespace()
	agents := neighborAgents(neighbor, "http://finance."+books.Namespace+".svc")

	books.Create(books.Reconciliation(ownJob).Agent("sidecar").Build())
	for name, agent := range agents {
		neighbor.Create(agent.Named(name).Build(), neighbor.Reconciliation(name).Agent(name).Build())
	}

	in.requireOneTask(books.Namespace, ownJob)
	for name := range agents {
		neighbor.AwaitAgentReason(name, v1alpha1.ConditionReady, v1alpha1.ReasonAuthenticationFailed, namespaceNotServed)
		d := neighbor.AwaitReason(name, v1alpha1.ReasonAuthenticationFailed, namespaceNotServed)
		if tasks := in.listTasks(books.Namespace, d); len(tasks) > 0 {
			in.t.Errorf("the agent started the tasks %q for the neighbor, want none", tasks)
		}
	}
}

// neighborAgents returns both ways to register an agent's URL: as a card, and as an endpoint.
func neighborAgents(neighbor *harness.Space, url string) map[string]*harness.RemoteAgentBuilder {
	return map[string]*harness.RemoteAgentBuilder{
		"card":     neighbor.RemoteAgent(url),
		"endpoint": neighbor.RemoteAgent("").Endpoint(url + "/a2a"),
	}
}
