// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestTaskIsPolledButGetsNoReplyWhileCancelFails(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--delay=2s", "--status-for=CancelTask:500:-1")
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Question("d").MessageID("m-1").Build())
	awaitTaskInStatus(t, s, "d")
	readVersionsUntil := s.WatchVersions("d")

	s.Patch("d", `{"spec":{"cancel":true}}`)

	versions := readVersionsUntil(func(d *v1alpha1.Delegation) bool {
		return d.Status.Phase == v1alpha1.PhaseInputRequired && d.Status.Reason() == v1alpha1.ReasonCancelRefused
	})
	asking := versions[len(versions)-1]
	if message := harness.Ready(asking).Message; strings.Contains(message, "To reply") {
		t.Errorf("the message is %q; want a canceled job not to ask for a reply", message)
	}

	s.Create(s.ReplyTo("reply", "d", asking.Status.Questions[0].Digest, "approve").MessageID("m-2").Build())

	s.AwaitReason("reply", v1alpha1.ReasonQuestionClosed, "canceled")
	agent.Require("m-2", 0, 0)
}

// The task belongs to the Delegation that created it.
func TestDeletingAReplyCancelsNothing(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--delay=3s")
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Question("job").MessageID("m-1").Build())
	s.Create(s.Reply("reply", "job", "approve").MessageID("m-2").Build())
	reply := awaitTaskInStatus(t, s, "reply")

	s.Delete(reply)

	s.AwaitGone(reply)
	s.AwaitPhase("job", v1alpha1.PhaseCompleted)
}

// After a 503 the message may have arrived. A replay would find that out, but it would also deliver the message.
func TestMessageThatIsWithdrawnDuringAnOutageIsNeverSent(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{Deduplicate: true})
	s.Create(
		provingAgent(s, agent).Deduplicates().Build(),
		provingAgent(s, agent).Named("best-effort").Lookup(v1alpha1.LookupBestEffort, shortConsistencyDelay).Build(),
		s.Script("asks", "ask=Pay? now").Build(),
		s.Script("stopped", "ask=Pay? now").Build(),
	)
	manager := s.StartManager()
	s.AwaitQuestion("asks", 1)
	s.AwaitQuestion("stopped", 1)

	agent.Set(harness.Switches{Deduplicate: true, SendStatus: http.StatusServiceUnavailable})
	deleted := s.Script("deleted", "now").Build()
	resend := s.Script("resend", "now").Agent("best-effort").Build()
	resend.Spec.SafeToRepeat = true
	s.Create(
		deleted,
		resend,
		s.Script("canceled", "now").Build(),
		s.Reply("approval", "asks", "Yes").Build(),
		s.Reply("approval-of-stopped", "stopped", "Yes").Build(),
	)
	for _, name := range []string{"deleted", "resend", "canceled", "approval", "approval-of-stopped"} {
		s.Await(name, "to be in doubt", hasAttemptInDoubt)
	}

	manager.Stop() // so that no attempt from before the cancel is in flight when the outage ends
	for _, name := range []string{"canceled", "resend", "approval", "stopped"} {
		s.Patch(name, `{"spec":{"cancel":true}}`)
	}
	s.Delete(deleted)

	agent.Set(harness.Switches{Deduplicate: true})
	sentBefore := agent.Ledger().Calls[harness.SendMessage]
	s.StartManager()

	for _, name := range []string{"canceled", "approval", "stopped"} {
		s.AwaitPhase(name, v1alpha1.PhaseCanceled)
	}
	s.AwaitPhase("resend", v1alpha1.PhaseUnknown)
	s.Await("approval-of-stopped", "to finish or become Unknown", isFinishedOrUnknown)
	s.AwaitGone(deleted)
	if sent := agent.Ledger().Calls[harness.SendMessage] - sentBefore; sent != 0 {
		t.Errorf("the operator sent %d messages after they were withdrawn; want none", sent)
	}
}

// Otherwise a replaced journal would also keep the namespace from being deleted.
func TestUnreadableJournalDoesNotBlockDeletion(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--dedup=false", "--lose-responses=1")
	s.StartManager()
	s.Create(
		// An attempt that times out leads to Unknown too.
		s.RemoteAgent(agent.URL).AttemptTimeout(shortAttempt).Lookup(v1alpha1.LookupNone, shortConsistencyDelay).Build(),
		s.Reconciliation("d").Build(),
	)
	s.AwaitPhase("d", v1alpha1.PhaseUnknown)
	s.Kubectl("annotate", "delegation", "d", v1alpha1.JournalAnnotation+"=x", "--overwrite")
	d := s.AwaitReason("d", v1alpha1.ReasonJournalInvalid)

	s.Delete(d)

	s.AwaitGone(d)
}

func TestDeletionCancelsATaskThatALookupFound(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--delay=10m")
	s.StartManager()
	remoteAgent := s.RemoteAgent(agent.URL).Build()
	first := orphan(s.Reconciliation("d")).MessageID("m-1").Build()
	s.Create(remoteAgent, first)
	taskID := awaitTaskInStatus(t, s, "d").Status.TaskID
	s.Delete(first)
	s.AwaitGone(first)

	s.Create(s.Reconciliation("d").MessageID("m-1").Build())

	second := awaitTaskInStatus(t, s, "d")
	if second.Status.TaskID != taskID {
		t.Errorf("the lookup found task %s; want %s", second.Status.TaskID, taskID)
	}

	deleteAgentInUse(t, s, remoteAgent)
	s.Delete(second)

	s.AwaitGone(second)
	s.AwaitGone(remoteAgent)
	requireCanceledAtAgent(t, agent, taskID)
	agent.Require("m-1", 1, 1)
}

func TestAgentThatIsBeingDeletedAcceptsRepliesButNoNewJobs(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	s.StartManager()
	remoteAgent := s.RemoteAgent(agent.URL).Build()
	s.Create(remoteAgent, s.Question("job").MessageID("m-1").Build())
	s.AwaitPhase("job", v1alpha1.PhaseInputRequired)
	deleteAgentInUse(t, s, remoteAgent)

	s.Create(s.Reply("reply", "job", "approve").Build(), s.Reconciliation("new").MessageID("m-2").Build())

	s.AwaitPhase("job", v1alpha1.PhaseCompleted)
	s.AwaitPhase("reply", v1alpha1.PhaseCompleted)
	s.AwaitGone(remoteAgent)
	agent.Require("m-2", 0, 0)
}

func TestDeletionCancelsWithTheCredentialsOfADeletedSecret(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--bearer-token=right", "--delay=10m")
	agent.Token = "right"
	s.StartManager()
	secret := s.Secret("credentials", map[string]string{"token": "right"})
	remoteAgent := s.RemoteAgent(agent.URL).Bearer("credentials", "token").Build()
	s.Create(secret, remoteAgent, s.Reconciliation("d").MessageID("m-1").Build())
	d := awaitTaskInStatus(t, s, "d")

	deleteAgentInUse(t, s, remoteAgent)
	s.Delete(secret)
	s.Delete(d)

	s.AwaitGone(d)
	s.AwaitGone(remoteAgent)
	requireCanceledAtAgent(t, agent, d.Status.TaskID)
}

func TestDeletionFindsAndCancelsATaskWhoseResponseWasLost(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--dedup=false", "--delay=10m", "--delay-response=3s")
	manager := s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Reconciliation("d").MessageID("m-1").Build())
	agent.AwaitReceived("m-1", 1)
	manager.Kill()

	d := s.Get("d")
	s.Delete(d)
	s.StartManager()

	s.AwaitGone(d)
	harness.Eventually(t, harness.Patience, "the agent to create the task", func(context.Context) (bool, string) {
		record := agent.Record("m-1")
		return record.Accepted == 1, record.String()
	})
	requireCanceledAtAgent(t, agent, agent.Record("m-1").TaskIDs[0])
	agent.Require("m-1", 1, 1)
}

func TestDeletionWaitsForAnAgentThatIsDown(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	address := harness.FreeAddress(t)
	agent := harness.StartAgent(t, "--delay=10m", "--listen", address)
	relay := harness.StartRelay(t, agent.URL, nil)
	s.StartManager()
	s.Create(s.RemoteAgent(relay.URL).Build(), s.Reconciliation("d").MessageID("m-1").Build())
	d := awaitTaskInStatus(t, s, "d")

	agent.Kill()
	s.Delete(d)

	waiting := s.AwaitReason("d", v1alpha1.ReasonAgentUnreachable)
	requireNamed(t, v1alpha1.ConditionReady, harness.Ready(waiting).Message, []string{d.Status.TaskID, "until"})

	cancelsBefore := relay.Calls()["CancelTask"]
	s.Remains("d", 3*time.Second, "to wait for the agent", func(d *v1alpha1.Delegation) bool {
		return d.DeletionTimestamp != nil && d.Status.Reason() == v1alpha1.ReasonAgentUnreachable
	})
	if cancels := relay.Calls()["CancelTask"] - cancelsBefore; cancels > 1 {
		t.Errorf("CancelTask was called %d times in 3 seconds; want at most once", cancels)
	}

	harness.StartAgent(t, "--listen", address) // which no longer knows the task

	s.AwaitGone(d)
}

// The task asks again after the first reply, but only the deleted job knew its questions.
func TestOrphanedTaskGetsTheReplyInFlightButNoFurtherOne(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	relay := harness.StartRelay(t, agent.URL, nil)
	s.StartManager()
	s.Create(s.RemoteAgent(relay.URL).AttemptTimeout(harness.Patience).Build(), orphan(s.Question("job")).Build())
	job := s.AwaitPhase("job", v1alpha1.PhaseInputRequired)

	held := relay.Hold()
	s.Create(s.Reply("first", "job", "perhaps").MessageID("m-1").Build())
	harness.AwaitClosed(t, held.Arrived, "the first reply to be in flight")
	s.Delete(job)
	s.AwaitGone(job)
	held.Forward(t)

	first := s.AwaitReason("first", v1alpha1.ReasonCompleted)
	if first.Status.TaskID != job.Status.TaskID {
		t.Errorf("%s; want task %s", harness.Describe(first), job.Status.TaskID)
	}

	s.Create(s.ReplyTo("second", "job", harness.AnyDigest, "approve").MessageID("m-2").Build())

	s.AwaitReason("second", v1alpha1.ReasonWaitingForObjects, "spec.continues")
	agent.Require("m-1", 1, 0)
	agent.Require("m-2", 0, 0)
}

func orphan(b *harness.DelegationBuilder) *harness.DelegationBuilder {
	return b.With(func(spec *v1alpha1.DelegationSpec) { spec.DeletionPolicy = v1alpha1.DeletionOrphan })
}

// hasAttemptInDoubt is false after an attempt that timed out before its message left the manager.
func hasAttemptInDoubt(d *v1alpha1.Delegation) bool {
	return d.Status.Attempts > 0 && harness.Condition(d, v1alpha1.ConditionDelivered).Status == metav1.ConditionUnknown
}

// deleteAgentInUse deletes a RemoteAgent, and waits until it reports that a Delegation holds up its deletion.
func deleteAgentInUse(t *testing.T, s *harness.Space, remoteAgent *v1alpha1.RemoteAgent) {
	t.Helper()
	s.Delete(remoteAgent)
	s.AwaitAgentReason(remoteAgent.Name, v1alpha1.ConditionReconciling, v1alpha1.ReasonWaitingForDelegation)
	s.AwaitAgentReason(remoteAgent.Name, v1alpha1.ConditionReady, v1alpha1.ReasonWaitingForDelegation)
}

func requireCanceledAtAgent(t *testing.T, agent *harness.Agent, taskID string) {
	t.Helper()
	if state := agent.TaskState(taskID); state != string(v1alpha1.TaskStateCanceled) {
		t.Errorf("task %s is in state %s; want it canceled", taskID, state)
	}
}
