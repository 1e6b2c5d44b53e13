// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"testing"
	"time"

	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

// behindProxy starts a manager that sends through a deduplicating proxy. Neither of them looks tasks up.
func behindProxy(t *testing.T, agent *harness.Agent) *harness.Space {
	t.Helper()
	s := cluster.Space(t)
	proxy := harness.StartDedupProxy(t, agent.URL, "--store=memory", "--lookup=none")
	s.StartManager()
	s.Create(s.RemoteAgent(proxy.URL).AttemptTimeout(shortAttempt).Lookup(v1alpha1.LookupNone, time.Minute).Build())
	s.AwaitAgentReady(harness.AgentName)
	return s
}

// The proxy refuses a known messageId with a different body.
func TestProxyRejectsAReusedMessageID(t *testing.T) {
	t.Parallel()
	agent := harness.StartAgent(t, "--dedup=false")
	s := behindProxy(t, agent)
	first := s.Reconciliation("d").MessageID("m-1").Build()
	s.Create(first)
	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	s.Kubectl("delete", "delegation", "d")
	other := s.Reconciliation("other").MessageID("m-1").Build()
	other.Spec.Message.Parts = append(other.Spec.Message.Parts, v1alpha1.Part{Text: ptr.To("Leave out bank fees")})
	s.Create(other)
	if d := s.AwaitPhase("other", v1alpha1.PhaseRejected); !harness.HasReason(d, v1alpha1.ReasonMessageIDInUse, "another content") {
		t.Errorf("unexpected status: %s", harness.Describe(d))
	}
	agent.Require("m-1", 1, 1)
}

// The operator doesn't resend a message whose outcome the proxy reports as unknown.
func TestUnknownOutcomeAtTheProxyIsNotResent(t *testing.T) {
	t.Parallel()
	agent := harness.StartAgent(t, "--dedup=false", "--lose-responses=1")
	s := behindProxy(t, agent)
	s.Create(s.Reconciliation("d").MessageID("m-1").Build())
	if d := s.AwaitPhase("d", v1alpha1.PhaseUnknown); d.Status.Attempts != 1 {
		t.Errorf("%s; want one attempt", harness.Describe(d))
	}
	agent.Require("m-1", 1, 1)
}
