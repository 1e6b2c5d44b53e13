// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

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
	working := func() *world { return newWorld().bound(v1alpha1.TaskStateWorking) }
	asked := edit(working(), cancel).result(CancelTask, Accepted)
	unanswered := edit(working(), cancel).result(CancelTask, Ambiguous)
	canceling := func() *world { // after a request that the agent didn't respond to
		w := edit(working(), cancel).result(CancelTask, Ambiguous)
		w.write()
		return w
	}
	ended := canceling().task(GetTask, "t-5a", v1alpha1.TaskStateCompleted, start.Add(time.Second))
	accepted := edit(working(), cancel).result(CancelTask, Accepted)
	accepted.write()
	accepted.Calls = nil
	orphan := edit(working().deleted(0), func(s *v1alpha1.DelegationSpec) { s.DeletionPolicy = v1alpha1.DeletionOrphan })
	flying := edit(newWorld().recorded(1, Ambiguous).deleted(0), func(s *v1alpha1.DelegationSpec) { s.DeletionPolicy = v1alpha1.DeletionOrphan })
	nowhere := minted()
	nowhere.Agent.Problem = &Problem{Reason: "AgentNotFound", Message: "create it"}
	withoutSource := newWorld().deduplicating().recorded(1, Ambiguous).deleted(0)
	withoutSource.Body.Digest = "sha256:other"
	return []row{
		{name: "a deleted Delegation with an open attempt is looked up if its source changed", world: withoutSource, want: Call{}, phase: v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering},
		{name: "a working Delegation notes the generation of an edited spec", world: edited(working(), func(d *v1alpha1.Delegation) { d.Generation++ }), want: Wait{},
			writes: 1, phase: v1alpha1.PhaseWorking, reason: "Working"},
		{name: "a suspended message waits, and the status names the command that resumes it",
			world: edit(minted(), func(s *v1alpha1.DelegationSpec) { s.Suspend = true }), want: Wait{}, writes: 1, phase: v1alpha1.PhasePending, reason: "Suspended",
			check: names(`kubectl patch delegation -n books reconcile --type=merge -p '{"spec":{"suspend":false}}'`)},
		{name: "a message that is canceled before its first attempt is Canceled", world: edit(minted(), cancel), want: Wait{}, writes: 1,
			phase: v1alpha1.PhaseCanceled, reason: "CanceledBeforeDelivery"},
		{name: "a message that is canceled after NotSent is Canceled", world: edit(newWorld().recorded(1, NotSent), cancel), want: Wait{}, writes: 1,
			phase: v1alpha1.PhaseCanceled, reason: "CanceledBeforeDelivery"},
		{name: "a message that is canceled with an open attempt is recovered first", world: edit(newWorld().recorded(1, Ambiguous), cancel), want: Call{},
			phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonRecovering},
		{name: "a working Delegation that is canceled cancels its task", world: edit(working(), cancel), want: Call{}, phase: v1alpha1.PhaseWorking,
			reason: "Working", check: asksFor(CancelTask)},
		{name: "a request to cancel that the agent accepts is shown", world: asked, want: Wait{}, writes: 1, phase: v1alpha1.PhaseWorking,
			reason: v1alpha1.ReasonCancelAccepted},
		{name: "a request to cancel that the agent accepted isn't repeated", world: accepted, want: Wait{}, phase: v1alpha1.PhaseWorking,
			reason: v1alpha1.ReasonCancelAccepted},
		{name: "a request to cancel without a response is shown", world: unanswered, want: Wait{}, writes: 1, phase: v1alpha1.PhaseWorking,
			reason: v1alpha1.ReasonCanceling, check: names("doesn't respond")},
		{name: "a request to cancel without a response is repeated after 5 seconds", world: canceling().at(cancelRetry), want: Call{}, phase: v1alpha1.PhaseWorking,
			reason: v1alpha1.ReasonCanceling, check: asksFor(CancelTask)},
		{name: "a request to cancel without a response isn't repeated immediately", world: canceling().at(time.Second), want: Wait{}, phase: v1alpha1.PhaseWorking,
			reason: v1alpha1.ReasonCanceling, check: waits(cancelRetry)},
		{name: "a task that completes after a request to cancel is Completed", world: ended, want: Wait{}, writes: 1, phase: v1alpha1.PhaseCompleted,
			reason: "Completed"},
		{name: "another task under the taskId isn't canceled but polled", world: withForeignTask(canceling(), CancelTask, 0),
			want: Wait{}, phase: v1alpha1.PhaseWorking, reason: v1alpha1.ReasonCanceling},
		{name: "another task that a poll shows under the taskId isn't canceled", world: withForeignTask(canceling(), GetTask, time.Second),
			want: Wait{}, phase: v1alpha1.PhaseWorking, reason: v1alpha1.ReasonCanceling},
		{name: "a request to cancel that the agent refuses is shown", world: edit(working(), cancel).result(CancelTask, Refused), want: Wait{}, writes: 1,
			phase: v1alpha1.PhaseWorking, reason: v1alpha1.ReasonCancelRefused},
		{name: "a task that was canceled on request isn't Stalled",
			world: edit(working(), cancel).task(CancelTask, "t-5a", v1alpha1.TaskStateCanceled, start.Add(time.Second)), want: Wait{}, writes: 1,
			phase: v1alpha1.PhaseCanceled, reason: "Canceled", check: stalled(false)},
		{name: "a task that the agent canceled without a request is Stalled",
			world: working().task(GetTask, "t-5a", v1alpha1.TaskStateCanceled, start.Add(time.Second)), want: Wait{}, writes: 1, phase: v1alpha1.PhaseCanceled,
			reason: "Canceled", check: stalled(true)},
		{name: "a task past its activeDeadlineSeconds is canceled", world: edit(working(), deadline).at(time.Minute), want: Call{}, phase: v1alpha1.PhaseWorking,
			reason: "Working", check: asksFor(CancelTask)},
		{name: "a task that was canceled past its activeDeadlineSeconds has reason DeadlineExceeded",
			world: edit(working(), deadline).at(time.Minute).task(CancelTask, "t-5a", v1alpha1.TaskStateCanceled, start.Add(time.Minute)), want: Wait{}, writes: 1,
			phase: v1alpha1.PhaseCanceled, reason: v1alpha1.ReasonDeadlineExceeded},
		{name: "a Delegation fails if its task still works a minute after activeDeadlineSeconds", world: edit(working(), deadline).at(3 * time.Minute), want: Wait{},
			writes: 1, phase: v1alpha1.PhaseFailed, reason: v1alpha1.ReasonDeadlineExceeded},
		{name: "a message after NotSent is Undelivered at the deliveryDeadline", world: edit(created(newWorld().recorded(1, NotSent)), delivery).at(time.Hour),
			want: Wait{}, writes: 1, phase: v1alpha1.PhaseUndelivered, reason: "DeliveryDeadlineExceeded"},
		{name: "a messageId from the manifest is looked up at the deliveryDeadline",
			world: edit(created(newWorld()), delivery).at(time.Hour), want: Call{}, check: asksFor(ListTasks)},
		{name: "a messageId from the manifest is Unknown at the deliveryDeadline if the agent is down",
			world: edit(created(newWorld()), delivery).at(time.Hour).result(ListTasks, NotSent),
			want:  Wait{}, writes: 1, phase: v1alpha1.PhaseUnknown, reason: v1alpha1.ReasonOutcomeUnknown, check: notSentHere},
		{name: "a messageId from the manifest is Unknown at the deliveryDeadline if the agent has no taskLookup",
			world: edit(created(newWorld().lookup(v1alpha1.LookupNone)), delivery).at(time.Hour),
			want:  Wait{}, writes: 1, phase: v1alpha1.PhaseUnknown, reason: v1alpha1.ReasonOutcomeUnknown, check: notSentHere},
		{name: "a messageId from the manifest is Undelivered at the deliveryDeadline if the agent doesn't have it",
			world: edit(created(newWorld()), delivery).at(time.Hour).result(ListTasks, Absent),
			want:  Wait{}, writes: 1, phase: v1alpha1.PhaseUndelivered, reason: "DeliveryDeadlineExceeded", check: names("safe to create it again")},
		{name: "an Unknown message without an attempt is looked up again in tasks of all times", world: neverAsked().at(2 * time.Hour), want: Call{},
			phase: v1alpha1.PhaseUnknown, reason: v1alpha1.ReasonOutcomeUnknown, check: searchesAllTime},
		{name: "an Unknown message without an attempt is bound to the task that a lookup finds",
			world: neverAsked().at(2*time.Hour).task(ListTasks, "t-5a", v1alpha1.TaskStateWorking, start),
			want:  Wait{}, writes: 1, phase: v1alpha1.PhaseWorking, reason: "Working", check: recovered(v1alpha1.RecoveredByLookup)},
		{name: "an Unknown message without an attempt is Undelivered if a lookup doesn't find it", world: neverAsked().at(2*time.Hour).result(ListTasks, Absent),
			want: Wait{}, writes: 1, phase: v1alpha1.PhaseUndelivered, reason: "DeliveryDeadlineExceeded"},
		{name: "Resend of a message without an attempt looks it up first", world: edit(neverAsked(), func(s *v1alpha1.DelegationSpec) {
			s.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionResend}
		}), want: Call{}, writes: 1, phase: v1alpha1.PhaseSending, reason: "Resending", check: asksFor(ListTasks)},
		{name: "Resend for attempt 1 is refused if there was no attempt", world: edit(neverAsked(), func(s *v1alpha1.DelegationSpec) {
			s.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionResend, Attempt: 1}
		}), want: Wait{}, writes: 1, phase: v1alpha1.PhaseUnknown, reason: v1alpha1.ReasonResolutionRefused,
			check: names(`"action":"Resend","taskId":null,"attempt":null`)},
		{name: "Resend of a message without an attempt sends attempt 1 after the deliveryDeadline", world: resent(), want: Call{Operation: SendMessage},
			phase: v1alpha1.PhaseSending, reason: "Resending", check: sends(1)},
		{name: "a reply without an attempt is Undelivered at the deliveryDeadline", world: edit(neverReplied(), delivery).at(time.Hour),
			want: Wait{}, writes: 1, phase: v1alpha1.PhaseUndelivered, reason: "DeliveryDeadlineExceeded"},
		{name: "a message with an open attempt is Unknown at the deliveryDeadline", world: edit(created(newWorld().recorded(1, Ambiguous)), delivery).at(time.Hour),
			want: Call{}, writes: 1, phase: v1alpha1.PhaseUnknown, reason: v1alpha1.ReasonOutcomeUnknown},
		{name: "a message past notAfter isn't sent", world: edit(minted(), notAfter), want: Wait{}, writes: 1, phase: v1alpha1.PhaseUndelivered, reason: "Expired"},
		{name: "a message past notAfter is Undelivered even if its RemoteAgent doesn't exist", world: edit(nowhere, notAfter), want: Wait{}, writes: 1,
			phase: v1alpha1.PhaseUndelivered, reason: "Expired"},
		{name: "a messageId from the manifest past notAfter isn't called safe to send again if the agent has no taskLookup",
			world: edit(newWorld().lookup(v1alpha1.LookupNone), notAfter), want: Wait{}, writes: 1, phase: v1alpha1.PhaseUndelivered, reason: "Expired",
			check: namesNot("safe")},
		{name: "a messageId from the manifest is looked up even past notAfter", world: edit(newWorld(), notAfter), want: Call{}},
		{name: "a finished Delegation is kept for ttlSecondsAfterFinished", world: edit(newWorld().bound(v1alpha1.TaskStateCompleted), ttl), want: Wait{},
			phase: v1alpha1.PhaseCompleted, reason: "Completed"},
		{name: "a finished Delegation is deleted after ttlSecondsAfterFinished", world: edit(newWorld().bound(v1alpha1.TaskStateCompleted), ttl).at(time.Minute),
			want: Delete{}, phase: v1alpha1.PhaseCompleted, reason: "Completed"},
		{name: "a deleted Delegation with policy Orphan is kept until the deadline of its open attempt", world: flying, want: Wait{}, phase: v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering, check: waits(timeout)},
		{name: "a deleted Delegation with policy Orphan is released, and its task isn't canceled", world: orphan, want: Release{}, phase: v1alpha1.PhaseWorking,
			reason: "Working"},
	}
}

func stalled(want bool) func(*testing.T, Step, *v1alpha1.DelegationStatus) {
	return func(t *testing.T, _ Step, s *v1alpha1.DelegationStatus) {
		if got := meta.IsStatusConditionTrue(s.Conditions, v1alpha1.ConditionStalled); got != want {
			t.Errorf("Stalled is %t, want %t", got, want)
		}
	}
}

func deletionRows() []row {
	gone := newWorld().deleted(0)
	released := func(t *testing.T, a Step, _ *v1alpha1.DelegationStatus) {
		if r, ok := a.(Release); ok && r.Event == nil {
			t.Error("no Event names what may still run at the agent")
		}
	}
	joined := func(after time.Duration, change func(*v1alpha1.Delegation)) *world {
		w := newWorld().bound(v1alpha1.TaskStateWorking)
		other := w.Delegation.DeepCopy()
		other.UID, other.Name = "uid-2", "other"
		a, _ := ReadJournal(other)
		a.First = start.Add(after)
		if err := WriteJournal(other, *a); err != nil {
			panic(err)
		}
		change(other)
		w.Related.SameTask = []*v1alpha1.Delegation{other}
		return w.deleted(0)
	}
	deleted := func() *world { return newWorld().bound(v1alpha1.TaskStateWorking).deleted(0).at(time.Minute) }
	asIs := func(*v1alpha1.Delegation) {}
	going := func(d *v1alpha1.Delegation) { d.DeletionTimestamp = &metav1.Time{Time: start} }
	done := func(d *v1alpha1.Delegation) { d.Status.Phase = v1alpha1.PhaseFailed }
	isReply := func(d *v1alpha1.Delegation) { d.Spec.Continues = &v1alpha1.QuestionReference{Name: "reconcile"} }
	cancels := func(name string, w *world) row {
		return row{name: name, world: w, want: Call{}, phase: v1alpha1.PhaseWorking, reason: "Working", check: asksFor(CancelTask)}
	}
	return []row{
		{name: "a deleted Delegation doesn't cancel a task that another Delegation made", world: joined(-time.Second, asIs), want: Release{},
			phase: v1alpha1.PhaseWorking, reason: "Working"},
		cancels("a deleted Delegation cancels its task even if another Delegation joined it later", joined(time.Second, asIs)),
		cancels("a deleted Delegation cancels a task that another Delegation made if that one is being deleted too", joined(-time.Second, going)),
		cancels("a deleted Delegation cancels a task that another Delegation made if that one has finished", joined(-time.Second, done)),
		cancels("a deleted Delegation cancels a task that an earlier reply uses, since replies make no task", joined(-time.Second, isReply)),
		{name: "a deleted Delegation without a finalizer needs no step", world: gone, want: Wait{}},
		{name: "a deleted Delegation is released after NotSent", world: newWorld().recorded(1, NotSent).deleted(0), want: Release{}, phase: v1alpha1.PhaseSending,
			reason: "NotSentReason"},
		{name: "a deleted Delegation cancels its working task", world: newWorld().bound(v1alpha1.TaskStateWorking).deleted(0), want: Call{},
			phase: v1alpha1.PhaseWorking, reason: "Working"},
		{name: "a deleted Delegation is released after the agent accepted the request to cancel",
			world: newWorld().bound(v1alpha1.TaskStateWorking).deleted(0).result(CancelTask, Accepted), want: Release{}, phase: v1alpha1.PhaseWorking,
			reason: "Working"},
		{name: "a deleted Delegation is released after the agent refused to cancel",
			world: newWorld().bound(v1alpha1.TaskStateWorking).deleted(0).result(CancelTask, Refused), want: Release{}, phase: v1alpha1.PhaseWorking, reason: "Working"},
		{name: "a deleted Delegation repeats a request to cancel without a response",
			world: newWorld().bound(v1alpha1.TaskStateWorking).deleted(0).result(CancelTask, Ambiguous).at(cancelRetry), want: Call{}, phase: v1alpha1.PhaseWorking,
			reason: "Working"},
		{name: "a deleted Delegation waits while the agent shows another task under the taskId",
			world: withForeignTask(deleted(), CancelTask, 10*time.Second), want: Wait{}, writes: 1,
			phase: v1alpha1.PhaseWorking, reason: v1alpha1.ReasonAgentUnreachable},
		{name: "a deleted Delegation is released if the agent shows another task under the taskId for a minute",
			world: withForeignTask(deleted(), CancelTask, time.Minute),
			want:  Release{}, phase: v1alpha1.PhaseWorking, reason: "Working"},
		{name: "a deleted Delegation is released with an Event after five minutes",
			world: newWorld().bound(v1alpha1.TaskStateWorking).deleted(0).at(releaseAfter + time.Second), want: Release{}, phase: v1alpha1.PhaseWorking,
			reason: "Working", check: released},
		{name: "a deleted Delegation with an open attempt is recovered first", world: newWorld().journalledBy("other", 1).deleted(0), want: Call{}, writes: 1,
			phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonRecovering},
		{name: "a deleted Unknown Delegation is released with an Event", world: unknownFor(time.Second).deleted(0), want: Release{}, phase: v1alpha1.PhaseUnknown,
			reason: v1alpha1.ReasonOutcomeUnknown, check: released},
		{name: "a deleted Delegation with an unreadable journal is looked up",
			world: deletedWith("x", v1alpha1.LookupBestEffort), want: Call{}, writes: 1, phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonRecovering,
			check: asksFor(ListTasks)},
		{name: "a deleted Delegation with an unreadable journal is released with an Event if the agent has no taskLookup",
			world: deletedWith(`{"number":"1"}`, v1alpha1.LookupNone), want: Release{}, writes: 1, phase: v1alpha1.PhaseUnknown, reason: v1alpha1.ReasonOutcomeUnknown,
			check: released},
		{name: "a deleted Delegation with an unreadable journal is released with an Event if the agent is down for five minutes",
			world: deletedWith(`{}`, v1alpha1.LookupBestEffort).at(releaseAfter).result(ListTasks, NotSent),
			want:  Release{}, phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonJournalUnreadable, check: released},
		{name: "a deleted Delegation with an unreadable journal cancels its known task",
			world: spoiled(newWorld().bound(v1alpha1.TaskStateWorking)).deleted(0), want: Call{}, phase: v1alpha1.PhaseWorking, reason: "Working",
			check: asksFor(CancelTask)},
		{name: "a deleted reply with an unreadable journal is recovered before it is released",
			world: deletedReply(), want: Call{}, writes: 1, phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonRecovering, check: asksFor(GetTask)},
		{name: "a deleted finished Delegation is released", world: newWorld().bound(v1alpha1.TaskStateCompleted).deleted(0), want: Release{},
			phase: v1alpha1.PhaseCompleted, reason: "Completed"},
	}
}

// deletedWith is a deleted Delegation whose journal was replaced before. The status shows that already.
func deletedWith(journal string, lookup v1alpha1.LookupMode) *world {
	return withJournal(newWorld().lookup(lookup).journalled(1), journal)
}

// deletedReply is a deleted reply to a question, with an unreadable journal.
func deletedReply() *world {
	return withJournal(replyTo(v1alpha1.TaskStateInputRequired).claimed().journalled(1), "x")
}

func withJournal(w *world, journal string) *world {
	w.Delegation.Annotations[v1alpha1.AttemptAnnotation] = journal
	w.write()
	return w.deleted(0)
}

// neverAsked has a messageId from its manifest and an agent that was down until the deliveryDeadline.
func neverAsked() *world {
	w := newWorld()
	w.Delegation.Spec.ContextID, w.Agent.NamesContexts = "", true
	expiring(w, time.Hour).at(time.Hour).result(ListTasks, NotSent)
	w.write()
	w.Calls = nil
	return w
}

func notSentHere(t *testing.T, a Step, s *v1alpha1.DelegationStatus) {
	t.Helper()
	names("never sent message m-71", "an earlier one", `"action":"Resend"`)(t, a, s)
	delivered(metav1.ConditionUnknown)(t, a, s)
	if ready := meta.FindStatusCondition(s.Conditions, v1alpha1.ConditionReady); strings.Contains(ready.Message, "safe") {
		t.Errorf("the status says that it's safe to create the message again: %s", ready.Message)
	}
	if s.Attempts != 0 || s.FirstAttemptTime != nil {
		t.Errorf("%d attempts since %v; want none", s.Attempts, s.FirstAttemptTime)
	}
}

// searchesAllTime: the message may have been sent long before the Delegation was created.
func searchesAllTime(t *testing.T, a Step, _ *v1alpha1.DelegationStatus) {
	if ask, ok := a.(Call); ok && (ask.Operation != ListTasks || !ask.Query.After.IsZero()) {
		t.Errorf("the next call is %+v, want ListTasks without a limit on the time", ask)
	}
}

// resent is a message that a person had sent after its deliveryDeadline, to an agent that is back and doesn't have it.
func resent() *world {
	w := neverAsked()
	w.Delegation.Spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionResend}
	w.write()
	return w.at(2*time.Hour).result(ListTasks, Absent)
}

func neverReplied() *world {
	w := replyTo(v1alpha1.TaskStateWorking)
	w.Delegation.Spec.MessageID = "m-72"
	w.Delegation.CreationTimestamp = metav1.Time{Time: start}
	return w
}

func TestOriginalsAndTriesOutliveEachOther(t *testing.T) {
	expired := func(change func(*world)) *world {
		w := newWorld().bound(v1alpha1.TaskStateFailed).at(time.Hour)
		w.Delegation.Spec.TTLSecondsAfterFinished = ptr.To[int32](60)
		change(w)
		return w
	}
	triedUntil := func(end time.Duration) func(*world) {
		return func(w *world) {
			w.Delegation.Status.LatestTry = &v1alpha1.RetryStatus{CompletionTime: &metav1.Time{Time: start.Add(end)}}
		}
	}
	unrecorded := newWorld().bound(v1alpha1.TaskStateFailed).deleted(0)
	unrecorded.Related.IsUnrecordedTry = true
	for _, r := range []row{
		{name: "the time to live doesn't end while a try is open", world: expired(func(w *world) { w.HasOpenTries = true }), want: Wait{}},
		{name: "the time to live counts from the end of the last try", world: expired(triedUntil(time.Hour)), want: Wait{}, check: waits(time.Hour + time.Minute)},
		{name: "the original is deleted after that time", world: expired(triedUntil(time.Minute)), want: Delete{}},
		{name: "a deleted try stays until its original has recorded it", world: unrecorded, want: Wait{}},
	} {
		r.phase, r.reason = v1alpha1.PhaseFailed, "Failed"
		t.Run(r.name, r.run)
	}
}
