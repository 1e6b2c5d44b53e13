// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"fmt"
	"slices"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

func TestLifecycle(t *testing.T) {
	for _, rows := range [][]row{
		continuationRows(),
		replyRows(),
		refinementRows(),
		rivalRows(),
		endRows(),
		resolutionRows(),
		duplicateRows(),
		foundRows(),
		refusedReplayRows(), deletionRows(),
	} {
		for _, r := range rows {
			t.Run(r.name, r.run)
		}
	}
}

// marked has the job's mark that the agent accepted the reply with the claim.
func (w *world) marked() *world {
	w.Related.Job.Status.LatestQuestion().Reply.Time = stampTime(start)
	return w
}

func continuationRows() []row {
	const input = v1alpha1.TaskStateInputRequired
	missing := replyTo(input)
	missing.Related.Job = nil
	other := replyTo(input)
	other.Delegation.Spec.ContextID = "c-other"
	ahead := replyTo(input).besideReply(otherReply(v1alpha1.PhasePending))
	mine := replyTo(input).claimed().besideReply(otherReply(v1alpha1.PhasePending))
	chain := replyTo(input)
	chain.Related.Job.Spec.Continues = &v1alpha1.QuestionReference{Name: "first"}
	otherAgent := replyTo(input)
	otherAgent.Related.Job.Spec.AgentRef.Name = "elsewhere"
	asksAgain := replyTo(input).claimedBy(otherReply(v1alpha1.PhaseSending)).marked().askedAgain().readAgain()
	unknown := replyTo(input).claimedBy(otherReply(v1alpha1.PhaseUnknown)).askedAgain().readAgain()
	second := replyTo(input).claimedBy(otherReply(v1alpha1.PhaseCompleted)).marked()
	gone := replyTo(input).claimedBy(otherReply(v1alpha1.PhaseSending))
	gone.Related.Replier = nil
	abandoned := otherReply(v1alpha1.PhaseFailed)
	envelope := func(t *testing.T, a Step, _ *v1alpha1.DelegationStatus) {
		if s, ok := a.(Call); ok &&
			(s.Envelope.TaskID != "t-5a" || s.Envelope.ContextID != "c-recon-09" || s.Attempt.Task != "t-5a" ||
				s.Attempt.QuestionTime == nil) {
			t.Errorf("the reply is sent as %+v in attempt %+v", s.Envelope, s.Attempt)
		}
	}
	coarse := replyTo(input).claimed()
	coarse.Related.Job.Status.StateTime = &metav1.MicroTime{Time: start.Truncate(time.Second)}
	noProof := func(t *testing.T, a Step, _ *v1alpha1.DelegationStatus) {
		if s, ok := a.(Call); ok && s.Attempt.QuestionTime != nil {
			t.Error("the journal has the question's timestamp, which a later question of the same second has too")
		}
	}
	pending := func(name string, w *world, reason v1alpha1.Reason, message string) row {
		return row{
			name:    name,
			world:   w,
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhasePending,
			reason:  reason,
			message: message,
		}
	}
	return []row{
		{name: "a reply claims its question before it is sent", world: replyTo(input), want: UpdateJob{}},
		{
			name:  "a reply that has the claim is sent with the task's id and contextId",
			world: replyTo(input).claimed(),
			want:  Call{Operation: wire.SendMessage},
			check: envelope,
		},
		{
			name:  "a question's timestamp in whole seconds isn't journaled as proof",
			world: coarse,
			want:  Call{Operation: wire.SendMessage},
			check: noProof,
		},
		{
			name:  "a reply claims a request for credentials before it is sent",
			world: replyTo(v1alpha1.TaskStateAuthRequired),
			want:  UpdateJob{},
		},
		pending("a reply waits while the Delegation that it continues doesn't exist",
			missing, v1alpha1.ReasonWaitingForObjects, "doesn't exist"),
		resting("a reply to a task that doesn't ask is rejected",
			replyTo(v1alpha1.TaskStateWorking), v1alpha1.PhaseRejected, v1alpha1.ReasonQuestionClosed),
		pending("a reply waits for an older reply to the same task",
			ahead, v1alpha1.ReasonWaitingForDelegation, "an older reply"),
		pending("a reply waits while another reply has the claim",
			replyTo(input).claimedBy(otherReply(v1alpha1.PhaseSending)), v1alpha1.ReasonWaitingForDelegation, "waiting for the outcome of reply"),
		pending("a reply waits while the reply with the claim is Unknown, even if the agent asks again",
			unknown, v1alpha1.ReasonWaitingForDelegation, "waiting for the outcome of reply"),
		{name: "a reply takes over the claim of a deleted reply", world: gone, want: UpdateJob{}},
		{
			name:  "a reply takes over the claim of a rejected reply",
			world: replyTo(input).claimedBy(otherReply(v1alpha1.PhaseRejected)),
			want:  UpdateJob{},
		},
		{
			name:  "a reply takes over the claim of an abandoned reply",
			world: replyTo(input).claimedBy(abandoned),
			want:  UpdateJob{},
		},
		{
			name:   "a reply is rejected once the agent accepted another one to its question",
			world:  second,
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseRejected,
			reason: "QuestionClosed",
			check:  names("Delegation other has replied"),
		},
		{
			name:  "a reply claims the next question once the reply to the last one was accepted",
			world: asksAgain,
			want:  UpdateJob{},
		},
		{
			name:    "a reply to a finished task is rejected and not sent",
			world:   replyTo(v1alpha1.TaskStateCompleted),
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseRejected,
			reason:  v1alpha1.ReasonQuestionClosed,
			message: "accepts no more messages",
			check:   all(names("refines"), namesNot("kubectl")),
		},
		{
			name:  "a reply that has the claim is sent even if another reply is older",
			world: mine,
			want:  Call{Operation: wire.SendMessage},
		},
		{
			name:    "a reply to a reply is rejected, and the status names the job",
			world:   chain,
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseRejected,
			reason:  v1alpha1.ReasonRejected,
			message: "is a reply",
			check:   names("continues: {name: first}"),
		},
		{
			name:    "a reply to a task at another RemoteAgent is rejected",
			world:   otherAgent,
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseRejected,
			reason:  v1alpha1.ReasonRejected,
			message: "spec.agentRef differs",
			check:   names("spec.agentRef", "agentRef: {name: elsewhere}"),
		},
		{
			name:    "a reply with another contextId than its task is rejected",
			world:   other,
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseRejected,
			reason:  v1alpha1.ReasonRejected,
			message: "spec.contextId is",
		},
	}
}

func replyRows() []row {
	const input = v1alpha1.TaskStateInputRequired
	sent := func() *world {
		w := replyTo(input).lookup(v1alpha1.LookupAuthoritative).claimed().journalled(1)
		editAttempt(w.Delegation, func(a *record.Attempt) { a.QuestionTime = new(start.Truncate(time.Microsecond)) })
		return w
	}
	lost := func() *world {
		w := sent().result(wire.SendMessage, wire.Ambiguous)
		w.write()
		w.Calls = nil
		return w
	}
	forgotten := sent().deduplicating().result(wire.SendMessage, wire.Unresolved)
	forgotten.write()
	taken := lost().task(wire.GetTask, "t-5a", v1alpha1.TaskStateWorking, start.Add(time.Second))
	taken.Result.Task.History = []string{"m-71", "uid-1"}
	refused := func(state v1alpha1.TaskState) *world {
		w := sent().result(wire.SendMessage, wire.Refused)
		w.Result.Task = &wire.Task{ID: "t-5a", State: state}
		return w
	}
	late := timeout + consistencyDelay
	asksStill := func(w *world, history ...string) *world {
		w.at(late).task(wire.GetTask, "t-5a", input, start)
		w.Result.Task.History = history
		return w
	}
	moved := asksStill(lost(), "m-70")
	moved.Agent.Endpoint = "endpoint-2"
	elsewhere := sent().result(wire.SendMessage, wire.Ambiguous)
	elsewhere.Result.Code = wire.CodeTaskMismatch
	elsewhere.write()
	cited := asksStill(lost(), "m-70")
	cited.Result.Task.OtherTasksHistory = []string{"uid-1"}
	return []row{
		{
			name:   "a reply whose response was lost is recovered by a poll of its task",
			world:  lost(),
			want:   Call{Operation: wire.GetTask},
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
		},
		{
			name:    "a reply that the task's history shows was accepted",
			world:   taken.advance(),
			want:    Wait{},
			phase:   v1alpha1.PhaseCompleted,
			reason:  v1alpha1.ReasonCompleted,
			message: "has accepted the reply",
			check:   recovered(v1alpha1.RecoveredByLookup),
		},
		{
			name:   "a reply is sent again if the task still asks the same question and its history lacks the reply",
			world:  asksStill(lost(), "m-70"),
			want:   Call{Operation: wire.SendMessage},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
			check:  sends(2),
		},
		{
			name:   "a reply is Unknown if the history lacks it and the agent hasn't promised to show it",
			world:  asksStill(lost().lookup(v1alpha1.LookupBestEffort), "m-70"),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseUnknown,
			reason: v1alpha1.ReasonOutcomeUnknown,
		},
		{
			name:   "a reply is Unknown if the task still asks and shows no history",
			world:  asksStill(lost()),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseUnknown,
			reason: v1alpha1.ReasonOutcomeUnknown,
		},
		{
			name:   "a reply is Unknown if the task still asks and its history cites the reply from another task",
			world:  cited,
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseUnknown,
			reason: v1alpha1.ReasonOutcomeUnknown,
		},
		{
			name:   "a reply is Unknown if the task still asks and the response was another task",
			world:  asksStill(elsewhere, "m-70"),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseUnknown,
			reason: v1alpha1.ReasonOutcomeUnknown,
		},
		{
			name:   "a reply is Unknown if the task still asks and the endpoint has changed",
			world:  moved,
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseUnknown,
			reason: v1alpha1.ReasonOutcomeUnknown,
		},
		{
			name:    "a reply that a deduplicating agent lost track of is Undelivered if the task's history lacks it",
			world:   asksStill(forgotten, "m-70"),
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseUndelivered,
			reason:  v1alpha1.ReasonUndelivered,
			message: "refuses that messageId",
		},
		{
			name:   "a reply is recovered further if the task still asks before the end of the consistency delay",
			world:  lost().at(time.Second).task(wire.GetTask, "t-5a", input, start),
			want:   Wait{},
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
		},
		{
			name:   "a reply is Unknown if the task works again and shows no history",
			world:  lost().at(late).task(wire.GetTask, "t-5a", v1alpha1.TaskStateWorking, start.Add(time.Minute)),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseUnknown,
			reason: v1alpha1.ReasonOutcomeUnknown,
		},
		{
			name:    "a reply that a finished task refuses is rejected",
			world:   refused(v1alpha1.TaskStateCompleted),
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseRejected,
			reason:  v1alpha1.ReasonQuestionClosed,
			message: "accepts no more messages",
			check:   names("refines"),
		},
		{
			name:    "a reply that a working task refuses waits for the next attempt",
			world:   refused(v1alpha1.TaskStateWorking),
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhasePending,
			reason:  v1alpha1.ReasonAgentBusy,
			message: "isn't accepting messages",
		},
	}
}

func refinementRows() []row {
	refining := func(states ...v1alpha1.TaskState) *world {
		w := withGeneratedID()
		w.Delegation.Spec.ContextID = ""
		for _, state := range states {
			w.Delegation.Spec.Refines = append(w.Delegation.Spec.Refines, v1alpha1.DelegationReference{Name: "job"})
			w.Related.Refined = append(w.Related.Refined, jobIn(state))
		}
		return w
	}
	missing := refining(v1alpha1.TaskStateCompleted)
	missing.Delegation.Spec.MessageID = "from-git"
	otherAgent := refining(v1alpha1.TaskStateCompleted, v1alpha1.TaskStateCompleted)
	otherAgent.Related.Refined[1].Spec.AgentRef.Name = "elsewhere"
	lost := refining(v1alpha1.TaskStateWorking)
	lost.Related.Refined[0].Status.Phase = v1alpha1.PhaseFailed
	canceled := refining(v1alpha1.TaskStateWorking)
	canceled.Related.Refined[0].Status.Phase, canceled.Related.Refined[0].Spec.Cancel = v1alpha1.PhaseFailed, true
	ofReply := refining(v1alpha1.TaskStateCompleted)
	ofReply.Related.Refined[0].Spec.Continues = &v1alpha1.QuestionReference{Name: "first"}
	missing.Related.Refined[0] = nil
	envelope := func(t *testing.T, a Step, _ *v1alpha1.DelegationStatus) {
		if s, ok := a.(Call); ok &&
			(s.Envelope.TaskID != "" || s.Envelope.ContextID != "c-recon-09" ||
				!slices.Equal(s.Attempt.References, []string{"t-5a", "t-5a"})) {
			t.Errorf("the refinement is sent as %+v in attempt %+v", s.Envelope, s.Attempt)
		}
	}
	return []row{
		{
			name:  "a refinement is sent with references to the finished tasks",
			world: refining(v1alpha1.TaskStateCompleted, v1alpha1.TaskStateFailed),
			want:  Call{Operation: wire.SendMessage},
			check: envelope,
		},
		{
			name:    "a refinement waits until all its tasks have finished",
			world:   refining(v1alpha1.TaskStateCompleted, v1alpha1.TaskStateWorking),
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhasePending,
			reason:  v1alpha1.ReasonWaitingForDelegation,
			message: "to finish",
		},
		{
			name:   "a refinement of a task that the agent lost waits for a retry",
			world:  lost,
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhasePending,
			reason: v1alpha1.ReasonDependencyFailed,
			check:  all(stalled(true), names("retry of Delegation job")),
		},
		{
			name:    "a refinement of a lost task is rejected if that job was canceled",
			world:   canceled,
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseRejected,
			reason:  v1alpha1.ReasonRejected,
			message: "isn't known",
		},
		{
			name:    "a refinement of a reply is rejected, and the status names the job",
			world:   ofReply,
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseRejected,
			reason:  v1alpha1.ReasonRejected,
			message: "is a reply",
			check:   names("refines: [{name: first}]"),
		},
		{
			name:    "a refinement of a task at another RemoteAgent is rejected",
			world:   otherAgent,
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseRejected,
			reason:  v1alpha1.ReasonRejected,
			message: "spec.agentRef differs",
		},
		{
			name:    "a refinement waits while a Delegation that it refines doesn't exist",
			world:   missing,
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhasePending,
			reason:  v1alpha1.ReasonWaitingForObjects,
			message: "the work may have been done",
		},
	}
}

func rivalRows() []row {
	never := func(d *v1alpha1.Delegation) {
		d.Status.Phase = v1alpha1.PhaseUndelivered
		d.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionDelivered, Status: metav1.ConditionFalse}}
	}
	tie := rival(0, func(d *v1alpha1.Delegation) { d.Name = "second" })
	taken := oldWorld().result(wire.ListTasks, wire.Absent)
	other := taken.Delegation.DeepCopy()
	other.UID, other.Namespace, other.CreationTimestamp = "uid-0", "elsewhere", metav1.Time{Time: start.Add(-time.Hour)}
	sent(other)
	taken.Delegation.CreationTimestamp = metav1.Time{Time: start}
	taken.Related.SameContext = []*v1alpha1.Delegation{other}
	inUse := func(name string, w *world, reason v1alpha1.Reason, message string) row {
		return row{
			name:    name,
			world:   w,
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseRejected,
			reason:  reason,
			message: message,
		}
	}
	return []row{
		inUse("a messageId that an older Delegation has is rejected",
			rival(-time.Hour, nil), v1alpha1.ReasonMessageIDInUse, "uses messageId"),
		inUse("a messageId that a younger Delegation has sent is rejected",
			rival(time.Hour, sent), v1alpha1.ReasonMessageIDInUse, "uses messageId"),
		{
			name:  "the older of two Delegations with one messageId is sent",
			world: rival(time.Hour, nil),
			want:  Call{Operation: wire.SendMessage},
		},
		{
			name:  "a messageId is sent if the older Delegation that has it ended as Undelivered",
			world: rival(-time.Hour, never),
			want:  Call{Operation: wire.SendMessage},
		},
		inUse("a messageId that is the UID of a younger Delegation is rejected",
			rival(time.Hour, func(d *v1alpha1.Delegation) { d.UID, d.Spec.MessageID = "m-71", "" }),
			v1alpha1.ReasonMessageIDInUse, "uses messageId"),
		{name: "a Delegation waits if another one of the same second has its messageId", world: tie, want: Wait{}},
		inUse("a contextId that another namespace uses is rejected", taken, v1alpha1.ReasonRejected, "uses contextId"),
	}
}

func endRows() []row {
	edit := func(w *world, change func(*v1alpha1.DelegationSpec)) *world {
		change(&w.Delegation.Spec)
		return w
	}
	created := func(w *world) *world {
		w.Delegation.CreationTimestamp = metav1.Time{Time: start}
		return w
	}
	cancel := func(s *v1alpha1.DelegationSpec) { s.Cancel = true }
	deadline := func(s *v1alpha1.DelegationSpec) { s.ActiveDeadlineSeconds = ptr.To[int64](60) }
	delivery := func(s *v1alpha1.DelegationSpec) { s.DeliveryDeadline.Duration = time.Hour }
	ttl := func(s *v1alpha1.DelegationSpec) { s.TTLSecondsAfterFinished = ptr.To[int32](60) }
	notAfter := func(s *v1alpha1.DelegationSpec) { s.NotAfter = &metav1.Time{Time: start} }
	working := func() *world { return oldWorld().bound(v1alpha1.TaskStateWorking) }
	asked := edit(working(), cancel).result(wire.CancelTask, wire.Accepted)
	unanswered := edit(working(), cancel).result(wire.CancelTask, wire.Ambiguous).code(wire.CodeTimeout)
	canceling := func() *world { // after a request that the agent didn't respond to
		w := edit(working(), cancel).result(wire.CancelTask, wire.Ambiguous).code(wire.CodeTimeout)
		w.write()
		return w
	}
	ended := canceling().task(wire.GetTask, "t-5a", v1alpha1.TaskStateCompleted, start.Add(time.Second))
	accepted := edit(working(), cancel).result(wire.CancelTask, wire.Accepted)
	accepted.write()
	accepted.Calls = nil
	orphan := edit(working().deleted(0), func(s *v1alpha1.DelegationSpec) { s.DeletionPolicy = v1alpha1.DeletionOrphan })
	flying := edit(oldWorld().recorded(1, wire.Ambiguous).deleted(0), func(s *v1alpha1.DelegationSpec) {
		s.DeletionPolicy = v1alpha1.DeletionOrphan
	})
	anyContext := oldWorld()
	anyContext.Delegation.Spec.ContextID, anyContext.Agent.ChoosesContextIDs = "", true
	nowhere := withGeneratedID()
	nowhere.Agent.Problem = &record.Report{Reason: v1alpha1.ReasonObjectNotFound, Message: "create it"}
	withoutSource := oldWorld().deduplicating().recorded(1, wire.Ambiguous).deleted(0)
	withoutSource.Body.Digest = "sha256:other"
	return []row{
		{
			name:   "a deleted Delegation with an attempt in doubt is looked up if its source changed",
			world:  withoutSource,
			want:   Call{Operation: wire.ListTasks},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
		},
		{
			name:   "a working Delegation notes the generation of an edited spec",
			world:  edited(working(), func(d *v1alpha1.Delegation) { d.Generation++ }),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
		},
		{
			name:   "a suspended message waits, and the status names the field",
			world:  edit(withGeneratedID(), func(s *v1alpha1.DelegationSpec) { s.Suspend = true }),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhasePending,
			reason: "Suspended",
			check:  names("spec.suspend"),
		},
		{
			name:    "a message that is canceled before its first attempt is Canceled",
			world:   edit(withGeneratedID(), cancel),
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseCanceled,
			reason:  v1alpha1.ReasonCanceled,
			message: "canceled before",
		},
		{
			name:    "a message that is canceled after NotSent is Canceled",
			world:   edit(oldWorld().recorded(1, wire.NotSent), cancel),
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseCanceled,
			reason:  v1alpha1.ReasonCanceled,
			message: "canceled before",
		},
		{
			name:   "a message that is canceled with an attempt in doubt is recovered first",
			world:  edit(oldWorld().recorded(1, wire.Ambiguous), cancel),
			want:   Call{Operation: wire.ListTasks},
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
		},
		{
			name:   "a working Delegation that is canceled cancels its task",
			world:  edit(working(), cancel),
			want:   Call{Operation: wire.CancelTask},
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
		},
		{
			name:    "a request to cancel that the agent accepts is shown",
			world:   asked,
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseWorking,
			reason:  v1alpha1.ReasonCanceling,
			message: "was asked to cancel",
		},
		{
			name:    "a request to cancel that the agent accepted isn't repeated",
			world:   accepted,
			want:    Wait{},
			phase:   v1alpha1.PhaseWorking,
			reason:  v1alpha1.ReasonCanceling,
			message: "was asked to cancel",
		},
		{
			name:   "a request to cancel without a response is shown",
			world:  unanswered,
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseWorking,
			reason: v1alpha1.ReasonCanceling,
			check:  names("hasn't responded"),
		},
		{
			name:   "a request to cancel without a response is repeated after 5 seconds",
			world:  canceling().at(cancelInterval),
			want:   Call{Operation: wire.CancelTask},
			phase:  v1alpha1.PhaseWorking,
			reason: v1alpha1.ReasonCanceling,
		},
		{
			name:   "a request to cancel without a response isn't repeated immediately",
			world:  canceling().at(time.Second),
			want:   Wait{},
			phase:  v1alpha1.PhaseWorking,
			reason: v1alpha1.ReasonCanceling,
			check:  waits(cancelInterval),
		},
		{
			name:   "a task that completes after a request to cancel is Completed",
			world:  ended,
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseCompleted,
			reason: "Completed",
		},
		{
			name:    "another task under the taskId isn't canceled but polled",
			world:   withMismatchedTask(canceling(), wire.CancelTask, 0),
			want:    Wait{},
			phase:   v1alpha1.PhaseWorking,
			reason:  v1alpha1.ReasonCanceling,
			message: "hasn't responded",
		},
		{
			name:    "another task that a poll shows under the taskId isn't canceled",
			world:   withMismatchedTask(canceling(), wire.GetTask, time.Second),
			want:    Wait{},
			phase:   v1alpha1.PhaseWorking,
			reason:  v1alpha1.ReasonCanceling,
			message: "hasn't responded",
		},
		{
			name:   "a request to cancel that the agent refuses is shown",
			world:  edit(working(), cancel).result(wire.CancelTask, wire.Refused),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseWorking,
			reason: v1alpha1.ReasonCancelRefused,
		},
		{
			name:   "a task that was canceled on request isn't Stalled",
			world:  edit(working(), cancel).task(wire.CancelTask, "t-5a", v1alpha1.TaskStateCanceled, start.Add(time.Second)),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseCanceled,
			reason: "Canceled",
			check:  stalled(false),
		},
		{
			name:   "a task that the agent canceled without a request is Stalled",
			world:  working().task(wire.GetTask, "t-5a", v1alpha1.TaskStateCanceled, start.Add(time.Second)),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseCanceled,
			reason: v1alpha1.ReasonCanceledByAgent,
			check:  stalled(true),
		},
		{
			name:   "a task past its activeDeadlineSeconds is canceled",
			world:  edit(working(), deadline).at(time.Minute).task(wire.GetTask, "t-5a", v1alpha1.TaskStateWorking, start),
			want:   Call{Operation: wire.CancelTask},
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
		},
		{
			name: "a task that was canceled past its activeDeadlineSeconds has failed, and needs force",
			world: edit(working(), deadline).at(time.Minute).
				task(wire.CancelTask, "t-5a", v1alpha1.TaskStateCanceled, start.Add(time.Minute)),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseFailed,
			reason: v1alpha1.ReasonDeadlineExceeded,
			check:  suggests("retry reconcile --force"),
		},
		{
			name:    "a message after NotSent is Undelivered at the deliveryDeadline",
			world:   edit(created(oldWorld().recorded(1, wire.NotSent)), delivery).at(time.Hour),
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseUndelivered,
			reason:  v1alpha1.ReasonUndelivered,
			message: "did not accept the message within",
		},
		{
			name:  "a messageId from the manifest is looked up at the deliveryDeadline",
			world: edit(created(oldWorld()), delivery).at(time.Hour),
			want:  Call{Operation: wire.ListTasks},
		},
		{
			name: "a messageId from the manifest is Undelivered at the deliveryDeadline if the agent is down, " +
				"and a retry needs no force",
			world:   edit(created(oldWorld()), delivery).at(time.Hour).result(wire.ListTasks, wire.NotSent),
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseUndelivered,
			reason:  v1alpha1.ReasonUndelivered,
			message: "did not accept the message within",
			check:   all(names("a retry looks it up first"), suggests("retry reconcile")),
		},
		{
			name: "a messageId from the manifest is Undelivered at the deliveryDeadline if the agent has no taskLookup, " +
				"and a retry needs force",
			world:  edit(created(oldWorld().lookup(v1alpha1.LookupNone)), delivery).at(time.Hour),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseUndelivered,
			reason: v1alpha1.ReasonEarlierDeliveryUnknown,
			check:  suggests("retry reconcile --force"),
		},
		{
			name: "a messageId from the manifest is Undelivered at the deliveryDeadline if the agent refuses lookups, " +
				"and a retry needs force",
			world:  edit(created(oldWorld()), delivery).at(time.Hour).result(wire.ListTasks, wire.Refused),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseUndelivered,
			reason: v1alpha1.ReasonEarlierDeliveryUnknown,
			check:  suggests("retry reconcile --force"),
		},
		{
			name:    "a messageId from the manifest is Undelivered at the deliveryDeadline if the agent doesn't have it",
			world:   edit(created(oldWorld()), delivery).at(time.Hour).result(wire.ListTasks, wire.Absent),
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseUndelivered,
			reason:  v1alpha1.ReasonUndelivered,
			message: "did not accept the message within",
			check:   namesNot("earlier"),
		},
		{
			name:  "the lookup before the first attempt searches tasks of all times",
			world: anyContext,
			want:  Call{Operation: wire.ListTasks},
			check: searchesAllTime,
		},
		{
			name:    "a reply without an attempt is Undelivered at the deliveryDeadline",
			world:   edit(neverReplied(), delivery).at(time.Hour).result(wire.SearchTask, wire.Absent).about("t-5a"),
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseUndelivered,
			reason:  v1alpha1.ReasonUndelivered,
			message: "did not accept the message within",
		},
		{
			name:   "a message with an attempt in doubt is Unknown at the deliveryDeadline",
			world:  edit(created(oldWorld().recorded(1, wire.Ambiguous)), delivery).at(time.Hour).notFound(),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseUnknown,
			reason: v1alpha1.ReasonOutcomeUnknown,
		},
		{
			name:    "a message past notAfter isn't sent",
			world:   edit(withGeneratedID(), notAfter),
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseUndelivered,
			reason:  v1alpha1.ReasonUndelivered,
			message: "spec.notAfter",
		},
		{
			name:    "a message past notAfter is Undelivered even if its RemoteAgent doesn't exist",
			world:   edit(nowhere, notAfter),
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseUndelivered,
			reason:  v1alpha1.ReasonUndelivered,
			message: "spec.notAfter",
		},
		{
			name:   "a messageId from the manifest past notAfter needs force for a retry if the agent has no taskLookup",
			world:  edit(oldWorld().lookup(v1alpha1.LookupNone), notAfter),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseUndelivered,
			reason: v1alpha1.ReasonEarlierDeliveryUnknown,
			check:  all(names("spec.notAfter"), suggests("retry reconcile --force")),
		},
		{
			name:  "a messageId from the manifest is looked up even past notAfter",
			world: edit(oldWorld(), notAfter),
			want:  Call{Operation: wire.ListTasks},
		},
		{
			name:   "a finished Delegation is kept for ttlSecondsAfterFinished",
			world:  edit(oldWorld().bound(v1alpha1.TaskStateCompleted), ttl),
			want:   Wait{},
			phase:  v1alpha1.PhaseCompleted,
			reason: "Completed",
		},
		{
			name:   "a finished Delegation is deleted after ttlSecondsAfterFinished",
			world:  edit(oldWorld().bound(v1alpha1.TaskStateCompleted), ttl).at(time.Minute),
			want:   Delete{},
			phase:  v1alpha1.PhaseCompleted,
			reason: "Completed",
		},
		{
			name:   "a deleted Delegation with policy Orphan looks for the task of its attempt in doubt",
			world:  flying,
			want:   Call{Operation: wire.ListTasks},
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
		},
		{
			name:   "a deleted Delegation with policy Orphan loses its finalizer, and its task isn't canceled",
			world:  orphan,
			want:   RemoveFinalizer{},
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
		},
	}
}

// searchesAllTime: the message may have been sent long before the Delegation was created.
func searchesAllTime(t *testing.T, a Step, _ *v1alpha1.DelegationStatus) {
	if ask, ok := a.(Call); ok && (ask.Operation != wire.ListTasks || !ask.Query.After.IsZero()) {
		t.Errorf("the next call is %+v, want ListTasks without a limit on the time", ask)
	}
}

func neverReplied() *world {
	w := replyTo(v1alpha1.TaskStateWorking)
	w.Delegation.Spec.MessageID = "m-72"
	w.Delegation.CreationTimestamp = metav1.Time{Time: start}
	return w
}

func resolutionRows() []row {
	decided := func(action v1alpha1.ResolutionAction, task string) *world {
		w := unknownFor(time.Second)
		w.Delegation.Spec.Resolution = &v1alpha1.Resolution{Action: action, TaskID: task, Attempt: 1}
		return w
	}
	adopting := func(history ...string) *world {
		w := decided(v1alpha1.ResolutionAdopt, "t-5a").task(wire.GetTask, "t-5a", v1alpha1.TaskStateWorking, start)
		w.about("t-5a").Result.Task.History = history
		return w
	}
	elsewhere := adopting()
	elsewhere.Result.Task.ContextID = "another-context"
	cited := adopting()
	cited.Result.Task.OtherTasksHistory = []string{"m-71"}
	again := decided(v1alpha1.ResolutionResend, "")
	again.write()
	again.journalled(2).at(time.Hour)
	again.Delegation.Status.Phase, again.Delegation.Status.Attempts = v1alpha1.PhaseUnknown, 2
	another := func(attempt int32) *world {
		w := decided(v1alpha1.ResolutionResend, "")
		w.write()
		w.journalled(2).at(time.Hour)
		w.Delegation.Status.Phase, w.Delegation.Status.Attempts = v1alpha1.PhaseUnknown, 2
		w.Delegation.Spec.Resolution.Attempt = attempt
		return w
	}
	resending := func(after time.Duration) *world {
		w := unknownFor(0)
		w.Delegation.Status = oldWorld().recorded(1, wire.Ambiguous).Delegation.Status
		w.Delegation.Spec.OnUnknown = v1alpha1.UnknownResend
		return w.at(after).result(wire.ListTasks, wire.Absent)
	}
	spent := oldWorld().lookup(v1alpha1.LookupNone).recorded(6, wire.Ambiguous).at(time.Hour)
	spent.Delegation.Spec.OnUnknown = v1alpha1.UnknownResend
	return []row{
		{
			name:   "Adopt binds a task whose history has the message",
			world:  adopting("m-71"),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
			check:  recovered(v1alpha1.RecoveredByResolution),
		},
		{
			name:   "Adopt binds a task that shows no history",
			world:  adopting(),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
		},
		{
			name:    "Adopt is refused if the task's history has only other messages",
			world:   adopting("m-1"),
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseUnknown,
			reason:  v1alpha1.ReasonOutcomeUnknown,
			message: "Decide again",
			check:   names("Decide again"),
		},
		{
			name:    "Adopt is refused if the task cites the message from another task",
			world:   cited,
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseUnknown,
			reason:  v1alpha1.ReasonOutcomeUnknown,
			message: "Decide again",
		},
		{
			name:    "Adopt refuses a task from another context",
			world:   elsewhere,
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseUnknown,
			reason:  v1alpha1.ReasonOutcomeUnknown,
			message: "isn't in this job's context",
		},
		{
			name:   "Adopt polls the task first",
			world:  decided(v1alpha1.ResolutionAdopt, "t-5a"),
			want:   Call{Operation: wire.GetTask},
			phase:  v1alpha1.PhaseUnknown,
			reason: v1alpha1.ReasonOutcomeUnknown,
		},
		{
			name:    "Resend sends the message once more",
			world:   decided(v1alpha1.ResolutionResend, "").notFound(),
			want:    Call{Operation: wire.SendMessage},
			writes:  1,
			phase:   v1alpha1.PhaseSending,
			reason:  v1alpha1.ReasonRecovering,
			message: "resending the message",
			check:   sends(2),
		},
		{
			name:    "Resend is carried out only once",
			world:   again,
			want:    Call{Operation: wire.ListTasks},
			phase:   v1alpha1.PhaseUnknown,
			reason:  v1alpha1.ReasonRecovering,
			message: "resending the message",
		},
		{
			name:    "Resend for attempt 2 sends attempt 3",
			world:   another(2).notFound(),
			want:    Call{Operation: wire.SendMessage},
			writes:  1,
			phase:   v1alpha1.PhaseSending,
			reason:  v1alpha1.ReasonRecovering,
			message: "resending the message",
			check:   sends(3),
		},
		{
			name:    "Resend for an earlier attempt isn't carried out",
			world:   another(1),
			want:    Call{Operation: wire.ListTasks},
			phase:   v1alpha1.PhaseUnknown,
			reason:  v1alpha1.ReasonRecovering,
			message: "resending the message",
		},
		{
			name:    "Resend for an attempt that was never made is refused",
			world:   another(3),
			want:    Call{Operation: wire.ListTasks},
			writes:  1,
			phase:   v1alpha1.PhaseUnknown,
			reason:  v1alpha1.ReasonOutcomeUnknown,
			message: "Decide again",
		},
		{
			name:   "with onUnknown Resend the message waits for a backoff",
			world:  resending(3 * time.Second),
			want:   Wait{},
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
		},
		{
			name:   "with onUnknown Resend the message is Unknown after 6 attempts",
			world:  spent,
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseUnknown,
			reason: v1alpha1.ReasonOutcomeUnknown,
		},
		{
			name:   "with onUnknown Resend the message is sent again automatically",
			world:  resending(time.Hour),
			want:   Call{Operation: wire.SendMessage},
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
			check:  sends(2),
		},
	}
}

func TestDuplicatesStayWithinTheBoundOfTheAPI(t *testing.T) {
	s := &statusDraft{}
	for i := range 1000 {
		s.addDuplicate(fmt.Sprint("t-", i))
	}
	if got := len(s.Delivery.Duplicates); got != 100 {
		t.Errorf("the status lists %d duplicates, want 100", got)
	}
}

func duplicateRows() []row {
	bound := func() *world { return oldWorld().deduplicating().journalled(2) }
	two := bound().task(wire.SendMessage, "t-5a", v1alpha1.TaskStateWorking, start)
	two.attempt(2).Result.OtherTaskIDs = []string{"t-5b", "t-5a"}
	late := oldWorld().bound(v1alpha1.TaskStateWorking).task(wire.SendMessage, "t-5b", v1alpha1.TaskStateWorking, start)
	canceled := oldWorld().bound(v1alpha1.TaskStateCompleted)
	canceled.Delegation.Status.Delivery.Duplicates = []v1alpha1.DuplicateTask{{TaskID: "t-5b"}}
	canceled.result(wire.CancelTask, wire.Accepted).about("t-5b")
	stubborn := oldWorld().bound(v1alpha1.TaskStateWorking)
	stubborn.Delegation.Status.Delivery.Duplicates = []v1alpha1.DuplicateTask{{TaskID: "t-5b"}}
	stubborn.result(wire.CancelTask, wire.Ambiguous).about("t-5b")
	asks := func(t *testing.T, a Step, s *v1alpha1.DelegationStatus) {
		if ask, ok := a.(Call); ok && (ask.Operation != wire.CancelTask || ask.TaskID != "t-5b" || s.TaskID != "t-5a") {
			t.Errorf("the next call is %+v for task %s, want CancelTask of t-5b for t-5a", ask, s.TaskID)
		}
	}
	return []row{
		{
			name:   "a second task of the message is canceled, and the first stays bound",
			world:  two,
			want:   Call{Operation: wire.CancelTask},
			writes: 1,
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
			check:  asks,
		},
		{
			name:   "a second task in a late response is canceled",
			world:  late,
			want:   Call{Operation: wire.CancelTask},
			writes: 1,
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
			check:  asks,
		},
		{
			name:   "a second task that can't be canceled doesn't delay the polls of the first",
			world:  stubborn,
			want:   Wait{},
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
		},
		{
			name:   "a second task that was canceled isn't canceled again",
			world:  canceled,
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseCompleted,
			reason: "Completed",
		},
	}
}

// refusedReplayRows are replays that an agent refused although it may have taken the first.
func refusedReplayRows() []row {
	refused := func(lookup v1alpha1.LookupMode, reason string) *world {
		w := oldWorld().lookup(lookup).deduplicating().recorded(1, wire.Ambiguous).journalled(2).
			result(wire.SendMessage, wire.Refused).attempt(2)
		w.Result.Code = reason
		return w
	}
	return []row{
		{
			name:   "a refused replay of a message with an attempt in doubt is looked up",
			world:  refused(v1alpha1.LookupBestEffort, "BadRequest"),
			want:   Call{Operation: wire.ListTasks},
			writes: 2,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
		},
		{
			name:   "a refused replay of a message with an attempt in doubt is Unknown if the agent has no taskLookup",
			world:  refused(v1alpha1.LookupNone, "BadRequest").at(time.Hour),
			want:   Wait{},
			writes: 2,
			phase:  v1alpha1.PhaseUnknown,
			reason: v1alpha1.ReasonOutcomeUnknown,
			check:  delivered(metav1.ConditionUnknown),
		},
		{
			name:    "a refused replay is rejected if the agent has another body under the messageId",
			world:   refused(v1alpha1.LookupBestEffort, wire.CodeDigestMismatch),
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseRejected,
			reason:  v1alpha1.ReasonMessageIDInUse,
			message: "different content",
		},
	}
}

// foundRows are tasks that the lookup before the first attempt found.
func foundRows() []row {
	found := func(state v1alpha1.TaskState) *world { return oldWorld().task(wire.ListTasks, "t-5a", state, start) }
	protects := func(t *testing.T, _ Step, s *v1alpha1.DelegationStatus) {
		step := Next(found(s.State).state())
		if update, ok := step.(Update); !ok || !update.AddsFinalizer {
			t.Errorf("the next step is %+v, want an Update that adds the finalizer", step)
		}
	}
	return []row{
		{
			name:   "a working task that the lookup before the first attempt finds gets a finalizer",
			world:  found(v1alpha1.TaskStateWorking),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
			check:  protects,
		},
		{
			name:   "a completed task that the lookup before the first attempt finds gets a finalizer, for its receipt",
			world:  found(v1alpha1.TaskStateCompleted),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseCompleted,
			reason: "Completed",
			check:  protects,
		},
	}
}

func deletionRows() []row {
	gone := oldWorld().deleted(0)
	orphaned := func(t *testing.T, a Step, _ *v1alpha1.DelegationStatus) {
		if r, ok := a.(RemoveFinalizer); ok && r.Event == nil {
			t.Error("no Event names what may still run at the agent")
		}
	}
	joined := func(after time.Duration, change func(*v1alpha1.Delegation)) *world {
		w := oldWorld().bound(v1alpha1.TaskStateWorking)
		other := w.Delegation.DeepCopy()
		other.UID, other.Name = "uid-2", "other"
		editAttempt(other, func(a *record.Attempt) { a.First = start.Add(after) })
		change(other)
		w.Related.SameTask = []*v1alpha1.Delegation{other}
		return w.deleted(0)
	}
	deleted := func() *world { return oldWorld().bound(v1alpha1.TaskStateWorking).deleted(0).at(time.Minute) }
	asIs := func(*v1alpha1.Delegation) {}
	going := func(d *v1alpha1.Delegation) { d.DeletionTimestamp = &metav1.Time{Time: start} }
	done := func(d *v1alpha1.Delegation) { d.Status.Phase = v1alpha1.PhaseFailed }
	cancels := func(name string, w *world) row {
		return row{
			name:   name,
			world:  w,
			want:   Call{Operation: wire.CancelTask},
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
		}
	}
	return []row{
		{
			name:   "a deleted Delegation doesn't cancel a task that another Delegation made",
			world:  joined(-time.Second, asIs),
			want:   RemoveFinalizer{},
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
		},
		cancels("a deleted Delegation cancels its task even if another Delegation joined it later", joined(time.Second, asIs)),
		cancels("a deleted Delegation cancels a task that another Delegation made if that one is being deleted too",
			joined(-time.Second, going)),
		cancels("a deleted Delegation cancels a task that another Delegation made if that one has finished",
			joined(-time.Second, done)),
		{name: "a deleted Delegation without a finalizer needs no step", world: gone, want: Wait{}},
		{
			name:    "a deleted Delegation loses its finalizer after NotSent",
			world:   oldWorld().recorded(1, wire.NotSent).deleted(0),
			want:    RemoveFinalizer{},
			phase:   v1alpha1.PhaseSending,
			reason:  v1alpha1.ReasonAgentUnreachable,
			message: "NotSentReason",
		},
		{
			name:   "a deleted Delegation cancels its working task",
			world:  oldWorld().bound(v1alpha1.TaskStateWorking).deleted(0),
			want:   Call{Operation: wire.CancelTask},
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
		},
		{
			name:   "a deleted Delegation loses its finalizer after the agent accepted the request to cancel",
			world:  oldWorld().bound(v1alpha1.TaskStateWorking).deleted(0).result(wire.CancelTask, wire.Accepted),
			want:   RemoveFinalizer{},
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
		},
		{
			name:   "a deleted Delegation loses its finalizer after the agent refused to cancel",
			world:  oldWorld().bound(v1alpha1.TaskStateWorking).deleted(0).result(wire.CancelTask, wire.Refused),
			want:   RemoveFinalizer{},
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
		},
		{
			name: "a deleted Delegation repeats a request to cancel without a response",
			world: oldWorld().bound(v1alpha1.TaskStateWorking).deleted(0).result(wire.CancelTask, wire.Ambiguous).
				at(cancelInterval),
			want:   Call{Operation: wire.CancelTask},
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
		},
		{
			name:   "a deleted Delegation waits while the agent shows another task under the taskId",
			world:  withMismatchedTask(deleted(), wire.CancelTask, 10*time.Second),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseWorking,
			reason: v1alpha1.ReasonAgentFailing,
		},
		{
			name:   "a deleted Delegation loses its finalizer if the agent shows another task under the taskId for a minute",
			world:  withMismatchedTask(deleted(), wire.CancelTask, time.Minute),
			want:   RemoveFinalizer{},
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
		},
		{
			name:   "a deleted Delegation loses its finalizer with an Event after five minutes",
			world:  oldWorld().bound(v1alpha1.TaskStateWorking).deleted(0).at(deletionTimeout + time.Second),
			want:   RemoveFinalizer{},
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
			check:  orphaned,
		},
		{
			name:   "a deleted Delegation with an attempt in doubt is recovered first",
			world:  oldWorld().journalledBy("other", 1).deleted(0),
			want:   Call{Operation: wire.ListTasks},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
		},
		{
			name:   "a deleted Unknown Delegation loses its finalizer with an Event",
			world:  unknownFor(time.Second).deleted(0),
			want:   RemoveFinalizer{},
			phase:  v1alpha1.PhaseUnknown,
			reason: v1alpha1.ReasonOutcomeUnknown,
			check:  orphaned,
		},
		{
			name:   "a deleted Delegation with an unreadable journal is looked up",
			world:  deletedWith("x", v1alpha1.LookupBestEffort),
			want:   Call{Operation: wire.ListTasks},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
		},
		{
			name:   "a deleted Delegation with an unreadable journal loses its finalizer with an Event if the agent has no taskLookup",
			world:  deletedWith(`{"number":"1"}`, v1alpha1.LookupNone),
			want:   RemoveFinalizer{},
			writes: 1,
			phase:  v1alpha1.PhaseUnknown,
			reason: v1alpha1.ReasonOutcomeUnknown,
			check:  orphaned,
		},
		{
			name: "a deleted Delegation with an unreadable journal loses its finalizer with an Event " +
				"if the agent is down for five minutes",
			world:   deletedWith(`{}`, v1alpha1.LookupBestEffort).at(deletionTimeout).result(wire.ListTasks, wire.NotSent),
			want:    RemoveFinalizer{},
			phase:   v1alpha1.PhaseSending,
			reason:  v1alpha1.ReasonJournalInvalid,
			message: "Restore it",
			check:   orphaned,
		},
		{
			name:   "a deleted Delegation with an unreadable journal cancels its known task",
			world:  spoiled(oldWorld().bound(v1alpha1.TaskStateWorking)).deleted(0),
			want:   Call{Operation: wire.CancelTask},
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
		},
		{
			name:   "a deleted reply with an unreadable journal is recovered before it loses its finalizer",
			world:  deletedReply(),
			want:   Call{Operation: wire.GetTask},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
		},
		{
			name:   "a deleted finished Delegation loses its finalizer",
			world:  oldWorld().bound(v1alpha1.TaskStateCompleted).deleted(0),
			want:   RemoveFinalizer{},
			phase:  v1alpha1.PhaseCompleted,
			reason: "Completed",
		},
	}
}
