// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestLife(t *testing.T) {
	for _, rows := range [][]row{continuationRows(), replyRows(), refinementRows(), rivalRows(), endRows(), resolutionRows(), duplicateRows(), foundRows(), refusedCopyRows()} {
		for _, r := range rows {
			t.Run(r.name, r.run)
		}
	}
}

// root is a Delegation whose task is in a state.
func root(state v1alpha1.TaskState) *v1alpha1.Delegation {
	w := newWorld()
	w.Delegation.Name, w.Delegation.UID = "root", "uid-root"
	w.bound(state)
	return w.Delegation
}

// replyTo is a Delegation that continues a task in a state. It has no messageId, so it isn't looked up first.
func replyTo(state v1alpha1.TaskState) *world {
	w := minted()
	w.Delegation.Spec.ContextID = ""
	w.Delegation.Spec.Continues = &v1alpha1.QuestionReference{Name: "root"}
	w.Related.Root = root(state)
	return w
}

func (w *world) claimedBy(holder *v1alpha1.Delegation, interruption int32) *world {
	w.Related.Root.Status.AnsweredBy = &v1alpha1.Claim{Name: holder.Name, UID: holder.UID, Interruption: interruption}
	w.Related.Replier = holder
	return w
}

func (w *world) claimed() *world { return w.claimedBy(w.Delegation, 1) }

func (w *world) besideReply(other *v1alpha1.Delegation) *world {
	w.Related.Replies = append(w.Related.Replies, other)
	return w
}

// otherReply is an older reply to the same question.
func otherReply(phase v1alpha1.Phase, task string) *v1alpha1.Delegation {
	return &v1alpha1.Delegation{
		ObjectMeta: metav1.ObjectMeta{Namespace: "books", Name: "other", UID: "uid-0"},
		Spec:       v1alpha1.DelegationSpec{Continues: &v1alpha1.QuestionReference{Name: "root"}},
		Status:     v1alpha1.DelegationStatus{Phase: phase, TaskID: task},
	}
}

func names(parts ...string) func(*testing.T, Step, *v1alpha1.DelegationStatus) {
	return func(t *testing.T, _ Step, s *v1alpha1.DelegationStatus) {
		ready := meta.FindStatusCondition(s.Conditions, v1alpha1.ConditionReady)
		for _, part := range parts {
			if ready == nil || !strings.Contains(ready.Message, part) {
				t.Errorf("the Ready condition doesn't contain %q: %+v", part, ready)
			}
		}
	}
}

func namesNot(part string) func(*testing.T, Step, *v1alpha1.DelegationStatus) {
	return func(t *testing.T, _ Step, s *v1alpha1.DelegationStatus) {
		if ready := meta.FindStatusCondition(s.Conditions, v1alpha1.ConditionReady); ready == nil || strings.Contains(ready.Message, part) {
			t.Errorf("the Ready condition contains %q: %+v", part, ready)
		}
	}
}

func continuationRows() []row {
	const input = v1alpha1.TaskStateInputRequired
	missing := replyTo(input)
	missing.Related.Root = nil
	other := replyTo(input)
	other.Delegation.Spec.ContextID = "c-other"
	ahead := replyTo(input).besideReply(otherReply(v1alpha1.PhasePending, ""))
	mine := replyTo(input).claimed().besideReply(otherReply(v1alpha1.PhasePending, ""))
	circle := replyTo(input)
	circle.Related.Root, circle.Related.IsCircle = nil, true
	foreign := replyTo(input)
	foreign.Related.Root.Spec.AgentRef.Name = "elsewhere"
	eager := replyTo(v1alpha1.TaskStateWorking)
	eager.Agent.TakesWhileWorking = true
	asksAgain := replyTo(input).claimedBy(otherReply(v1alpha1.PhaseWorking, "t-5a"), 1)
	asksAgain.Related.Root.Status.Interruptions = 2
	unknown := replyTo(input).claimedBy(otherReply(v1alpha1.PhaseUnknown, ""), 1)
	unknown.Related.Root.Status.Interruptions = 2
	gone := replyTo(input).claimedBy(otherReply(v1alpha1.PhaseSending, ""), 1)
	gone.Related.Replier = nil
	abandoned := otherReply(v1alpha1.PhaseUnknown, "")
	abandoned.Status.Resolution = &v1alpha1.ResolutionStatus{Action: v1alpha1.ResolutionAbandon}
	envelope := func(t *testing.T, a Step, _ *v1alpha1.DelegationStatus) {
		if s, ok := a.(Call); ok && (s.Envelope.TaskID != "t-5a" || s.Envelope.ContextID != "c-recon-09" || s.Attempt.Task != "t-5a" || s.Attempt.Before == nil) {
			t.Errorf("the reply is sent as %+v in attempt %+v", s.Envelope, s.Attempt)
		}
	}
	coarse := replyTo(input).claimed()
	coarse.Related.Root.Status.StateTimestamp = &metav1.MicroTime{Time: start.Truncate(time.Second)}
	noProof := func(t *testing.T, a Step, _ *v1alpha1.DelegationStatus) {
		if s, ok := a.(Call); ok && s.Attempt.Before != nil {
			t.Error("the journal has the question's timestamp, which a later question of the same second has too")
		}
	}
	pending := func(name string, w *world, reason string) row {
		return row{name: name, world: w, want: Wait{}, writes: 1, phase: v1alpha1.PhasePending, reason: reason}
	}
	return []row{
		{name: "a reply claims its question before it is sent", world: replyTo(input), want: Claim{}},
		{name: "a reply that has the claim is sent with the task's id and contextId", world: replyTo(input).claimed(), want: Call{Operation: SendMessage},
			check: envelope},
		{name: "a question's timestamp in whole seconds isn't journaled as proof", world: coarse, want: Call{Operation: SendMessage}, check: noProof},
		{name: "a reply claims a request for credentials before it is sent", world: replyTo(v1alpha1.TaskStateAuthRequired), want: Claim{}},
		pending("a reply waits while the Delegation that it continues doesn't exist", missing, "TargetNotFound"),
		pending("a reply waits until the task asks", replyTo(v1alpha1.TaskStateWorking), "TargetNotAsking"),
		{name: "a reply to a working task is sent immediately if the agent accepts that", world: eager, want: Call{Operation: SendMessage}},
		pending("a reply waits for an older reply to the same task", ahead, "OlderAnswerFirst"),
		pending("a reply waits while another reply has the claim", replyTo(input).claimedBy(otherReply(v1alpha1.PhaseSending, ""), 1), "AnsweredByAnother"),
		pending("a reply waits while the reply with the claim is Unknown, even if the agent asks again", unknown, "AnsweredByAnother"),
		{name: "a reply takes over the claim of a deleted reply", world: gone, want: Claim{}},
		{name: "a reply takes over the claim of a rejected reply", world: replyTo(input).claimedBy(otherReply(v1alpha1.PhaseRejected, ""), 1), want: Claim{}},
		{name: "a reply takes over the claim of an abandoned reply", world: replyTo(input).claimedBy(abandoned, 1), want: Claim{}},
		{name: "a reply is rejected once the agent accepted another one to its question",
			world: replyTo(input).claimedBy(otherReply(v1alpha1.PhaseCompleted, ""), 1), want: Wait{}, writes: 1, phase: v1alpha1.PhaseRejected,
			reason: "QuestionClosed", check: names("kubectl delete delegation -n books other")},
		{name: "a reply takes over the claim of an earlier question", world: asksAgain, want: Claim{}},
		{name: "a reply to a finished task is rejected and not sent", world: replyTo(v1alpha1.TaskStateCompleted), want: Wait{}, writes: 1,
			phase: v1alpha1.PhaseRejected, reason: v1alpha1.ReasonTaskTerminal, check: names("refines", "kubectl delete delegation -n books reconcile")},
		{name: "a reply that has the claim is sent even if another reply is older", world: mine, want: Call{Operation: SendMessage}},
		{name: "a Delegation that continues itself is rejected", world: circle, want: Wait{}, writes: 1, phase: v1alpha1.PhaseRejected, reason: "TargetIsItself",
			check: names("spec.continues")},
		{name: "a reply to a task at another RemoteAgent is rejected", world: foreign, want: Wait{}, writes: 1, phase: v1alpha1.PhaseRejected,
			reason: "AgentMismatch", check: names("spec.agentRef", "agentRef: {name: elsewhere}")},
		{name: "a reply with another contextId than its task is rejected", world: other, want: Wait{}, writes: 1, phase: v1alpha1.PhaseRejected,
			reason: "ContextMismatch"},
	}
}

func replyRows() []row {
	const input = v1alpha1.TaskStateInputRequired
	sent := func() *world {
		w := replyTo(input).claimed().journalled(1)
		a, _ := ReadJournal(w.Delegation)
		before := start.Truncate(time.Microsecond)
		a.Task, a.Before = "t-5a", &before
		if err := WriteJournal(w.Delegation, *a); err != nil {
			panic(err)
		}
		return w
	}
	lost := func() *world {
		w := sent().result(SendMessage, Ambiguous)
		w.write()
		w.Calls = nil
		return w
	}
	forgotten := sent().deduplicating().result(SendMessage, Unresolved)
	forgotten.write()
	taken := lost().task(GetTask, "t-5a", v1alpha1.TaskStateWorking, start.Add(time.Second))
	taken.Result.Task.History = []string{"m-71", "uid-1"}
	refused := func(state v1alpha1.TaskState) *world {
		w := sent().result(SendMessage, Refused)
		w.Result.Task = &Task{ID: "t-5a", State: state}
		return w
	}
	late := timeout + settle
	asksStill := func(w *world, history ...string) *world {
		w.at(late).task(GetTask, "t-5a", input, start)
		w.Result.Task.History = history
		return w
	}
	moved := asksStill(lost(), "m-70")
	moved.Agent.Endpoint = "endpoint-2"
	elsewhere := sent().result(SendMessage, Ambiguous)
	elsewhere.Result.Reason = v1alpha1.ReasonForeignTask
	elsewhere.write()
	cited := asksStill(lost(), "m-70")
	cited.Result.Task.Cited = []string{"uid-1"}
	return []row{
		{name: "a reply whose response was lost is recovered by a poll of its task", world: lost(), want: Call{}, phase: v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering},
		{name: "a reply that the task's history shows was accepted", world: taken, want: Wait{}, writes: 1, phase: v1alpha1.PhaseWorking, reason: "Working",
			check: recovered(v1alpha1.RecoveredByLookup)},
		{name: "a reply is sent again if the task still asks the same question and its history lacks the reply", world: asksStill(lost(), "m-70"),
			want: Call{Operation: SendMessage}, writes: 1, phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonRecovering, check: sends(2)},
		{name: "a reply is Unknown if the task still asks and shows no history", world: asksStill(lost()), want: Wait{}, writes: 1, phase: v1alpha1.PhaseUnknown,
			reason: v1alpha1.ReasonOutcomeUnknown},
		{name: "a reply is Unknown if the task still asks and its history cites the reply from another task", world: cited, want: Wait{}, writes: 1,
			phase: v1alpha1.PhaseUnknown, reason: v1alpha1.ReasonOutcomeUnknown},
		{name: "a reply is Unknown if the task still asks and the response was another task", world: asksStill(elsewhere, "m-70"), want: Wait{}, writes: 1,
			phase: v1alpha1.PhaseUnknown, reason: v1alpha1.ReasonOutcomeUnknown},
		{name: "a reply is Unknown if the task still asks and the endpoint has changed", world: moved, want: Wait{}, writes: 1, phase: v1alpha1.PhaseUnknown,
			reason: v1alpha1.ReasonOutcomeUnknown},
		{name: "a reply that a deduplicating agent lost track of is Undelivered if the task's history lacks it", world: asksStill(forgotten, "m-70"), want: Wait{},
			writes: 1, phase: v1alpha1.PhaseUndelivered, reason: v1alpha1.ReasonCopyUnresolved, check: names("without messageId")},
		{name: "a reply is recovered further if the task still asks before the settle time", world: lost().at(time.Second).task(GetTask, "t-5a", input, start),
			want: Wait{}, phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonRecovering},
		{name: "a reply is Unknown if the task works again and shows no history",
			world: lost().at(late).task(GetTask, "t-5a", v1alpha1.TaskStateWorking, start.Add(time.Minute)), want: Wait{}, writes: 1, phase: v1alpha1.PhaseUnknown,
			reason: v1alpha1.ReasonOutcomeUnknown},
		{name: "a reply that a finished task refuses is rejected", world: refused(v1alpha1.TaskStateCompleted), want: Wait{}, writes: 1,
			phase: v1alpha1.PhaseRejected, reason: v1alpha1.ReasonTaskTerminal, check: names("refines")},
		{name: "a reply that a working task refuses waits for the next attempt", world: refused(v1alpha1.TaskStateWorking), want: Wait{}, writes: 1,
			phase: v1alpha1.PhasePending, reason: v1alpha1.ReasonTaskBusy},
	}
}

func refinementRows() []row {
	refining := func(states ...v1alpha1.TaskState) *world {
		w := minted()
		w.Delegation.Spec.ContextID = ""
		for _, state := range states {
			w.Delegation.Spec.Refines = append(w.Delegation.Spec.Refines, v1alpha1.DelegationReference{Name: "root"})
			w.Related.Refined = append(w.Related.Refined, root(state))
		}
		return w
	}
	missing := refining(v1alpha1.TaskStateCompleted)
	foreign := refining(v1alpha1.TaskStateCompleted, v1alpha1.TaskStateCompleted)
	foreign.Related.Refined[1].Spec.AgentRef.Name = "elsewhere"
	lost := refining(v1alpha1.TaskStateWorking)
	lost.Related.Refined[0].Status.Phase = v1alpha1.PhaseFailed
	missing.Related.Refined[0] = nil
	envelope := func(t *testing.T, a Step, _ *v1alpha1.DelegationStatus) {
		if s, ok := a.(Call); ok && (s.Envelope.TaskID != "" || s.Envelope.ContextID != "c-recon-09" || !slices.Equal(s.Attempt.References, []string{"t-5a", "t-5a"})) {
			t.Errorf("the refinement is sent as %+v in attempt %+v", s.Envelope, s.Attempt)
		}
	}
	return []row{
		{name: "a refinement is sent with references to the finished tasks", world: refining(v1alpha1.TaskStateCompleted, v1alpha1.TaskStateFailed),
			want: Call{Operation: SendMessage}, check: envelope},
		{name: "a refinement waits until all its tasks have finished", world: refining(v1alpha1.TaskStateCompleted, v1alpha1.TaskStateWorking), want: Wait{},
			writes: 1, phase: v1alpha1.PhasePending, reason: "TargetNotFinished"},
		{name: "a refinement of a task that the agent lost is rejected", world: lost, want: Wait{}, writes: 1, phase: v1alpha1.PhaseRejected, reason: "NoTask"},
		{name: "a refinement of a task at another RemoteAgent is rejected", world: foreign, want: Wait{}, writes: 1, phase: v1alpha1.PhaseRejected,
			reason: "AgentMismatch"},
		{name: "a refinement waits while a Delegation that it refines doesn't exist", world: missing, want: Wait{}, writes: 1, phase: v1alpha1.PhasePending,
			reason: "TargetNotFound"},
	}
}

// rival is a Delegation whose messageId another one has too. The other one was created so much later.
func rival(after time.Duration, change func(*v1alpha1.Delegation)) *world {
	w := newWorld().result(ListTasks, Absent)
	w.Delegation.CreationTimestamp = metav1.Time{Time: start}
	other := w.Delegation.DeepCopy()
	other.UID, other.Name, other.CreationTimestamp = "uid-0", "other", metav1.Time{Time: start.Add(after)}
	if change != nil {
		change(other)
	}
	w.Related.SameMessage = []*v1alpha1.Delegation{other}
	return w
}

func sent(d *v1alpha1.Delegation) { d.Status.Attempts = 1 }

func rivalRows() []row {
	never := func(d *v1alpha1.Delegation) {
		d.Status.Phase = v1alpha1.PhaseUndelivered
		d.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionDelivered, Status: metav1.ConditionFalse}}
	}
	tie := rival(0, func(d *v1alpha1.Delegation) { d.UID = "uid-2" })
	context := newWorld().result(ListTasks, Absent)
	other := context.Delegation.DeepCopy()
	other.UID, other.Namespace, other.CreationTimestamp = "uid-0", "elsewhere", metav1.Time{Time: start.Add(-time.Hour)}
	context.Delegation.CreationTimestamp = metav1.Time{Time: start}
	context.Related.SameContext = []*v1alpha1.Delegation{other}
	inUse := func(name string, w *world, reason string) row {
		return row{name: name, world: w, want: Wait{}, writes: 1, phase: v1alpha1.PhaseRejected, reason: reason}
	}
	return []row{
		inUse("a messageId that an older Delegation has is rejected", rival(-time.Hour, nil), "MessageIdInUse"),
		inUse("a messageId that a younger Delegation has sent is rejected", rival(time.Hour, sent), "MessageIdInUse"),
		{name: "the older of two Delegations with one messageId is sent", world: rival(time.Hour, nil), want: Call{Operation: SendMessage}},
		{name: "a messageId is sent if the older Delegation that has it ended as Undelivered", world: rival(-time.Hour, never), want: Call{Operation: SendMessage}},
		{name: "a Delegation waits if another one of the same second has its messageId", world: tie, want: Wait{}},
		inUse("a contextId that another namespace uses is rejected", context, "ContextIdInUse"),
	}
}
