// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

// The condition of a stalled Delegation names a command, and the command works. Unknown and Suspended have own tests.
func TestRemedies(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name   string
		reason v1alpha1.Reason
		// text is in the message.
		text  string
		flags []string
		// change edits the spec so that the Delegation stalls.
		change func(*v1alpha1.DelegationSpec)
		// spoil stalls the Delegation after its first attempt.
		spoil func(s *harness.Space)
		// isRetry says that the command retries the job. Otherwise it deletes the Delegation.
		isRetry bool
	}{
		{name: "refused", reason: v1alpha1.ReasonRejected, text: "the agent refused", isRetry: true, flags: []string{"--reject-first-with=400:1"}},
		{name: "expired", reason: v1alpha1.ReasonUndelivered, text: "spec.notAfter", isRetry: true, change: func(d *v1alpha1.DelegationSpec) { d.NotAfter = &metav1.Time{Time: time.Unix(0, 0)} }},
		{name: "deadline", reason: v1alpha1.ReasonUndelivered, text: "within 1s", isRetry: true, flags: []string{"--reject-first-with=429:1:600"}, spoil: func(s *harness.Space) {
			s.AwaitReason("d", v1alpha1.ReasonAgentBusy)
			s.Patch("d", `{"spec":{"deliveryDeadline":"1s"}}`)
			s.AwaitPhase("d", v1alpha1.PhaseUndelivered)
			s.Patch("d", `{"spec":{"deliveryDeadline":"1h"}}`) // it limits the retry too
		}},
		{name: "no task", reason: v1alpha1.ReasonInvalidReference, text: "without a task", change: func(d *v1alpha1.DelegationSpec) { d.Refines = []v1alpha1.DelegationReference{{Name: "ping"}} }},
		{name: "input changed", reason: v1alpha1.ReasonInputChanged, flags: []string{"--reject-first-with=503:1:20"}, spoil: func(s *harness.Space) {
			s.AwaitReason("d", v1alpha1.ReasonRecovering)
			s.Kubectl("patch", "configmap", "ledger", "--type=merge", "--patch", `{"data":{"ledger.csv":"changed"}}`)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			agent := harness.StartAgent(t, c.flags...)
			s.StartManager()
			d := s.Delegation("d").FileFrom("ledger", "ledger.csv").File("bank.csv", harness.BankTable)
			if c.change != nil {
				d.With(c.change)
			}
			s.Create(s.ConfigMap("ledger", map[string]string{"ledger.csv": harness.LedgerTable}),
				s.RemoteAgent(agent.URL).AttemptTimeout(shortAttempt).Lookup(v1alpha1.LookupBestEffort, shortSettle).Build())
			s.AwaitAgentReady(harness.AgentName)
			if c.reason == v1alpha1.ReasonInvalidReference {
				s.Create(s.Message("ping", "ping").Build())
			}
			s.Create(d.Build())
			if c.spoil != nil {
				c.spoil(s)
			}
			stopped := s.AwaitReason("d", c.reason, c.text)
			if harness.Condition(stopped, v1alpha1.ConditionStalled).Status != metav1.ConditionTrue {
				t.Errorf("unexpected status: %s", harness.Describe(stopped))
			}
			s.RunRemedy("d")
			if !c.isRetry {
				s.AwaitGone(stopped)
				return
			}
			s.AwaitReason("d", v1alpha1.ReasonCompleted)
			if r := agent.Record(s.Get("d").Spec.MessageID); r.Accepted != 1 {
				t.Errorf("%s; want one task under the first messageId", r)
			}
		})
	}
}

// An unreadable journal stalls the Delegation. After the remedy removes it, the operator looks the message up.
func TestRemedyForAnUnreadableJournal(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--dedup=false", "--status-for=ListTasks:500:-1")
	manager := s.StartManager()
	relay := harness.StartRelay(t, agent.URL, nil)
	relay.LoseAnswers(1)
	s.Create(s.RemoteAgent(relay.URL).Build())
	s.AwaitManagerStart()
	s.Create(s.Reconciliation("d").Build())
	s.AwaitReason("d", v1alpha1.ReasonAgentUnreachable)
	manager.Kill()
	s.Kubectl("annotate", "--overwrite", "delegation", "d", v1alpha1.AttemptAnnotation+"={")
	s.StartManager()
	s.AwaitReason("d", v1alpha1.ReasonJournalInvalid)
	s.RunRemedy("d")
	d := s.Await("d", "to be looked up", func(d *v1alpha1.Delegation) bool { return d.Status.Reason() != v1alpha1.ReasonJournalInvalid })
	agent.Require(d.Spec.MessageID, 1, 1)
}
