// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"net/http"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

func TestChangedMessageUnderTheSameMessageIDDoesNotTakeTheOldResult(t *testing.T) {
	t.Parallel()
	shared := cluster.Space(t)
	shared.StartManager()
	for name, switches := range map[string]harness.Switches{
		"deduplicates-and-lists": {Deduplicate: true},
		"only-deduplicates":      {Deduplicate: true, NoList: true},
		"only-lists":             {},
	} {
		t.Run("agent "+name, func(t *testing.T) {
			t.Parallel()
			s, agent := shared.In(t), harness.StartScriptedAgent(t, switches)
			ra := s.RemoteAgent(agent.URL).Named(name)
			if switches.Deduplicate {
				ra.Deduplicates()
			}
			s.Create(ra.Build(), s.ConfigMap(name, map[string]string{"payee": "Alice"}))
			applyAndDelete := func(amount string, phase v1alpha1.Phase, reason v1alpha1.Reason, texts ...string) {
				t.Helper()
				s.Create(s.Script(name, "now").Text("pay "+amount).FileFrom(name, "payee").Agent(name).MessageID(name).Build())
				d := s.AwaitPhase(name, phase)
				if !harness.HasReason(d, reason, texts...) || (phase == v1alpha1.PhaseRejected && len(d.Status.Artifacts) > 0) {
					t.Errorf("pay %s: %s; want reason %s %q", amount, harness.Describe(d), reason, texts)
				}
				s.Delete(d)
				s.AwaitGone(d)
			}
			applyAndDelete("100 EUR", v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted)
			applyAndDelete("900 EUR", v1alpha1.PhaseRejected, v1alpha1.ReasonMessageIDInUse, "another spec.message")
			applyAndDelete("100 EUR", v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted)
			s.Kubectl("patch", "configmap", name, "--type=merge", "-p", `{"data":{"payee":"Bob"}}`)
			applyAndDelete("100 EUR", v1alpha1.PhaseRejected, v1alpha1.ReasonMessageIDInUse, "other inputs")
			agent.RequireTasks(name, name)
		})
	}
}

func TestRebuildFromGitSendsAReplyOnlyToItsOwnQuestion(t *testing.T) {
	t.Parallel()
	s, agent, manager := startScripted(t, harness.Switches{Deduplicate: true})
	job := s.Script("job", "ask=Read?|Pay-10?|Pay-90000?").MessageID("job")
	s.Create(job.Build())
	first := s.Reply("first", "job", "Yes to 1").MessageID("first")
	stale := s.Reply("stale", "job", "Yes to 1 again").MessageID("stale")
	s.Create(first.Build())
	s.AwaitQuestion("job", 2)
	second := s.Reply("second", "job", "Yes to 2").MessageID("second")
	manager.Stop()
	s.Wipe()

	s.Create(first.Build(), stale.Build(), second.Build())
	s.StartManager()
	s.AwaitReason("second", v1alpha1.ReasonWaitingForObjects)
	s.Create(job.Build())
	s.AwaitPhase("first", v1alpha1.PhaseCompleted)
	s.AwaitPhase("second", v1alpha1.PhaseCompleted)
	s.AwaitReason("stale", v1alpha1.ReasonQuestionClosed)
	s.AwaitQuestion("job", 3)
	agent.RequireReplies("Read? Yes to 1", "Pay-10? Yes to 2")
}

func TestRebuildFromGitRepeatsNoRequestedRetryAndNoChain(t *testing.T) {
	t.Parallel()
	s, agent, manager := startScripted(t, harness.Switches{})
	forgetful := harness.StartScriptedAgent(t, harness.Switches{})
	unlisted := harness.StartScriptedAgent(t, harness.Switches{Deduplicate: true, NoList: true})
	s.Create(s.RemoteAgent(forgetful.URL).Named("forgetful").Build(),
		s.RemoteAgent(unlisted.URL).Named("unlisted").Deduplicates().Lookup(v1alpha1.LookupNone, shortSettle).Build())
	report := s.Script("report", "fail=1").MessageID("report")
	source := s.Script("source", "").MessageID("source").Agent("forgetful")
	sink := s.Script("sink", "").MessageID("sink").ResultOf("source")
	pay := s.Script("pay", "").MessageID("pay").Agent("unlisted").Retry(1, time.Second)
	s.Create(report.Build(), source.Build(), sink.Build(), pay.Build())
	s.AwaitPhase("report", v1alpha1.PhaseFailed)
	s.RunRemedy("report")
	for _, name := range []string{"report", "sink", "pay"} {
		s.AwaitReason(name, v1alpha1.ReasonCompleted)
	}
	manager.Stop()
	s.Wipe()

	// In the new cluster the source has expired, and the agent that has paid can't be reached.
	forgetful.Forget()
	unlisted.Down()
	source.With(func(spec *v1alpha1.DelegationSpec) { spec.NotAfter = &metav1.Time{Time: time.Now().Add(-time.Minute)} })
	s.Create(report.Build(), source.Build(), sink.Build(), pay.DeliveryDeadline(5*time.Second).Build())
	s.StartManager()
	requireResult(t, s, "report", "result of report-retry-1")
	requireResult(t, s, "sink", "result of sink")
	s.AwaitPhase("source", v1alpha1.PhaseUndelivered)
	s.AwaitReason("pay", v1alpha1.ReasonEarlierDeliveryUnknown, "may have been done", "--force")
	if ran := s.Plugin("", "retry", "pay"); ran.Code == 0 || !strings.Contains(ran.Output, "--force") {
		t.Errorf("a retry that may repeat work didn't demand --force: %s", ran.Output)
	}
	unlisted.Up()
	s.Patch("pay", `{"spec":{"deliveryDeadline":"1h"}}`) // it limits the retry too
	s.RunRemedy("pay")
	s.AwaitReason("pay", v1alpha1.ReasonCompleted)

	agent.RequireTasks("report", "report", "report-retry-1")
	agent.RequireTasks("sink", "sink")
	forgetful.RequireTasks("source", "source")
	unlisted.RequireTasks("pay", "pay")
}

// The agents purge their tasks after the retention that their contracts name, so only the journal is left.
func TestRestoreWithoutStatusSendsNothingToAnAgentThatHasForgotten(t *testing.T) {
	t.Parallel()
	const retention = 10 * time.Second
	s, agent := cluster.Space(t), harness.StartScriptedAgent(t, harness.Switches{})
	lossy := harness.StartScriptedAgent(t, harness.Switches{DropResponses: true})
	busy := harness.StartScriptedAgent(t, harness.Switches{SendStatus: http.StatusTooManyRequests})
	s.Create(
		provingAgent(s, agent).Deduplicates().With(func(spec *v1alpha1.RemoteAgentSpec) {
			spec.Contract.Deduplication.Retention.Duration, spec.Contract.TaskLookup.Retention.Duration = retention, retention
		}).Build(),
		provingAgent(s, lossy).Named("lossy").Lookup(v1alpha1.LookupNone, shortSettle).Build(),
		provingAgent(s, busy).Named("busy").Deduplicates().Build())
	manager := s.StartManager()
	s.AwaitAgentReady("busy")
	eager := s.Script("eager", "now").Build()
	eager.Spec.OnUnknown = v1alpha1.UnknownResend
	s.Create(eager, s.Script("paid", "now").MessageID("paid").Build(), s.Script("resent", "now").Agent("lossy").Build(),
		s.Script("canceled", "").Agent("busy").Build(),
		s.Script("undelivered", "").Agent("busy").DeliveryDeadline(5*time.Second).Build())
	s.AwaitPhase("eager", v1alpha1.PhaseCompleted)
	s.AwaitPhase("paid", v1alpha1.PhaseCompleted)
	purge := time.Now().Add(retention + time.Second)
	s.AwaitAttempt("canceled")
	s.Patch("canceled", `{"spec":{"cancel":true}}`)
	s.AwaitPhase("canceled", v1alpha1.PhaseCanceled)
	s.AwaitPhase("undelivered", v1alpha1.PhaseUndelivered)
	s.AwaitPhase("resent", v1alpha1.PhaseUnknown)
	lossy.Set(harness.Switches{})
	s.RunCommand("resent", "Resend")
	s.AwaitPhase("resent", v1alpha1.PhaseCompleted)
	manager.Stop()
	backup := s.Delegations()
	s.Wipe()
	time.Sleep(time.Until(purge))
	agent.Forget()
	busy.Set(harness.Switches{})
	countSent := func() (n int) {
		for _, a := range []*harness.ScriptedAgent{agent, lossy, busy} {
			n += a.Ledger().Calls[harness.SendMessage]
		}
		return n
	}
	before := countSent()

	s.Restore(backup, false)
	s.StartManager()
	for _, name := range []string{"paid", "eager", "resent"} {
		s.AwaitPhase(name, v1alpha1.PhaseUnknown)
	}
	s.AwaitPhase("canceled", v1alpha1.PhaseCanceled)
	s.AwaitPhase("undelivered", v1alpha1.PhaseUndelivered)
	if n := countSent() - before; n != 0 {
		t.Errorf("the operator sent %d messages after the restore", n)
	}
}

// The agent promises to deduplicate and doesn't. Its first task has done the work before the operator learns of it.
func TestDuplicateTaskThatHasCompletedIsReportedAsCompleted(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--lose-responses=1", "--duplicate-tasks", "--delay=0s")
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Reconciliation("d").Build())
	duplicate := s.Await("d", "to have a duplicate that it has asked to cancel", func(d *v1alpha1.Delegation) bool {
		return len(d.Status.Delivery.Duplicates) == 1 && d.Status.Delivery.Duplicates[0].Cancellation != ""
	}).Status.Delivery.Duplicates[0]
	if duplicate.Cancellation != v1alpha1.CancellationRefused || duplicate.State != v1alpha1.TaskStateCompleted {
		t.Errorf("the duplicate is reported as %+v, and the agent has it in state %s", duplicate, agent.TaskState(duplicate.TaskID))
	}
}
