// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestApplyingAManifestAgainSendsNothingAgain(t *testing.T) {
	t.Parallel()
	const applications = 20
	tests := map[string]struct {
		apply     func(*testing.T, *harness.Space, *v1alpha1.Delegation)
		messageID string
	}{
		"client-side":                   {apply: applyClientSide, messageID: "m-1"},
		"server-side":                   {apply: applyServerSide, messageID: "m-1"},
		"server-side without messageId": {apply: applyServerSide},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			// Without deduplication each send would be a task.
			agent := harness.StartAgent(t, "--dedup=false", "--delay=1s")
			s.StartManager()
			s.Create(s.RemoteAgent(agent.URL).Build())
			inGit := s.Reconciliation("d").MessageID(tc.messageID)

			for range applications {
				tc.apply(t, s, inGit.Build())
			}
			completed := s.AwaitPhase("d", v1alpha1.PhaseCompleted)
			tc.apply(t, s, inGit.Build())

			d := s.Get("d")
			if d.Status.Phase != v1alpha1.PhaseCompleted {
				t.Errorf("after applying the finished Delegation again: %s; want it still Completed", harness.Describe(d))
			}
			requireBoundToTask(t, d, completed.Status.TaskID)
			agent.Require(completed.Spec.MessageID, 1, 1)
			requireSingleMessageAtAgent(t, agent)
		})
	}
}

// A Delegation that is deleted and applied again finds its task even without a receipt, if the agent keeps history.
func TestRecreatedDelegationFindsItsTask(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--dedup=false")
	s.StartManager()
	job := orphan(s.Reconciliation("d").MessageID("m-71").ContextID("c-1"))
	s.Create(s.RemoteAgent(agent.URL).Build(), job.Build())
	first := s.AwaitPhase("d", v1alpha1.PhaseCompleted)

	s.DeleteWithoutTrace(first)
	s.Create(job.Build())

	recreated := s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	requireBoundToTask(t, recreated, first.Status.TaskID)
	requireRecoveredBy(t, recreated, v1alpha1.RecoveredByLookup)
	agent.Require("m-71", 1, 1)
}

func TestRebuildFromGitSendsAReplyOnlyToItsOwnQuestion(t *testing.T) {
	t.Parallel()
	s, agent, manager := startScripted(t, harness.Switches{Deduplicate: true})
	job := s.Script("job", "ask=Read?|Pay-10?|Pay-90000?").MessageID("job")
	s.Create(job.Build())

	// Git has two replies to the first question and one to the second. Only one of them is applied in the old cluster.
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
	s.Create(
		s.RemoteAgent(forgetful.URL).Named("forgetful").Build(),
		s.RemoteAgent(unlisted.URL).Named("unlisted").Deduplicates().Lookup(v1alpha1.LookupNone, shortConsistencyDelay).Build(),
	)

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

	// In the new cluster the source has expired, and the agent that has paid can't be reached.
	manager.Stop()
	s.Wipe()
	forgetful.Forget()
	unlisted.Down()
	source.With(func(spec *v1alpha1.DelegationSpec) { spec.NotAfter = &metav1.Time{Time: time.Now().Add(-time.Minute)} })
	s.Create(report.Build(), source.Build(), sink.Build(), pay.DeliveryDeadline(5*time.Second).Build())
	s.StartManager()

	t.Run("a job finds the result of its requested retry", func(t *testing.T) {
		requireResult(t, s.In(t), "report", "result of report-retry-1")
	})

	t.Run("the end of a chain finds its result although its source has expired", func(t *testing.T) {
		s := s.In(t)

		requireResult(t, s, "sink", "result of sink")
		s.AwaitPhase("source", v1alpha1.PhaseUndelivered)
	})

	t.Run("an expired job whose work was done is marked as done", func(t *testing.T) {
		s := s.In(t)
		old := s.Script("old", "").MessageID("old").Agent("unlisted").Build()
		old.Spec.NotAfter = &metav1.Time{Time: time.Now().Add(-time.Hour)}
		s.Create(old)
		s.AwaitReason("old", v1alpha1.ReasonEarlierDeliveryUnknown, "mark the job as done")

		s.Plugin("", "resolve", "old", "--done")

		s.AwaitPhase("old", v1alpha1.PhaseCompleted)
	})

	t.Run("a job that may have been sent is retried only by force", func(t *testing.T) {
		s := s.In(t)
		s.AwaitReason("pay", v1alpha1.ReasonEarlierDeliveryUnknown, "may have sent it")

		if ran := s.Plugin("", "retry", "pay"); ran.Code == 0 || !strings.Contains(ran.Output, "--force") {
			t.Errorf("retry exited with %d; want it to fail and demand --force:\n%s", ran.Code, ran.Output)
		}

		unlisted.Up()
		s.Patch("pay", `{"spec":{"deliveryDeadline":"1h"}}`) // it limits the retry too
		s.RunRemedy("pay")

		s.AwaitReason("pay", v1alpha1.ReasonCompleted)
	})

	agent.RequireTasks("report", "report", "report-retry-1")
	agent.RequireTasks("sink", "sink")
	forgetful.RequireTasks("source", "source")
	unlisted.RequireTasks("pay", "pay")
}

// The agents purge their tasks after the retention that their contracts name, so only the journal is left.
func TestRestoreWithoutStatusSendsNothingToAnAgentThatHasForgotten(t *testing.T) {
	t.Parallel()
	const retention = 10 * time.Second
	s := cluster.Space(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{})
	lossy := harness.StartScriptedAgent(t, harness.Switches{DropResponses: true})
	busy := harness.StartScriptedAgent(t, harness.Switches{SendStatus: http.StatusTooManyRequests})
	s.Create(
		provingAgent(s, agent).Deduplicates().With(retainTasksFor(retention)).Build(),
		provingAgent(s, lossy).Named("lossy").Lookup(v1alpha1.LookupNone, shortConsistencyDelay).Build(),
		provingAgent(s, busy).Named("busy").Deduplicates().Build(),
	)
	manager := s.StartManager()
	s.AwaitAgentReady("busy")

	// Five jobs end in different ways.
	s.Create(
		s.Script("eager", "now").With(func(spec *v1alpha1.DelegationSpec) { spec.SafeToRepeat = true }).Build(),
		s.Script("paid", "now").MessageID("paid").Build(),
		s.Script("resent", "now").Agent("lossy").Build(),
		s.Script("canceled", "").Agent("busy").Build(),
		s.Script("undelivered", "").Agent("busy").DeliveryDeadline(5*time.Second).Build(),
	)
	s.AwaitPhase("eager", v1alpha1.PhaseCompleted)
	s.AwaitPhase("paid", v1alpha1.PhaseCompleted)
	retentionEnd := time.Now().Add(retention + time.Second)

	s.AwaitAttempt("canceled")
	s.Patch("canceled", `{"spec":{"cancel":true}}`)
	s.AwaitPhase("canceled", v1alpha1.PhaseCanceled)
	s.AwaitPhase("undelivered", v1alpha1.PhaseUndelivered)

	s.AwaitPhase("resent", v1alpha1.PhaseUnknown)
	lossy.Set(harness.Switches{})
	s.RunCommand("resent", "Resend")
	s.AwaitPhase("resent", v1alpha1.PhaseCompleted)

	// The cluster is lost, and is restored only after the retention.
	manager.Stop()
	backup := s.Delegations()
	s.Wipe()
	time.Sleep(time.Until(retentionEnd)) // the manager compares the journal with the real clock
	agent.Forget()
	busy.Set(harness.Switches{})
	sentBefore := countMessagesAt(agent, lossy, busy)

	const withoutStatus = false
	s.Restore(backup, withoutStatus)
	s.StartManager()

	for _, name := range []string{"paid", "eager", "resent"} {
		s.AwaitPhase(name, v1alpha1.PhaseUnknown)
	}
	s.AwaitPhase("canceled", v1alpha1.PhaseCanceled)
	s.AwaitPhase("undelivered", v1alpha1.PhaseUndelivered)
	if n := countMessagesAt(agent, lossy, busy) - sentBefore; n != 0 {
		t.Errorf("the operator sent %d messages after the restore; want none", n)
	}
}

func TestRebuildFromGitAfterTheLastRetryStartsNoFurtherTask(t *testing.T) {
	t.Parallel()
	agents := map[string]harness.Switches{
		"the agent deduplicates and lists its tasks": {Deduplicate: true},
		"the agent only deduplicates":                {Deduplicate: true, NoList: true},
		"the agent only lists its tasks":             {},
	}
	for name, switches := range agents {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, agent, manager := startScripted(t, switches)
			inGit := s.Script("pay", "fail=2").MessageID("m").Retry(5, time.Second)
			s.Create(inGit.Build())
			s.AwaitPhase("pay", v1alpha1.PhaseCompleted)

			manager.Kill()
			s.Wipe()
			s.Create(inGit.Build())
			s.StartManager()

			requireResult(t, s, "pay", "result of m-retry-2")
			agent.RequireTasks("pay", "m", "m-retry-1", "m-retry-2")
		})
	}
}

// manifestInGit returns a Delegation as a user keeps it in Git: without a status.
func manifestInGit(t *testing.T, d *v1alpha1.Delegation) []byte {
	t.Helper()
	manifest, err := yaml.Marshal(map[string]any{
		"apiVersion": d.APIVersion,
		"kind":       d.Kind,
		"metadata":   map[string]string{"name": d.Name},
		"spec":       d.Spec,
	})
	if err != nil {
		t.Fatal(err)
	}
	return manifest
}

func applyClientSide(t *testing.T, s *harness.Space, d *v1alpha1.Delegation) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "delegation.yaml")
	writeFile(t, path, string(manifestInGit(t, d)))

	s.Kubectl("apply", "--filename", path)
}

// applyServerSide applies as a GitOps controller does.
func applyServerSide(t *testing.T, s *harness.Space, d *v1alpha1.Delegation) {
	t.Helper()
	object := &unstructured.Unstructured{}
	if err := yaml.Unmarshal(manifestInGit(t, d), &object.Object); err != nil {
		t.Fatal(err)
	}
	object.SetNamespace(s.Namespace)

	if err := s.Client.Apply(t.Context(), client.ApplyConfigurationFromUnstructured(object), client.FieldOwner("kubectl")); err != nil {
		t.Fatal(err)
	}
}

func retainTasksFor(retention time.Duration) func(*v1alpha1.RemoteAgentSpec) {
	return func(spec *v1alpha1.RemoteAgentSpec) {
		spec.Contract.Deduplication.Retention.Duration = retention
		spec.Contract.TaskLookup.Retention.Duration = retention
	}
}

func countMessagesAt(agents ...*harness.ScriptedAgent) int {
	total := 0
	for _, agent := range agents {
		total += agent.Ledger().Calls[harness.SendMessage]
	}
	return total
}

func requireSingleMessageAtAgent(t *testing.T, agent *harness.Agent) {
	t.Helper()
	if ledger := agent.Ledger(); len(ledger) != 1 {
		t.Errorf("the agent saw %d messages; want 1: %v", len(ledger), ledger)
	}
}
