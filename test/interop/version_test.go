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
	ra := s.RemoteAgent(agent.URL+"/.well-known/agent-card.json").Lookup(v1alpha1.LookupAuthoritative, 0).Build()
	s.Create(ra, s.Delegation("d").MessageID("m-1").Build())
	s.AwaitAgentReady(harness.AgentName)
	if err := s.Client.Get(t.Context(), client.ObjectKeyFromObject(ra), ra); err != nil {
		t.Fatal(err)
	}
	if e := ra.Status.Endpoint; e == nil || e.ProtocolVersion != "0.3" || e.ProtocolBinding != "JSONRPC" {
		t.Errorf("the endpoint is %+v", e)
	}
	if !slices.ContainsFunc(ra.Status.Limitations, func(l v1alpha1.Limitation) bool { return l.Reason == v1alpha1.LimitationNoTaskListing }) {
		t.Errorf("the limitations are %+v", ra.Status.Limitations)
	}
	// The operator sends without a lookup, although the manifest sets the messageId. The agent fails the unknown command.
	s.AwaitPhase("d", v1alpha1.PhaseFailed)
	if r := agent.Record("m-1"); r.Received != 1 || r.Executed != 1 {
		t.Errorf("the agent received it: %s", r)
	}
}
