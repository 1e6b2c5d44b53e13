// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

// While a message waits for a slot, an older Delegation takes its messageId. The operator sends only the older.
func TestQueuedMessageLosesItsIDToAnOlderDelegation(t *testing.T) {
	t.Parallel()
	agent := harness.StartAgent(t, "--dedup=false")
	relay := harness.StartRelay(t, agent.URL, nil)
	s := cluster.Space(t)
	s.StartManager()
	s.Create(s.RemoteAgent(relay.URL).AttemptTimeout(harness.Patience).Lookup(v1alpha1.LookupNone, time.Minute).
		With(func(r *v1alpha1.RemoteAgentSpec) { r.Delivery.MaxInFlight = 1 }).Build())
	s.AwaitAgentReady(harness.AgentName)
	older := s.Reconciliation("older").Build()
	older.Spec.Suspend = true
	s.Create(older)
	before := s.AwaitReason("older", v1alpha1.ReasonSuspended).CreationTimestamp
	time.Sleep(time.Until(before.Add(1100 * time.Millisecond))) // creation times are in seconds
	first := relay.Hold()
	s.Create(s.Reconciliation("first").Build())
	harness.AwaitClosed(t, first.Arrived, "the first message to take the slot")
	s.Create(s.Reconciliation("younger").MessageID("m-1").Build())
	// Give it time to enter the queue. On a slower machine the test still passes, but proves less.
	s.Remains("younger", time.Second, "unsent", func(d *v1alpha1.Delegation) bool { return d.Annotations[v1alpha1.AttemptAnnotation] == "" })
	s.Patch("older", `{"spec":{"messageId":"m-1","suspend":false}}`)
	s.Create(s.Reconciliation("later").Suspended().Build())
	s.AwaitReason("later", v1alpha1.ReasonSuspended) // so the manager's cache has the patch too
	first.Forward(t)
	if d := s.AwaitPhase("younger", v1alpha1.PhaseRejected); !harness.HasReason(d, v1alpha1.ReasonMessageIDInUse, "at the same endpoint") {
		t.Errorf("unexpected status: %s", harness.Describe(d))
	}
	s.AwaitPhase("older", v1alpha1.PhaseCompleted)
	agent.Require("m-1", 1, 1)
}
