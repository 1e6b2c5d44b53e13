// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package interop

import (
	"slices"
	"testing"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// The RemoteAgent shows the limitations of A2A 0.3, and the operator ignores a contract that needs ListTasks.
func TestLimitationsOfAnOlderVersion(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := Start(t, JSv0)
	s.StartManager()

	remote := s.RemoteAgent(agent.URL+"/.well-known/agent-card.json").Lookup(v1alpha1.LookupAuthoritative, 0).Build()
	s.Create(remote, s.Delegation("d").MessageID("m-1").Build())
	s.AwaitAgentReady(harness.AgentName)

	must(t, s.Client.Get(t.Context(), client.ObjectKeyFromObject(remote), remote))
	endpoint := remote.Status.Endpoint
	if endpoint == nil {
		t.Fatal("the RemoteAgent has no endpoint")
	}
	if endpoint.ProtocolVersion != "0.3" || endpoint.ProtocolBinding != "JSONRPC" {
		t.Errorf("the endpoint is %+v; want A2A 0.3 over JSONRPC", endpoint)
	}

	isNoTaskListing := func(l v1alpha1.Limitation) bool { return l.Reason == v1alpha1.LimitationNoTaskListing }
	if !slices.ContainsFunc(remote.Status.Limitations, isNoTaskListing) {
		t.Errorf("the limitations are %+v; want %s among them", remote.Status.Limitations, v1alpha1.LimitationNoTaskListing)
	}

	// The operator sends without a lookup, although the manifest sets the messageId. The agent fails the unknown command.
	s.AwaitPhase("d", v1alpha1.PhaseFailed)
	if record := agent.Record("m-1"); record.Received != 1 || record.Executed != 1 {
		t.Errorf("the agent's record is %s; want the message received and executed once", record)
	}
}
