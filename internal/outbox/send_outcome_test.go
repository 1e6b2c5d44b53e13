// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

func TestOutcomeOfAnAttempt(t *testing.T) {
	lost := oldWorld().journalledBy("other", 1).result(wire.SendMessage, wire.NotSent)
	deleted := oldWorld().journalledBy("other", 1).result(wire.SendMessage, wire.NotSent).deleted(0)
	// Another replica recorded the attempt as open before the response came.
	noted := oldWorld().recorded(1, wire.Ambiguous).result(wire.SendMessage, wire.Refused)
	held := oldWorld().journalledBy("other", 1)
	held.Delegation.Status = v1alpha1.DelegationStatus{
		Phase: v1alpha1.PhasePending,
		Conditions: []metav1.Condition{
			{Type: v1alpha1.ConditionDelivered, Status: metav1.ConditionFalse, Reason: "ObjectNotFound"},
		},
	}
	held.Agent.Problem = &record.Report{Reason: v1alpha1.ReasonObjectNotFound, Message: "create it"}
	changed := oldWorld().deduplicating().lookup(v1alpha1.LookupNone).recorded(1, wire.NotSent).
		journalledBy("other", 2).at(time.Minute).at(timeout + consistencyDelay).notFound()
	changed.Body.Digest = "sha256:other"
	refused := oldWorld().deduplicating().recorded(1, wire.Ambiguous).journalled(2).
		result(wire.SendMessage, wire.Refused).code(wire.CodeDigestMismatch).attempt(2)
	refused.write()
	named := func(t *testing.T, a Step, _ *v1alpha1.DelegationStatus) {
		if r, ok := a.(RemoveFinalizer); ok && r.Event == nil {
			t.Error("no Event names what may still run at the agent")
		}
	}
	direct := oldWorld().journalled(1).result(wire.SendMessage, wire.Accepted)
	direct.Result.DirectMessage, direct.Result.StoreError = new("paid"), "the webhook is down"
	toReply := replyToJob(askingJob()).respondedWith(taskIn(v1alpha1.TaskStateCompleted, withDraft("report")))
	toReply.Result.StoreError = direct.Result.StoreError
	runRows(t,
		row{
			name:   "a failed journal write proves nothing about the attempt of another process",
			world:  lost,
			want:   Call{Operation: wire.ListTasks},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
			check:  delivered(metav1.ConditionUnknown),
		},
		row{
			name:   "a failed journal write doesn't remove the finalizer of a deleted Delegation with an attempt of another process",
			world:  deleted,
			want:   Call{Operation: wire.ListTasks},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
		},
		row{
			name:    "an outcome is written even if another replica wrote that the attempt is in doubt",
			world:   noted,
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseRejected,
			reason:  v1alpha1.ReasonRejected,
			message: "the agent refused the message",
		},
		row{
			name:    "an attempt in doubt isn't shown as undelivered if its RemoteAgent doesn't exist",
			world:   held,
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseSending,
			reason:  v1alpha1.ReasonWaitingForObjects,
			message: "create it",
			check:   delivered(metav1.ConditionUnknown),
		},
		row{
			name:   "an attempt in doubt isn't shown as undelivered if its source changed",
			world:  changed,
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonInputChanged,
			check:  delivered(metav1.ConditionUnknown),
		},
		row{
			name:    "a deleted Delegation whose replay was refused loses its finalizer with an Event if an earlier attempt is in doubt",
			world:   refused.deleted(0),
			want:    RemoveFinalizer{},
			phase:   v1alpha1.PhaseRejected,
			reason:  v1alpha1.ReasonMessageIDInUse,
			message: "different content",
			check:   named,
		},
		row{
			name:   "a lookup that fails in another way isn't written again",
			world:  unreachable().result(wire.ListTasks, wire.Ambiguous).code("BadGateway"),
			want:   Wait{},
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonAgentUnreachable,
		},
		row{
			name:   "a lookup that works doesn't overwrite the failed lookup of another replica",
			world:  unreachable().result(wire.ListTasks, wire.Absent),
			want:   Wait{},
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonAgentUnreachable,
		},
		resting("a late NotSent doesn't send an Unknown message again", unknownFor(0).result(wire.SendMessage, wire.NotSent).notFound(),
			v1alpha1.PhaseUnknown, v1alpha1.ReasonOutcomeUnknown),
		resting("a direct response that can't be stored keeps the attempt in doubt",
			direct, v1alpha1.PhaseSending, v1alpha1.ReasonResultsNotStored),
		resting("a response to a reply that can't be stored keeps the attempt in doubt",
			toReply, v1alpha1.PhaseSending, v1alpha1.ReasonResultsNotStored),
	)
}

// unreachable has a failed lookup in its status.
func unreachable() *world {
	w := oldWorld().recorded(1, wire.Ambiguous).result(wire.ListTasks, wire.NotSent)
	w.write()
	return w
}

// TestOutcomeOnAStaleDelegation has decisions on an object that doesn't show this process's own writes. In
// test/model that is STALE_OWN.
func TestOutcomeOnAStaleDelegation(t *testing.T) {
	replaced := oldWorld().lookup(v1alpha1.LookupNone).journalled(1).result(wire.SendMessage, wire.NotSent).
		code(wire.CodeJournalWriteFailed)
	replaced.Result.Attempt.Started = start.Add(time.Second)
	own := withGeneratedID().journalled(1).result(wire.SendMessage, wire.NotSent).code(wire.CodeJournalWriteFailed).notFound()
	otherProcess := oldWorld().deduplicating().journalledBy("other", 1)
	runRows(t,
		row{
			name:   "a failed journal write proves nothing about another attempt with the same number",
			world:  replaced,
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
			check:  delivered(metav1.ConditionUnknown),
		},
		row{
			name:   "an attempt counts as not sent if its journal write returned an error, even if the journal has it",
			world:  own,
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonWriteRefused,
			check:  delivered(metav1.ConditionFalse),
		},
		row{
			name:   "an attempt of another process gets time before a replay is sent",
			world:  otherProcess,
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
		},
	)
}

func TestDropSnapshotsKeepsOnlyTheResponseToTheMessage(t *testing.T) {
	sent, polled := CallKey{Operation: wire.SendMessage}, CallKey{wire.GetTask, "t-5a"}
	calls := Calls{}
	for _, key := range []CallKey{sent, polled} {
		calls.Add(key, &CallResult{Result: wire.Result{Outcome: wire.Accepted, Task: &wire.Task{ID: "t-5a"}}}, start)
	}
	calls.DropSnapshots()
	if calls[sent].Task == nil || calls[polled].Task != nil {
		t.Errorf("the response has task %v and the poll has task %v, want only the first", calls[sent].Task, calls[polled].Task)
	}
}

func TestConditionSaysWhatTheAgentReturned(t *testing.T) {
	ended := func(parts ...wire.ArtifactPart) *world {
		w := oldWorld().bound(v1alpha1.TaskStateWorking).task(wire.GetTask, "t-5a", v1alpha1.TaskStateCompleted, start)
		w.Result.Task.Artifacts = []wire.Artifact{{Parts: parts}}
		return w
	}
	earlier := ended()
	earlier.Delegation.Status.Artifacts = []v1alpha1.ArtifactStatus{{Name: "receipt"}}
	refused := func(detail string) *world {
		w := withGeneratedID()
		w.Delegation.Spec.ContextID = ""
		w.advance().pinged().sendNext(wire.Refused).Result.Detail = detail
		return w
	}
	newTask := replyToJob(askingJob()).sendNext(wire.Accepted)
	newTask.Result.Task, newTask.Result.DirectMessage, newTask.Result.OtherTaskIDs = nil, new("booked"), []string{"t-new"}
	newTask.Related.Job.Status.Questions[0].Reply.Time = stampTime(start) // the job has the response already
	for name, c := range map[string]struct {
		world *world
		check func(*testing.T, Step, *v1alpha1.DelegationStatus)
	}{
		"a task with a blank text has no result": {ended(wire.ArtifactPart{Content: []byte("\n")}), names("no result")},
		"a link is a result": {
			ended(wire.ArtifactPart{URL: "https://example.com/a"}), namesNot("no result"),
		},
		"the result may have come with a reply":         {earlier, namesNot("no result")},
		"a refusal of the context has advice":           {refused("unknown session"), names("contextId: Server")},
		"another refusal has no advice about contexts":  {refused("too expensive"), all(names("too expensive"), namesNot("contextId"))},
		"a reply names the task that the agent started": {newTask, names("another task", "t-new")},
	} {
		t.Run(name, func(t *testing.T) {
			step, status, _ := takeSteps(t, c.world.state())
			c.check(t, step, &status)
		})
	}
}
