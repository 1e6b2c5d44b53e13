// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"net/http"
	"os"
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

const applications = 20

// manifest writes an object into a file, as a user keeps it in Git: without a status.
func manifest(t *testing.T, d *v1alpha1.Delegation) string {
	t.Helper()
	text, err := yaml.Marshal(map[string]any{
		"apiVersion": d.APIVersion, "kind": d.Kind, "metadata": map[string]string{"name": d.Name}, "spec": d.Spec,
	})
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "delegation.yaml")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// apply is a way to apply a manifest.
type apply func(t *testing.T, s *harness.Space, d *v1alpha1.Delegation)

func clientSide(t *testing.T, s *harness.Space, d *v1alpha1.Delegation) {
	t.Helper()
	s.Kubectl("apply", "--filename", manifest(t, d))
}

// serverSide applies as a GitOps controller does.
func serverSide(t *testing.T, s *harness.Space, d *v1alpha1.Delegation) {
	t.Helper()
	text, err := os.ReadFile(manifest(t, d))
	if err != nil {
		t.Fatal(err)
	}
	u := &unstructured.Unstructured{}
	if err := yaml.Unmarshal(text, &u.Object); err != nil {
		t.Fatal(err)
	}
	u.SetNamespace(s.Namespace)
	if err := s.Client.Apply(t.Context(), client.ApplyConfigurationFromUnstructured(u), client.FieldOwner("gitops")); err != nil {
		t.Fatal(err)
	}
}

func TestApplyingAManifestAgainSendsNothingAgain(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name      string
		apply     apply
		messageID string
	}{
		{name: "client-side", apply: clientSide, messageID: "m-1"},
		{name: "server-side", apply: serverSide, messageID: "m-1"},
		{name: "server-side without messageId", apply: serverSide},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			// Without deduplication each send would be a task.
			agent := harness.StartAgent(t, "--dedup=false", "--delay=1s")
			s.StartManager()
			s.Create(s.RemoteAgent(agent.URL).Build())
			for range applications {
				c.apply(t, s, s.Reconciliation("d").MessageID(c.messageID).Build())
			}
			d := s.AwaitPhase("d", v1alpha1.PhaseCompleted)
			c.apply(t, s, s.Reconciliation("d").MessageID(c.messageID).Build())
			if now := s.Get("d"); now.Status.Phase != v1alpha1.PhaseCompleted || now.Status.TaskID != d.Status.TaskID {
				t.Errorf("after applying the finished Delegation again: %s", harness.Describe(now))
			}
			agent.Require(d.Spec.MessageID, 1, 1)
			if n := len(agent.Ledger()); n != 1 {
				t.Errorf("the agent saw %d messages: %v", n, agent.Ledger())
			}
		})
	}
}

// A Delegation that is deleted and applied again finds its task even without a receipt, if the agent keeps history.
func TestRecreatedDelegationFindsItsTask(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--dedup=false")
	s.StartManager()
	object := s.Reconciliation("d").MessageID("m-71").ContextID("c-1").With(func(spec *v1alpha1.DelegationSpec) {
		spec.DeletionPolicy = v1alpha1.DeletionOrphan
	})
	s.Create(s.RemoteAgent(agent.URL).Build(), object.Build())
	first := s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	s.DeleteWithoutTrace(first)
	s.Create(object.Build())
	again := s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	if again.Status.TaskID != first.Status.TaskID || again.Status.RecoveredBy != v1alpha1.RecoveredByLookup {
		t.Errorf("unexpected status: %s", harness.Describe(again))
	}
	agent.Require("m-71", 1, 1)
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
		s.RemoteAgent(unlisted.URL).Named("unlisted").Deduplicates().Lookup(v1alpha1.LookupNone, shortConsistencyDelay).Build())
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
	s.AwaitReason("pay", v1alpha1.ReasonEarlierDeliveryUnknown, "may have sent it")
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
		provingAgent(s, lossy).Named("lossy").Lookup(v1alpha1.LookupNone, shortConsistencyDelay).Build(),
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

func TestRebuildFromGitAfterTheLastRetryStartsNoFurtherTask(t *testing.T) {
	t.Parallel()
	for name, switches := range map[string]harness.Switches{
		"the agent deduplicates and lists its tasks": {Deduplicate: true},
		"the agent only deduplicates":                {Deduplicate: true, NoList: true},
		"the agent only lists its tasks":             {},
	} {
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
