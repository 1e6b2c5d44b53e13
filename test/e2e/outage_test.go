// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"net/http"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

// provingAgent begins a RemoteAgent whose lookup soon proves that a message hasn't arrived.
func provingAgent(s *harness.Space, agent *harness.ScriptedAgent) *harness.RemoteAgentBuilder {
	return s.RemoteAgent(agent.URL).AttemptTimeout(shortAttempt).Lookup(v1alpha1.LookupAuthoritative, shortSettle)
}

// After a 503 the message may have arrived. A copy would find that out, but it would also deliver the message.
func TestMessageThatIsWithdrawnDuringAnOutageIsNeverSent(t *testing.T) {
	t.Parallel()
	s, agent := cluster.Space(t), harness.StartScriptedAgent(t, harness.Switches{Deduplicate: true})
	s.Create(provingAgent(s, agent).Deduplicates().Build(),
		provingAgent(s, agent).Named("unsure").Lookup(v1alpha1.LookupBestEffort, shortSettle).Build(),
		s.Script("asks", "ask=Pay? now").Build(), s.Script("stopped", "ask=Pay? now").Build())
	manager := s.StartManager()
	s.AwaitQuestion("asks", 1)
	s.AwaitQuestion("stopped", 1)

	agent.Set(harness.Switches{Deduplicate: true, SendStatus: http.StatusServiceUnavailable})
	deleted, resend := s.Script("deleted", "now").Build(), s.Script("resend", "now").Agent("unsure").Build()
	resend.Spec.OnUnknown = v1alpha1.UnknownResend
	s.Create(deleted, resend, s.Script("canceled", "now").Build(),
		s.Reply("approval", "asks", "Yes").Build(), s.Reply("approval-of-stopped", "stopped", "Yes").Build())
	for _, name := range []string{"deleted", "resend", "canceled", "approval", "approval-of-stopped"} {
		s.AwaitAttempt(name)
	}
	manager.Stop() // so that no attempt from before the cancel is in flight when the outage ends
	for _, name := range []string{"canceled", "resend", "approval", "stopped"} {
		s.Patch(name, `{"spec":{"cancel":true}}`)
	}
	s.Delete(deleted)
	agent.Set(harness.Switches{Deduplicate: true})
	sent := agent.Ledger().Calls[harness.SendMessage]

	s.StartManager()
	for _, name := range []string{"canceled", "approval", "stopped"} {
		s.AwaitPhase(name, v1alpha1.PhaseCanceled)
	}
	s.AwaitPhase("resend", v1alpha1.PhaseUnknown)
	s.Await("approval-of-stopped", "to end", func(d *v1alpha1.Delegation) bool {
		return d.Status.Phase.Finished() || d.Status.Phase == v1alpha1.PhaseUnknown
	})
	s.AwaitGone(deleted)
	if n := agent.Ledger().Calls[harness.SendMessage] - sent; n != 0 {
		t.Errorf("the operator sent %d messages after they were withdrawn", n)
	}
}
