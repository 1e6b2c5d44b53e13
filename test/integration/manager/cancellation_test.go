// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// The operator keeps polling a task although CancelTask fails. It sends no reply to the task's question.
func TestTaskIsPolledWhileCancelFails(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--delay=2s", "--status-for=CancelTask:500:-1")
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Question("d").MessageID("m-1").Build())
	s.Await("d", "to be bound", func(d *v1alpha1.Delegation) bool { return d.Status.TaskID != "" })
	readVersions := s.WatchVersions("d")
	s.Patch("d", `{"spec":{"cancel":true}}`)
	versions := readVersions(func(d *v1alpha1.Delegation) bool {
		return d.Status.Phase == v1alpha1.PhaseInputRequired && d.Status.Reason() == v1alpha1.ReasonCancelRefused
	})
	asking := versions[len(versions)-1]
	if message := harness.Ready(asking).Message; strings.Contains(message, "To reply") {
		t.Errorf("a canceled job asks for a reply: %s", message)
	}
	s.Create(s.ReplyTo("a", "d", asking.Status.Questions[0].Digest, "approve").MessageID("m-2").Build())
	s.AwaitReason("a", v1alpha1.ReasonQuestionClosed, "canceled")
	agent.Require("m-2", 0, 0)
}

// Deleting a reply cancels nothing: the task belongs to the Delegation that created it.
func TestDeletingAReplyCancelsNothing(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--delay=3s")
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Question("q").MessageID("m-71").Build())
	s.Create(s.Reply("a", "q", "approve").MessageID("m-72").Build())
	a := s.Await("a", "to be bound", func(d *v1alpha1.Delegation) bool { return d.Status.TaskID != "" })
	s.Delete(a)
	s.AwaitGone(a)
	s.AwaitPhase("q", v1alpha1.PhaseCompleted)
}

// After a 503 the message may have arrived. A replay would find that out, but it would also deliver the message.
func TestMessageThatIsWithdrawnDuringAnOutageIsNeverSent(t *testing.T) {
	t.Parallel()
	s, agent := cluster.Space(t), harness.StartScriptedAgent(t, harness.Switches{Deduplicate: true})
	s.Create(provingAgent(s, agent).Deduplicates().Build(),
		provingAgent(s, agent).Named("unsure").Lookup(v1alpha1.LookupBestEffort, shortConsistencyDelay).Build(),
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

// A journal that somebody replaced doesn't keep a Delegation, and its namespace, from being deleted.
func TestDeletionWithAnUnreadableJournal(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--dedup=false", "--lose-responses=1")
	s.StartManager()
	s.Create(
		s.RemoteAgent(agent.URL).AttemptTimeout(shortAttempt).Lookup(v1alpha1.LookupNone, shortConsistencyDelay).Build(),
		s.Reconciliation("d").Build(),
	)
	s.AwaitPhase("d", v1alpha1.PhaseUnknown)
	s.Kubectl("annotate", "delegation", "d", v1alpha1.JournalAnnotation+"=x", "--overwrite")
	d := s.AwaitReason("d", v1alpha1.ReasonJournalInvalid)
	s.Delete(d)
	s.AwaitGone(d)
}

// Deletion also cancels a task that a lookup found. The RemoteAgent's deletion waits for that.
func TestDeletionOfATaskThatWasFound(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--delay=10m")
	s.StartManager()
	first := s.Reconciliation("d").MessageID("m-1").
		With(func(d *v1alpha1.DelegationSpec) { d.DeletionPolicy = v1alpha1.DeletionOrphan }).Build()
	ra := s.RemoteAgent(agent.URL).Build()
	s.Create(ra, first)
	task := s.Await("d", "to be bound", func(d *v1alpha1.Delegation) bool { return d.Status.TaskID != "" }).Status.TaskID
	s.Delete(first)
	s.AwaitGone(first)
	s.Create(s.Reconciliation("d").MessageID("m-1").Build())
	d := s.Await("d", "to find its task", func(d *v1alpha1.Delegation) bool { return d.Status.TaskID != "" })
	s.Delete(ra)
	s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionReconciling, v1alpha1.ReasonWaitingForDelegation)
	s.Delete(d)
	s.AwaitGone(d)
	s.AwaitGone(ra)
	if state := agent.TaskState(task); d.Status.TaskID != task || state != string(v1alpha1.TaskStateCanceled) {
		t.Errorf("found task %s instead of %s, which is in state %s; want it canceled", d.Status.TaskID, task, state)
	}
	agent.Require("m-1", 1, 1)
}

// A RemoteAgent that is being deleted still takes replies to its open tasks, but no new work.
func TestAgentThatIsBeingDeletedAcceptsReplies(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	s.StartManager()
	ra := s.RemoteAgent(agent.URL).Build()
	s.Create(ra, s.Question("q").MessageID("m-71").Build())
	s.AwaitPhase("q", v1alpha1.PhaseInputRequired)
	s.Delete(ra)
	s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionReconciling, v1alpha1.ReasonWaitingForDelegation)
	s.Create(s.Reply("a", "q", "approve").Build(), s.Reconciliation("new").MessageID("m-73").Build())
	s.AwaitPhase("q", v1alpha1.PhaseCompleted)
	s.AwaitPhase("a", v1alpha1.PhaseCompleted)
	s.AwaitGone(ra)
	agent.Require("m-73", 0, 0)
}

// The operator cancels the task with the credentials that it read earlier.
func TestDeletionAfterTheSecretIsGone(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--bearer-token=right", "--delay=10m")
	s.StartManager()
	secret, ra := s.Secret("credentials", map[string]string{"token": "right"}), s.RemoteAgent(agent.URL).Bearer("credentials", "token").Build()
	s.Create(secret, ra, s.Reconciliation("d").MessageID("m-1").Build())
	d := s.Await("d", "to be bound", func(d *v1alpha1.Delegation) bool { return d.Status.TaskID != "" })
	s.Delete(ra)
	s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionReconciling, v1alpha1.ReasonWaitingForDelegation)
	s.Delete(secret)
	s.Delete(d)
	s.AwaitGone(d)
	s.AwaitGone(ra)
	agent.Token = "right"
	if state := agent.TaskState(d.Status.TaskID); state != string(v1alpha1.TaskStateCanceled) {
		t.Errorf("the task is in state %s; want it canceled", state)
	}
}

// The response was lost, so the operator has to find the task before it can cancel it.
func TestDeletionFindsTheTaskFirst(t *testing.T) {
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
	harness.Eventually(t, harness.Patience, "the task to be made", func(context.Context) (bool, string) {
		r := agent.Record("m-1")
		return r.Accepted == 1, r.String()
	})
	if state := agent.TaskState(agent.Record("m-1").TaskIDs[0]); state != string(v1alpha1.TaskStateCanceled) {
		t.Errorf("the task is in state %s; want it canceled", state)
	}
	agent.Require("m-1", 1, 1)
}

// While the agent is down, the Delegation stays and says why and until when. It disappears when the agent is back.
func TestDeletionWhileTheAgentIsAway(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	address := harness.FreeAddress(t)
	agent := harness.StartAgent(t, "--delay=10m", "--listen", address)
	relay := harness.StartRelay(t, agent.URL, nil)
	s.StartManager()
	s.Create(s.RemoteAgent(relay.URL).Build(), s.Reconciliation("d").MessageID("m-1").Build())
	d := s.Await("d", "to be bound", func(d *v1alpha1.Delegation) bool { return d.Status.TaskID != "" })
	agent.Kill()
	s.Delete(d)
	waiting := s.AwaitReason("d", v1alpha1.ReasonAgentUnreachable)
	requireNamed(t, v1alpha1.ConditionReady, harness.Ready(waiting).Message, []string{d.Status.TaskID, "until"})
	before := relay.Calls()["CancelTask"]
	s.Remains("d", 3*time.Second, "to wait for the agent", func(d *v1alpha1.Delegation) bool {
		return d.DeletionTimestamp != nil && d.Status.Reason() == v1alpha1.ReasonAgentUnreachable
	})
	if n := relay.Calls()["CancelTask"] - before; n > 1 {
		t.Errorf("%d calls of CancelTask in 3 seconds to an agent that is away", n)
	}
	// The restarted agent no longer knows the task.
	harness.StartAgent(t, "--listen", address)
	s.AwaitGone(d)
}

// A job is deleted with deletionPolicy Orphan while a reply is on its way. That reply completes. The task asks again,
// but no further reply is sent, since only the job knows the questions.
func TestTaskIsOrphanedDuringAReply(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	relay := harness.StartRelay(t, agent.URL, nil)
	s.StartManager()
	s.Create(s.RemoteAgent(relay.URL).Build(), orphan(s.Question("q")).Build())
	q := s.AwaitPhase("q", v1alpha1.PhaseInputRequired)
	held := relay.Hold()
	s.Create(s.Reply("first", "q", "perhaps").MessageID("m-1").Build())
	harness.AwaitClosed(t, held.Arrived, "the first reply to be on its way")
	s.Delete(q)
	s.AwaitGone(q)
	held.Forward(t)
	if d := s.AwaitReason("first", v1alpha1.ReasonCompleted); d.Status.TaskID != q.Status.TaskID {
		t.Errorf("%s; want task %s", harness.Describe(d), q.Status.TaskID)
	}
	s.Create(s.ReplyTo("second", "q", harness.AnyDigest, "approve").MessageID("m-2").Build())
	s.AwaitReason("second", v1alpha1.ReasonWaitingForObjects, "spec.continues")
	agent.Require("m-1", 1, 0)
	agent.Require("m-2", 0, 0)
}

func orphan(b *harness.DelegationBuilder) *harness.DelegationBuilder {
	return b.With(func(spec *v1alpha1.DelegationSpec) { spec.DeletionPolicy = v1alpha1.DeletionOrphan })
}
