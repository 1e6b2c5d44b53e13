// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
)

// TestFoundBySimulation has the defects that the simulation found. Each row broke a promise once.
func TestFoundBySimulation(t *testing.T) {
	for _, rows := range [][]row{foundOutcomes(), foundDeadlines(), foundReplies(), foundTasks(), foundJournals(), foundStale(), foundResponses(), foundRetries(), foundRestores()} {
		for _, r := range rows {
			t.Run(r.name, r.run)
		}
	}
}

func edited(w *world, change func(*v1alpha1.Delegation)) *world {
	change(w.Delegation)
	return w
}

// expiring has its deliveryDeadline a time after start.
func expiring(w *world, after time.Duration) *world {
	return edited(w, func(d *v1alpha1.Delegation) {
		d.CreationTimestamp, d.Spec.DeliveryDeadline.Duration = metav1.Time{Time: start}, after
	})
}

func (w *world) code(code wire.Code) *world {
	w.Result.Code = code
	return w
}

func foundOutcomes() []row {
	lost := newWorld().journalledBy("other", 1).result(SendMessage, wire.NotSent)
	deleted := newWorld().journalledBy("other", 1).result(SendMessage, wire.NotSent).deleted(0)
	// Another replica recorded the attempt as open before the response came.
	noted := newWorld().recorded(1, wire.Ambiguous).result(SendMessage, wire.Refused)
	held := newWorld().journalledBy("other", 1)
	held.Delegation.Status = v1alpha1.DelegationStatus{Phase: v1alpha1.PhasePending, Conditions: []metav1.Condition{{Type: v1alpha1.ConditionDelivered, Status: metav1.ConditionFalse, Reason: "AgentNotFound"}}}
	held.Agent.Problem = &Problem{Reason: v1alpha1.ReasonAgentNotFound, Message: "create it"}
	changed := newWorld().deduplicating().lookup(v1alpha1.LookupNone).recorded(1, wire.NotSent).journalledBy("other", 2).at(time.Minute).at(timeout + settle).notFound()
	changed.Body.Digest = "sha256:other"
	refused := newWorld().deduplicating().recorded(1, wire.Ambiguous).journalled(2).result(SendMessage, wire.Refused).code(wire.CodeDigestMismatch).attempt(2)
	refused.write()
	named := func(t *testing.T, a Step, _ *v1alpha1.DelegationStatus) {
		if r, ok := a.(Release); ok && r.Event == nil {
			t.Error("no Event names what may still run at the agent")
		}
	}
	return []row{
		{name: "a failed journal write proves nothing about the attempt of another process", world: lost, want: Call{Operation: ListTasks}, writes: 1, phase: v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering, check: delivered(metav1.ConditionUnknown)},
		{name: "a failed journal write doesn't release a deleted Delegation with an attempt of another process", world: deleted, want: Call{Operation: ListTasks}, writes: 1,
			phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonRecovering},
		{name: "an outcome is written even if another replica wrote that the attempt is open", world: noted, want: Wait{}, writes: 1, phase: v1alpha1.PhaseRejected,
			reason: v1alpha1.ReasonRejected, message: "the agent refused the message"},
		{name: "an open attempt isn't shown as undelivered if its RemoteAgent doesn't exist", world: held, want: Wait{}, writes: 1, phase: v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonWaitingForObjects, message: "create it", check: delivered(metav1.ConditionUnknown)},
		{name: "an open attempt isn't shown as undelivered if its source changed", world: changed, want: Wait{}, writes: 1, phase: v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonInputChanged, check: delivered(metav1.ConditionUnknown)},
		{name: "a deleted Delegation whose copy was refused is released with an Event if an earlier attempt is open", world: refused.deleted(0), want: Release{},
			phase: v1alpha1.PhaseRejected, reason: v1alpha1.ReasonMessageIDInUse, message: "another content", check: named},
		{name: "a lookup that fails in another way isn't written again", world: unreachable().result(ListTasks, wire.Ambiguous).code("HTTP502"), want: Wait{},
			phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonAgentUnreachable},
		{name: "a lookup that works doesn't overwrite the failed lookup of another replica", world: unreachable().result(ListTasks, wire.Absent), want: Wait{},
			phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonAgentUnreachable},
	}
}

// unreachable has a failed lookup in its status.
func unreachable() *world {
	w := newWorld().recorded(1, wire.Ambiguous).result(ListTasks, wire.NotSent)
	w.write()
	return w
}

func foundDeadlines() []row {
	resent := expiring(unknownFor(time.Second), time.Minute).notFound().notFound()
	resent.Delegation.Spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionResend}
	source := expiring(newWorld().deduplicating().lookup(v1alpha1.LookupNone).recorded(1, wire.Ambiguous), time.Hour).at(time.Minute)
	source.Body.Digest = "sha256:other"
	queued := edited(expiring(withGeneratedID(), time.Hour), func(d *v1alpha1.Delegation) { d.Spec.NotAfter = &metav1.Time{Time: start.Add(time.Minute)} })
	forgotten := expiring(newWorld().deduplicating().recorded(1, wire.Ambiguous), time.Hour).at(3 * time.Second)
	forgotten.Agent.Retention = 10 * time.Minute
	progress := newWorld().deduplicating().recorded(1, wire.InProgress).at(time.Hour)
	progress.Agent.Retention = 10 * time.Minute
	begins := func(by time.Duration) func(*testing.T, Step, *v1alpha1.DelegationStatus) {
		return func(t *testing.T, a Step, _ *v1alpha1.DelegationStatus) {
			if s, ok := a.(Call); ok && !s.Until.Equal(start.Add(by)) {
				t.Errorf("the call may begin until start+%s, want start+%s", s.Until.Sub(start), by)
			}
		}
	}
	return []row{
		{name: "a person's Resend is sent even after the deliveryDeadline", world: resent, want: Call{Operation: SendMessage}, writes: 1,
			phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonRecovering, message: "sent once more", check: sends(2)},
		{name: "an identical message isn't sent again after the deliveryDeadline",
			world: expiring(newWorld().deduplicating().recorded(1, wire.Ambiguous), 5*time.Second).at(10 * time.Second), want: Wait{}, phase: v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering, check: waits(timeout)},
		{name: "a lookup past the deliveryDeadline waits for its interval",
			world: expiring(newWorld().recorded(1, wire.Ambiguous), 5*time.Second).at(6*time.Second).result(ListTasks, wire.Absent), want: Wait{}, phase: v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering, check: waits(9 * time.Second)},
		{name: "a message whose source changed waits until the deliveryDeadline", world: source, want: Wait{}, writes: 1, phase: v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonInputChanged, check: waits(time.Hour)},
		{name: "a first attempt that waits for a slot has to begin before notAfter", world: queued, want: Call{Operation: SendMessage}, check: begins(time.Minute)},
		{name: "an identical message that waits for a slot has to begin within the agent's retention", world: forgotten, want: Call{Operation: SendMessage},
			phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonRecovering, check: begins(10*time.Minute - timeout)},
		{name: "InProgress isn't sent again after the agent's retention", world: progress, want: Call{Operation: ListTasks}, writes: 1, phase: v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering},
	}
}

func foundReplies() []row {
	const input = v1alpha1.TaskStateInputRequired
	refused := func(state v1alpha1.TaskState, n int32) *world {
		w := replyTo(input).claimed().recorded(1, wire.NotSent).journalled(n).result(SendMessage, wire.Refused).attempt(n)
		w.Delegation.Status.Attempts = n - 1
		w.Result.Task = &wire.Task{ID: "t-5a", State: state}
		return w.notFound()
	}
	open := replyTo(input).claimed().deduplicating().recorded(1, wire.Ambiguous).journalled(2).result(SendMessage, wire.Refused).attempt(2)
	open.Result.Task = &wire.Task{ID: "t-5a", State: v1alpha1.TaskStateWorking}
	open.Agent.Retention = time.Hour
	under := replyTo(input).claimed().journalledBy("other", 1).deleted(0)
	orphan := edited(replyTo(input).claimed().journalledBy("other", 1).deleted(0), func(d *v1alpha1.Delegation) { d.Spec.DeletionPolicy = v1alpha1.DeletionOrphan })
	again := replyTo(input).claimed().lookup(v1alpha1.LookupNone).recorded(1, wire.Ambiguous)
	again.Delegation.Status.Delivery.Resolution = &v1alpha1.ResolutionStatus{Action: v1alpha1.ResolutionResend, Attempt: 1}
	again.askedAgain().result(GetTask, wire.Accepted)
	lost := replyTo(input).claimed().lookup(v1alpha1.LookupNone).recorded(1, wire.Ambiguous).at(time.Hour).result(GetTask, wire.Absent)
	lost.Delegation.Spec.Continues.Digest, lost.Result.Since = lost.Related.Job.Status.OpenQuestion().Digest, lost.Now.Add(-taskLostAfter)
	lost.Delegation.Status.Delivery.Resolution = again.Delegation.Status.Delivery.Resolution
	return []row{
		{name: "a reply that a working task refuses isn't shown as unsent if an earlier attempt is open", world: open, want: Wait{}, writes: 2,
			phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonRecovering, check: delivered(metav1.ConditionUnknown)},
		{name: "a reply that an asking task refuses 15 times waits for the next attempt", world: refused(input, 15), want: Wait{}, writes: 1,
			phase: v1alpha1.PhasePending, reason: v1alpha1.ReasonAgentBusy, message: "accepts no message now"},
		{name: "a reply that an asking task refuses 16 times is rejected", world: refused(input, 16), want: Wait{}, writes: 1, phase: v1alpha1.PhaseRejected,
			reason: v1alpha1.ReasonRejected, message: "the agent refused the message"},
		{name: "a deleted reply with an open attempt is recovered before it is released", world: under, want: Call{Operation: GetTask}, writes: 1, phase: v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering},
		{name: "a deleted reply with an open attempt is recovered even with policy Orphan", world: orphan, want: Call{Operation: GetTask}, writes: 1, phase: v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering},
		{name: "a person's Resend of a reply ends as Unknown if the agent denies the task for a minute", world: lost, want: Wait{},
			writes: 1, phase: v1alpha1.PhaseUnknown, reason: v1alpha1.ReasonOutcomeUnknown},
		{name: "a reply is not sent again to a later question", world: again, want: Wait{}, phase: v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering},
	}
}

func foundTasks() []row {
	cancel := func(w *world) *world { return edited(w, func(d *v1alpha1.Delegation) { d.Spec.Cancel = true }) }
	other := cancel(newWorld().bound(v1alpha1.TaskStateWorking)).result(CancelTask, wire.Accepted)
	other.about("t-5b")
	gone := newWorld().bound(v1alpha1.TaskStateWorking).deleted(0).result(CancelTask, wire.Accepted)
	gone.about("t-5b")
	lost := cancel(newWorld().bound(v1alpha1.TaskStateWorking)).result(CancelTask, wire.Refused)
	lost.write()
	lost.at(time.Hour).result(GetTask, wire.Absent)
	lost.Result.Since = lost.Now.Add(-time.Minute)
	back := newWorld().bound(v1alpha1.TaskStateWorking).at(time.Hour)
	back.Agent.Problem = &Problem{Reason: v1alpha1.ReasonAgentNotFound, Message: "create it"}
	back.write()
	back.Agent.Problem = nil
	back.result(GetTask, wire.Accepted)
	failing := newWorld().bound(v1alpha1.TaskStateWorking).at(time.Hour).result(GetTask, wire.NotSent)
	failing.Result.Since = failing.Now.Add(-time.Minute)
	failing.write()
	failing.Result.Code = "HTTP502"
	return []row{
		{name: "a canceled duplicate doesn't count as a request to cancel the first task", world: other, want: Call{Operation: CancelTask}, phase: v1alpha1.PhaseWorking,
			reason: "Working"},
		{name: "a canceled duplicate doesn't release a deleted Delegation with a working task", world: gone, want: Call{Operation: CancelTask}, phase: v1alpha1.PhaseWorking,
			reason: "Working"},
		{name: "a task that can't be canceled fails as TaskNotFound if the agent denies it for a minute", world: lost, want: Wait{}, writes: 1,
			phase: v1alpha1.PhaseFailed, reason: v1alpha1.ReasonTaskNotFound},
		{name: "a working Delegation no longer shows AgentNotFound when its RemoteAgent exists again", world: back, want: Wait{}, writes: 1,
			phase: v1alpha1.PhaseWorking, reason: "Working"},
		{name: "a poll that fails in another way isn't written again", world: failing, want: Wait{}, phase: v1alpha1.PhaseWorking,
			reason: v1alpha1.ReasonAgentUnreachable},
	}
}

func foundJournals() []row {
	dropped := func(w *world) *world {
		delete(w.Delegation.Annotations, v1alpha1.AttemptAnnotation)
		return w
	}
	old := newWorld().deduplicating().recorded(1, wire.Ambiguous)
	old.Delegation.Status.Delivery.FirstAttemptTime = &metav1.Time{Time: start.Add(-time.Hour)}
	old.Agent.Retention = 30 * time.Minute
	moved := newWorld().lookup(v1alpha1.LookupAuthoritative).recorded(1, wire.Ambiguous)
	editAttempt(moved.Delegation, func(a *Attempt) { a.Number, a.Elsewhere = 2, true })
	again := newWorld().lookup(v1alpha1.LookupNone).recorded(1, wire.Ambiguous).at(timeout)
	again.Delegation.Spec.OnUnknown = v1alpha1.UnknownResend
	again.Agent.Endpoint = "endpoint-2"
	elsewhere := func(t *testing.T, a Step, _ *v1alpha1.DelegationStatus) {
		if s, ok := a.(Call); ok && !s.Attempt.Elsewhere {
			t.Error("the journal doesn't show that the first copy went to another endpoint")
		}
	}
	anywhere := func(t *testing.T, a Step, _ *v1alpha1.DelegationStatus) {
		if ask, ok := a.(Call); !ok || ask.Query.ContextID != "" {
			t.Errorf("the next call is %+v, want ListTasks in all contexts", a)
		}
	}
	named := newWorld().lookup(v1alpha1.LookupBestEffort).journalledBy("other", 1)
	named.Agent.NamesContexts = true
	late := newWorld().lookup(v1alpha1.LookupBestEffort).journalledBy("other", 1)
	editAttempt(late.Delegation, func(a *Attempt) { a.Context = ptr.To("") })
	replaced := newWorld().at(time.Hour)
	replaced.Delegation.Spec.Attempted = true
	return []row{
		{name: "a lookup searches all contexts if the agent names them", world: named, want: Call{Operation: ListTasks}, writes: 1, phase: v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering, check: anywhere},
		{name: "a lookup searches all contexts if the contextId was set after the attempt", world: late, want: Call{Operation: ListTasks}, writes: 1, phase: v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering, check: anywhere},
		{name: "a message with spec.attempted and without a journal is looked up", world: replaced, want: Call{Operation: ListTasks}, writes: 1, phase: v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering},
		{name: "a message whose journal was removed after NotSent is looked up, since there may have been another attempt",
			world: dropped(newWorld().recorded(1, wire.NotSent)).at(time.Hour).restarted(), want: Call{Operation: ListTasks}, writes: 1, phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonRecovering,
			check: delivered(metav1.ConditionUnknown)},
		{name: "the agent's retention counts from the first attempt if the journal was removed", world: dropped(old).at(time.Minute), want: Call{Operation: ListTasks}, writes: 1,
			phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonRecovering},
		{name: "a copy to another endpoint than the open attempt's is marked in the journal", world: again, want: Call{Operation: SendMessage},
			phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonRecovering, check: elsewhere},
		{name: "an Authoritative lookup proves nothing if an earlier copy went to another endpoint", world: moved.at(timeout+settle).result(ListTasks, wire.Absent),
			want: Wait{}, writes: 1, phase: v1alpha1.PhaseUnknown, reason: v1alpha1.ReasonOutcomeUnknown},
	}
}

// foundStale are decisions on an object that doesn't show this process's own writes. In docs/model that is STALE_OWN.
func foundStale() []row {
	replaced := newWorld().lookup(v1alpha1.LookupNone).journalled(1).result(SendMessage, wire.NotSent).code(wire.CodeJournalWriteFailed)
	replaced.Result.Attempt.Started = start.Add(time.Second)
	own := withGeneratedID().journalled(1).result(SendMessage, wire.NotSent).code(wire.CodeJournalWriteFailed).notFound()
	foreign := newWorld().deduplicating().journalledBy("other", 1)
	return []row{
		{name: "a failed journal write proves nothing about another attempt with the same number", world: replaced, want: Wait{}, writes: 1,
			phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonRecovering, check: delivered(metav1.ConditionUnknown)},
		{name: "an attempt counts as not sent if its journal write returned an error, even if the journal has it", world: own, want: Wait{}, writes: 1,
			phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonWriteRefused, check: delivered(metav1.ConditionFalse)},
		{name: "an attempt of another process gets time before a copy is sent", world: foreign, want: Wait{}, writes: 1, phase: v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering},
	}
}

// foundResponses are about a reply that one process sends while another one polls the task.
func foundResponses() []row {
	polled := func(w *world) *world {
		w.task(GetTask, "t-5a", v1alpha1.TaskStateCompleted, start).Result.Task.History = []string{MessageID(w.Delegation)}
		return w
	}
	reply := func() *world { return replyTo(v1alpha1.TaskStateInputRequired).claimed() }
	withResult := polled(reply().journalledBy("other", 1))
	withResult.Result.Task.Artifacts = []wire.Artifact{{ID: "report"}}
	return []row{
		{name: "a poll without a result doesn't finish the job while another process waits for the response to the reply",
			world: polled(reply().journalledBy("other", 1)), want: Wait{}, writes: 1, phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonRecovering},
		{name: "a poll without a result finishes the job after the deadline of the reply's attempt",
			world: polled(reply().journalledBy("other", 1).at(timeout)), want: UpdateJob{}},
		{name: "a poll with a result finishes the job during the attempt of another process", world: withResult, want: UpdateJob{}},
		{name: "a reply that is found without an attempt writes its own status before that of the job", world: polled(reply()), want: UpdateJob{},
			writes: 1},
	}
}

func foundRetries() []row {
	// requested is Undelivered again after request 1, and has lost its journal.
	requested := func(number int32, generation int64) *world {
		return edited(newWorld(), func(d *v1alpha1.Delegation) {
			d.Generation, d.Spec.RetryRequest = generation, &v1alpha1.RetryRequest{Number: number, MessageID: "m-71"}
			d.Status = v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseUndelivered, Delivery: v1alpha1.DeliveryStatus{MessageID: "m-71", Retry: 1}, ObservedGeneration: 2}
		})
	}
	// decided has a person's Resend, and the first attempt of its retry is Unknown.
	decided := func(attempt int32) *world {
		w := newWorld().lookup(v1alpha1.LookupNone).at(timeout)
		mustWriteJournal(w.Delegation, Journal{Retry: Retry{Number: 1, EarlierTasks: 1, EarlierAttempts: 1, Started: start}})
		w.journalledBy("other", 2).advance()
		w.Delegation.Spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionResend, Attempt: attempt}
		return w
	}
	return []row{
		{name: "a request isn't carried out again if the journal was removed", world: requested(1, 2), want: Wait{}, phase: v1alpha1.PhaseUndelivered},
		{name: "a new request is carried out if the journal was removed", world: requested(2, 3), want: BeginRetry{}, phase: v1alpha1.PhaseUndelivered},
		{name: "a resolution without an attempt doesn't apply to the message of a retry", world: decided(0), want: Wait{}, writes: 1,
			phase: v1alpha1.PhaseUnknown, reason: v1alpha1.ReasonOutcomeUnknown, message: "Decide again"},
		{name: "a resolution that names the attempt applies to the message of a retry", world: decided(2), want: Call{Operation: SendMessage}, writes: 1,
			phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonRecovering, message: "sent once more"},
	}
}

func TestQuestionsFoundBySimulation(t *testing.T) {
	const input = v1alpha1.TaskStateInputRequired
	poll := func(w *world, state v1alpha1.TaskState, id, text string) {
		task := w.task(GetTask, "t-5a", state, time.Time{}).Result.Task
		task.MessageID, task.Message, task.MessageParts = id, text, []wire.ArtifactPart{{Content: []byte(text)}}
		w.advance()
	}
	claim := func(w *world) *v1alpha1.Reply {
		w.Related.Replier = otherReply(v1alpha1.PhaseSending)
		q := w.Delegation.Status.LatestQuestion()
		q.Reply = &v1alpha1.Reply{Name: w.Related.Replier.Name, UID: w.Related.Replier.UID}
		return q.Reply
	}
	repeat := func(w *world) {
		claim(w).Time = stampTime(start)
		poll(w.at(time.Minute), input, "q1", "pay?")
	}
	for name, c := range map[string]struct {
		play func(*world)
		want int32
	}{
		"a repeated question with a claim and no attempt is dropped when the task moves on": {func(w *world) {
			repeat(w)
			claim(w)
			poll(w, v1alpha1.TaskStateWorking, "", "")
		}, 1},
		"a question with another message id replaces a repeated question": {func(w *world) {
			repeat(w)
			poll(w, input, "q2", "pay?")
		}, 2},
		"other words are the next question if a reply may have arrived, even without timestamps": {func(w *world) {
			claim(w)
			mustWriteJournal(w.Related.Replier, Journal{Attempt: &Attempt{Number: 1, Body: digest, Deadline: start, Task: "t-5a"}})
			poll(w.at(time.Minute), input, "q1", "ship?")
		}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld().bound(v1alpha1.TaskStateWorking)
			w.Delegation.Status.StateTime = nil
			poll(w, input, "q1", "pay?")
			c.play(w)
			if q := w.Delegation.Status.LatestQuestion(); q.Number != c.want || q.Repeated {
				t.Errorf("the latest question is %+v, want number %d and not repeated", q, c.want)
			}
		})
	}
}

func TestDropSnapshotsKeepsOnlyTheResponseToTheMessage(t *testing.T) {
	sent, polled := CallKey{Operation: SendMessage}, CallKey{GetTask, "t-5a"}
	calls := Calls{}
	for _, key := range []CallKey{sent, polled} {
		calls.Add(key, &Result{Exchange: wire.Exchange{Outcome: wire.Accepted, Task: &wire.Task{ID: "t-5a"}}}, start)
	}
	calls.DropSnapshots()
	if calls[sent].Task == nil || calls[polled].Task != nil {
		t.Errorf("the response has task %v and the poll has task %v, want only the first", calls[sent].Task, calls[polled].Task)
	}
}

func foundRestores() []row {
	restored := func(edit func(*Journal)) *world {
		w := newWorld().journalledBy("other", 1).at(time.Hour)
		journal, _ := ReadJournal(w.Delegation)
		edit(&journal)
		mustWriteJournal(w.Delegation, journal)
		return w
	}
	isOpenInFirstWrite := func(w *world) func(*testing.T, Step, *v1alpha1.DelegationStatus) {
		return func(t *testing.T, step Step, _ *v1alpha1.DelegationStatus) {
			first := Next(w.State).(Update).Status
			delivered(metav1.ConditionUnknown)(t, step, &first)
		}
	}
	retried := restored(func(j *Journal) { j.Retry = Retry{Number: 1, Started: start} })
	adopted := restored(func(j *Journal) {
		j.Resolution = &v1alpha1.ResolutionStatus{Action: v1alpha1.ResolutionAdopt, TaskID: "t-5a", Attempt: 1, Time: *stampTime(start)}
	})
	found := func() *world {
		w := restored(func(j *Journal) { *j = Journal{FoundAt: "endpoint-1"} })
		w.Delegation.CreationTimestamp, w.Delegation.Spec.OnUnknown = metav1.Time{Time: start}, v1alpha1.UnknownResend
		w.Agent.NamesContexts = true
		return w
	}
	searchesAllTasks := func(t *testing.T, step Step, _ *v1alpha1.DelegationStatus) {
		if call, _ := step.(Call); !call.Query.After.IsZero() {
			t.Errorf("the lookup leaves out tasks before %s", call.Query.After)
		}
	}
	needsHistory := func(t *testing.T, step Step, _ *v1alpha1.DelegationStatus) {
		if call, _ := step.(Call); !call.NeedsHistory {
			t.Error("the response isn't compared with the task's history")
		}
	}
	corrected := newWorld().result(ListTasks, wire.Absent)
	corrected.Result.Endpoint = "endpoint-2"
	moved := newWorld().journalled(1).task(SendMessage, "t-5a", v1alpha1.TaskStateWorking, start)
	moved.Agent.Endpoint = "endpoint-2"
	keepsJournal := func(t *testing.T, _ Step, _ *v1alpha1.DelegationStatus) {
		if j := Next(moved.State).(Update).Journal; j != nil {
			t.Errorf("the journal says that the task was found at %s", j.FoundAt)
		}
	}
	canceled := newWorld().bound(v1alpha1.TaskStateWorking).result(CancelTask, wire.Ambiguous)
	canceled.Calls.Add(CallKey{GetTask, "t-5a"}, &Result{Exchange: wire.Exchange{Outcome: wire.Absent}}, start)
	canceled.Agent.Endpoint, canceled.Delegation.Spec.Cancel = "endpoint-2", true
	return []row{
		{name: "a restored retry with an attempt is never shown as undelivered", world: retried, want: Call{Operation: ListTasks}, writes: 2, phase: v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering, check: isOpenInFirstWrite(retried)},
		{name: "a restored adoption is never shown as undelivered", world: adopted, want: Call{Operation: ListTasks}, writes: 1, phase: v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering, check: isOpenInFirstWrite(adopted)},
		{name: "a task that was found before a restore is looked up among tasks of any age", world: found(), want: Call{Operation: ListTasks}, writes: 1,
			phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonRecovering, check: searchesAllTasks},
		{name: "onUnknown Resend doesn't apply to a task that was found before a restore", world: found().result(ListTasks, wire.Absent), want: Wait{}, writes: 1,
			phase: v1alpha1.PhaseUnknown, reason: v1alpha1.ReasonOutcomeUnknown},
		{name: "a message is looked up again when the RemoteAgent names another endpoint", world: corrected, want: Call{Operation: ListTasks}},
		{name: "the response of an agent that may deduplicate without saying so needs its history", world: newWorld().lookup(v1alpha1.LookupNone),
			want: Call{Operation: SendMessage}, check: needsHistory},
		{name: "the task of a response stays with the endpoint of the attempt", world: moved, want: Wait{}, writes: 1, phase: v1alpha1.PhaseWorking,
			reason: v1alpha1.ReasonWorking, check: keepsJournal},
		{name: "a failed cancellation at another endpoint is written once", world: canceled, want: Wait{}, writes: 1, phase: v1alpha1.PhaseWorking,
			reason: v1alpha1.ReasonWrongEndpoint},
	}
}
