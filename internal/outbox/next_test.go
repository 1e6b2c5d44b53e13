// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"maps"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

func TestNext(t *testing.T) {
	for _, rows := range [][]row{
		unsentRows(), sendRows(), wrongEndpointRows(), recoveryRows(), boundRows(),
	} {
		for _, r := range rows {
			t.Run(r.name, r.run)
		}
	}
}

func unsentRows() []row {
	noAgent, noBody := oldWorld(), withGeneratedID()
	unconfirmed := withGeneratedID().result(wire.SendMessage, wire.NotSent).code(wire.CodeJournalWriteFailed)
	failed := withGeneratedID().result(wire.SendMessage, wire.NotSent).code(wire.CodeJournalWriteFailed)
	failed.Result.Since = failed.Now.Add(-journalWritePause)
	noAgent.Agent.Problem = &record.Report{Reason: v1alpha1.ReasonObjectNotFound, Message: "create it"}
	noBody.Body.Problem = &record.Report{Reason: v1alpha1.ReasonObjectNotFound, Message: "create it"}
	return []row{
		{
			name:  "a new message is sent without a status write",
			world: withGeneratedID(),
			want:  Call{Operation: wire.SendMessage},
			check: sends(1),
		},
		{
			name:  "a messageId from the manifest is looked up before it is sent",
			world: oldWorld(),
			want:  Call{Operation: wire.ListTasks},
		},
		{
			name:  "a messageId from the manifest is sent if the lookup doesn't find it",
			world: oldWorld().result(wire.ListTasks, wire.Absent),
			want:  Call{Operation: wire.SendMessage},
			check: sends(1),
		},
		{
			name:  "a messageId from the manifest is sent if the agent refuses the lookup",
			world: oldWorld().result(wire.ListTasks, wire.Refused),
			want:  Call{Operation: wire.SendMessage},
			check: sends(1),
		},
		{
			name:   "a messageId from the manifest isn't sent while its lookup fails",
			world:  oldWorld().result(wire.ListTasks, wire.Ambiguous),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhasePending,
			reason: v1alpha1.ReasonAgentFailing,
		},
		{
			name:   "a messageId from the manifest isn't sent while the agent is down, and the status doesn't name taskLookup",
			world:  oldWorld().result(wire.ListTasks, wire.NotSent),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhasePending,
			reason: v1alpha1.ReasonAgentUnreachable,
			check:  namesNot("taskLookup"),
		},
		{
			name:   "a task that the lookup before the first attempt finds is bound, and nothing is sent",
			world:  oldWorld().task(wire.ListTasks, "t-5a", v1alpha1.TaskStateWorking, start),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
			check:  recovered(v1alpha1.RecoveredByLookup),
		},
		{
			name:    "a message waits while its RemoteAgent doesn't exist",
			world:   noAgent,
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhasePending,
			reason:  v1alpha1.ReasonWaitingForObjects,
			message: "create it",
			check:   delivered(metav1.ConditionFalse),
		},
		{
			name:    "a message waits while the source of its content doesn't exist",
			world:   noBody,
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhasePending,
			reason:  v1alpha1.ReasonWaitingForObjects,
			message: "create it",
		},
		{
			name:  "after one journal write that failed nothing is written, since the Delegation may have changed",
			world: unconfirmed,
			want:  Wait{},
		},
		{
			name:   "a message whose journal write failed twice isn't sent, and waits for the next attempt",
			world:  failed,
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhasePending,
			reason: v1alpha1.ReasonWriteRefused,
		},
	}
}

func sendRows() []row {
	out := func(o wire.Outcome) *world { return withGeneratedID().journalled(1).result(wire.SendMessage, o) }
	reply := out(wire.Accepted)
	text := "done"
	reply.Result.DirectMessage, reply.Result.DirectMessageParts = &text, []wire.ArtifactPart{{Content: []byte(text)}}
	earlier := oldWorld().deduplicating().journalled(2).task(wire.SendMessage, "t-5a", v1alpha1.TaskStateWorking, start)
	return []row{
		{
			name:   "a task in the response is bound",
			world:  out(wire.Accepted).task(wire.SendMessage, "t-5a", v1alpha1.TaskStateSubmitted, start),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseSubmitted,
			reason: "Working",
			check:  recovered(""),
		},
		{
			name:   "a finished task in the response finishes the Delegation in one write",
			world:  out(wire.Accepted).task(wire.SendMessage, "t-5a", v1alpha1.TaskStateCompleted, start),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseCompleted,
			reason: "Completed",
			check:  delivered(metav1.ConditionTrue),
		},
		{
			name:    "a direct response finishes the Delegation",
			world:   reply,
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseCompleted,
			reason:  v1alpha1.ReasonCompleted,
			message: "without a task",
		},
		{
			name:   "a task in a late response to an earlier attempt is bound",
			world:  earlier,
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
		},
		{
			name:    "NotSent waits for a backoff",
			world:   out(wire.NotSent),
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseSending,
			reason:  v1alpha1.ReasonAgentUnreachable,
			message: "NotSentReason",
			check:   delivered(metav1.ConditionFalse),
		},
		{
			name:    "NotSent is sent again after the backoff",
			world:   oldWorld().recorded(1, wire.NotSent).at(3 * time.Second),
			want:    Call{Operation: wire.SendMessage},
			phase:   v1alpha1.PhaseSending,
			reason:  v1alpha1.ReasonAgentUnreachable,
			message: "NotSentReason",
			check:   sends(2),
		},
		{
			name:    "Refused ends the Delegation as Rejected",
			world:   out(wire.Refused),
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseRejected,
			reason:  v1alpha1.ReasonRejected,
			message: "the agent refused the message",
			check:   delivered(metav1.ConditionFalse),
		},
		{
			name:   "Unauthorized waits for new credentials",
			world:  out(wire.Unauthorized),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhasePending,
			reason: v1alpha1.ReasonAuthenticationFailed,
			check:  delivered(metav1.ConditionFalse),
		},
		{
			name:    "NotSent is sent immediately to a corrected URL",
			world:   moved(wire.NotSent).contextFree(),
			want:    Call{Operation: wire.SendMessage},
			phase:   v1alpha1.PhaseSending,
			reason:  v1alpha1.ReasonAgentUnreachable,
			message: "NotSentReason",
		},
		{
			name:   "InProgress is looked up and not sent to another URL",
			world:  moved(wire.InProgress),
			want:   Call{Operation: wire.ListTasks},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
		},
		{
			name:   "Unauthorized is sent again immediately with new credentials",
			world:  newCredentials(),
			want:   Call{Operation: wire.SendMessage},
			phase:  v1alpha1.PhasePending,
			reason: v1alpha1.ReasonAuthenticationFailed,
		},
		{
			name:    "InProgress waits for a backoff",
			world:   out(wire.InProgress),
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseSending,
			reason:  v1alpha1.ReasonAgentBusy,
			message: "earlier attempt",
			check:   delivered(metav1.ConditionUnknown),
		},
		{
			name:    "InProgress is sent again after the backoff, even if the agent doesn't promise to deduplicate",
			world:   oldWorld().lookup(v1alpha1.LookupNone).recorded(1, wire.InProgress).at(3 * time.Second),
			want:    Call{Operation: wire.SendMessage},
			phase:   v1alpha1.PhaseSending,
			reason:  v1alpha1.ReasonAgentBusy,
			message: "earlier attempt",
			check:   sends(2),
		},
		{
			name:   "Unresolved is looked up and not sent again",
			world:  out(wire.Unresolved),
			want:   Call{Operation: wire.ListTasks},
			writes: 2,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
			check:  delivered(metav1.ConditionUnknown),
		},
	}
}

func newCredentials() *world {
	w := oldWorld().recorded(1, wire.Unauthorized).at(time.Second)
	w.Agent.Credentials = "secret-2"
	return w
}

// moved has a RemoteAgent whose URL was corrected after the first attempt.
func moved(outcome wire.Outcome) *world {
	w := withGeneratedID().recorded(1, outcome).at(time.Millisecond)
	w.Agent.Endpoint = "endpoint-2"
	return w
}

func recoveryRows() []row {
	ambiguous := func(w *world) *world { return w.recorded(1, wire.Ambiguous) }
	moved := ambiguous(oldWorld().lookup(v1alpha1.LookupAuthoritative)).at(2*time.Minute).result(wire.ListTasks, wire.Absent)
	moved.Agent.Endpoint = "endpoint-2"
	lost := oldWorld().recorded(1, wire.Ambiguous)
	delete(lost.Delegation.Annotations, v1alpha1.JournalAnnotation)
	lost.at(2*time.Minute).result(wire.ListTasks, wire.Absent)
	unreadable := oldWorld()
	unreadable.Delegation.Annotations = map[string]string{v1alpha1.JournalAnnotation: "{"}
	unknown := func() *world { return oldWorld().lookup(v1alpha1.LookupNone).recorded(1, wire.Ambiguous) }
	return []row{
		{
			name:   "a deduplicating agent gets the identical message again after a lost response",
			world:  ambiguous(oldWorld().deduplicating()).at(3 * time.Second),
			want:   Call{Operation: wire.SendMessage},
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
			check:  sends(2),
		},
		{
			name:   "the identical message waits for a backoff after a lost response",
			world:  ambiguous(oldWorld().deduplicating()),
			want:   Wait{},
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
			check:  delivered(metav1.ConditionUnknown),
		},
		{
			name:   "a message that a deduplicating agent lost track of is looked up",
			world:  oldWorld().deduplicating().recorded(1, wire.Unresolved).at(3 * time.Second),
			want:   Call{Operation: wire.ListTasks},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
		},
		{
			name: "a message that a deduplicating agent lost track of is Unknown if a BestEffort lookup doesn't find it",
			world: oldWorld().deduplicating().recorded(1, wire.Unresolved).at(timeout+consistencyDelay).
				result(wire.ListTasks, wire.Absent),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseUnknown,
			reason: v1alpha1.ReasonOutcomeUnknown,
			check:  delivered(metav1.ConditionUnknown),
		},
		{
			name: "a message that a deduplicating agent lost track of is Undelivered if an Authoritative lookup doesn't find it",
			world: oldWorld().deduplicating().lookup(v1alpha1.LookupAuthoritative).recorded(1, wire.Unresolved).
				at(timeout+consistencyDelay).result(wire.ListTasks, wire.Absent),
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseUndelivered,
			reason:  v1alpha1.ReasonUndelivered,
			message: "refuses that messageId",
			check:   suggests("retry reconcile"),
		},
		{
			name:   "an attempt in doubt is looked up and not sent again after the agent's retention",
			world:  ambiguous(oldWorld().deduplicating()).at(72 * time.Hour),
			want:   Call{Operation: wire.ListTasks},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
		},
		{
			name: "a task in the response to a replay is bound as recovered by replay",
			world: ambiguous(oldWorld().deduplicating()).journalled(2).
				task(wire.SendMessage, "t-5a", v1alpha1.TaskStateWorking, start).attempt(2),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
			check:  recovered(v1alpha1.RecoveredByReplay),
		},
		{
			name:   "an attempt in doubt is looked up if the agent doesn't deduplicate",
			world:  ambiguous(oldWorld()),
			want:   Call{Operation: wire.ListTasks},
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
		},
		{
			name:   "a task that the lookup of an attempt in doubt finds is bound",
			world:  ambiguous(oldWorld()).task(wire.ListTasks, "t-5a", v1alpha1.TaskStateWorking, start),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
			check:  recovered(v1alpha1.RecoveredByLookup),
		},
		{
			name:   "a message that isn't found before the consistency delay is looked up again",
			world:  ambiguous(oldWorld()).at(time.Second).result(wire.ListTasks, wire.Absent),
			want:   Wait{},
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
			check:  waits(2 * time.Second),
		},
		{
			name:   "a message that isn't found after the consistency delay is Unknown",
			world:  ambiguous(oldWorld()).at(timeout+consistencyDelay).result(wire.ListTasks, wire.Absent),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseUnknown,
			reason: v1alpha1.ReasonOutcomeUnknown,
			check:  delivered(metav1.ConditionUnknown),
		},
		{
			name: "a message that an Authoritative lookup doesn't find is sent again",
			world: ambiguous(oldWorld().lookup(v1alpha1.LookupAuthoritative)).at(timeout+consistencyDelay).
				result(wire.ListTasks, wire.Absent),
			want:   Call{Operation: wire.SendMessage},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
			check:  sends(2),
		},
		{
			name:   "a message that an Authoritative lookup doesn't find is Unknown if the endpoint has changed",
			world:  moved,
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseUnknown,
			reason: v1alpha1.ReasonOutcomeUnknown,
		},
		{
			name:   "a lookup that fails is repeated, even after an hour",
			world:  ambiguous(oldWorld()).at(time.Hour).result(wire.ListTasks, wire.NotSent),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonAgentUnreachable,
		},
		{
			name:   "an attempt in doubt is Unknown after its deadline if the agent can't list tasks",
			world:  ambiguous(oldWorld()).at(timeout).result(wire.ListTasks, wire.Refused),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseUnknown,
			reason: v1alpha1.ReasonOutcomeUnknown,
		},
		{
			name:   "an attempt in doubt is Unknown after its deadline if the agent neither deduplicates nor has a taskLookup",
			world:  unknown().at(timeout),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseUnknown,
			reason: v1alpha1.ReasonOutcomeUnknown,
		},
		{
			name:   "an attempt in doubt of another process isn't Unknown before its deadline",
			world:  oldWorld().lookup(v1alpha1.LookupNone).journalledBy("other", 1),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
			check:  waits(timeout),
		},
		{
			name:   "an attempt of a process that crashed is looked up",
			world:  oldWorld().journalledBy("other", 1),
			want:   Call{Operation: wire.ListTasks},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
		},
		{
			name:  "an attempt of a process that crashed is sent again after a pause if the agent deduplicates",
			world: oldWorld().deduplicating().journalledBy("other", 1).at(3 * time.Second),
			want:  Call{Operation: wire.SendMessage},
			check: sends(2),
		},
		{
			name:   "NotSent doesn't end the recovery of an earlier attempt whose response was lost",
			world:  ambiguous(oldWorld().deduplicating()).journalled(2).result(wire.SendMessage, wire.NotSent).attempt(2),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
			check:  delivered(metav1.ConditionUnknown),
		},
		{
			name:   "an unknown message is looked up again after 10 minutes",
			world:  unknownFor(11 * time.Minute),
			want:   Call{Operation: wire.ListTasks},
			phase:  v1alpha1.PhaseUnknown,
			reason: v1alpha1.ReasonOutcomeUnknown,
		},
		{
			name:   "an unknown message is looked up after a restart",
			world:  unknownFor(9 * time.Minute),
			want:   Call{Operation: wire.ListTasks},
			phase:  v1alpha1.PhaseUnknown,
			reason: v1alpha1.ReasonOutcomeUnknown,
		},
		{
			name:   "a message whose journal was removed isn't sent as if it were new",
			world:  lost,
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseUnknown,
			reason: v1alpha1.ReasonOutcomeUnknown,
		},
		{
			name:   "a message that an Authoritative lookup doesn't find is Unknown if the tasks have no history",
			world:  historyMissing(),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseUnknown,
			reason: v1alpha1.ReasonOutcomeUnknown,
		},
		{
			name:   "a message is looked up after its unreadable journal was removed",
			world:  removedJournal(),
			want:   Call{Operation: wire.ListTasks},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
		},
		{
			name:   "a finished Delegation ignores an unreadable journal",
			world:  spoiled(oldWorld().bound(v1alpha1.TaskStateCompleted)),
			want:   Wait{},
			phase:  v1alpha1.PhaseCompleted,
			reason: "Completed",
		},
		{
			name:   "a Delegation with a task ignores an unreadable journal",
			world:  spoiled(oldWorld().bound(v1alpha1.TaskStateWorking)),
			want:   Wait{},
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
		},
		{
			name:    "a message with an unreadable journal isn't sent",
			world:   unreadable,
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseSending,
			reason:  v1alpha1.ReasonJournalInvalid,
			message: "Restore it",
		},
	}
}

func historyMissing() *world {
	w := oldWorld().lookup(v1alpha1.LookupAuthoritative).recorded(1, wire.Ambiguous).at(timeout+consistencyDelay).
		result(wire.ListTasks, wire.Absent)
	w.Result.Code = wire.CodeHistoryMissing
	return w
}

// removedJournal had an unreadable journal, which the user removed as the status advises.
func removedJournal() *world {
	w := spoiled(oldWorld().journalled(1))
	w.write()
	w.Delegation.Annotations = nil
	return w
}

func boundRows() []row {
	later := start.Add(time.Minute)
	working := func() *world { return oldWorld().bound(v1alpha1.TaskStateWorking).at(time.Hour) }
	failing := func(o wire.Outcome, since time.Duration) *world {
		w := working().result(wire.GetTask, o)
		w.Result.Since = w.Now.Add(-since)
		return w
	}
	ahead := func() *world {
		w := working()
		w.Delegation.Status.StateTime = &metav1.MicroTime{Time: start.AddDate(1, 0, 0)}
		return w.task(wire.GetTask, "t-5a", v1alpha1.TaskStateInputRequired, later)
	}
	away := working()
	away.Agent.Problem = &record.Report{Reason: v1alpha1.ReasonObjectNotFound, Message: "create it"}
	refreshing := working()
	refreshing.Agent.Problem = &record.Report{Reason: v1alpha1.ReasonWaitingForObjects, Message: "wait", Transient: true}
	done := oldWorld().bound(v1alpha1.TaskStateCompleted).at(time.Hour)
	edited := oldWorld().bound(v1alpha1.TaskStateCompleted)
	edited.Delegation.Generation = 2
	return []row{
		{
			name:   "a working task waits for its next poll",
			world:  working(),
			want:   Wait{},
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
		},
		{
			name:   "a poll without news isn't written",
			world:  working().task(wire.GetTask, "t-5a", v1alpha1.TaskStateWorking, later),
			want:   Wait{},
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
		},
		{
			name:   "a question is written with the reference that a reply needs",
			world:  working().task(wire.GetTask, "t-5a", v1alpha1.TaskStateInputRequired, later),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseInputRequired,
			reason: "InputRequired",
			check:  names("continues: {name: reconcile, digest: "),
		},
		{
			name:   "a request for credentials is written with the advice to use a Secret",
			world:  working().task(wire.GetTask, "t-5a", v1alpha1.TaskStateAuthRequired, later),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseAuthRequired,
			reason: "InputRequired",
			check:  names("valueFrom.secretKeyRef"),
		},
		{
			name: "a task that works again after its question is Working",
			world: oldWorld().bound(v1alpha1.TaskStateInputRequired).
				task(wire.GetTask, "t-5a", v1alpha1.TaskStateWorking, later),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
		},
		{
			name:   "a poll with an older timestamp isn't written",
			world:  working().task(wire.GetTask, "t-5a", v1alpha1.TaskStateInputRequired, start.Add(-time.Second)),
			want:   Wait{},
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
		},
		{
			name:   "a poll is written if only the timestamp on record is far in the future",
			world:  ahead(),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseInputRequired,
			reason: "InputRequired",
		},
		{
			name:   "a poll with an older timestamp isn't written if both timestamps are far in the future",
			world:  ahead().task(wire.GetTask, "t-5a", v1alpha1.TaskStateInputRequired, start.AddDate(0, 6, 0)),
			want:   Wait{},
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
		},
		{
			name:   "a poll without a timestamp that goes back to Submitted isn't written",
			world:  working().task(wire.GetTask, "t-5a", v1alpha1.TaskStateSubmitted, time.Time{}),
			want:   Wait{},
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
		},
		{
			name:   "a poll that shows another taskId isn't written",
			world:  working().task(wire.GetTask, "t-other", v1alpha1.TaskStateCompleted, later),
			want:   Wait{},
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
		},
		{
			name:   "an unknown task state counts as Working",
			world:  working().task(wire.GetTask, "t-5a", "completed", later),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
		},
		{
			name:   "a completed task ends the Delegation as Completed",
			world:  working().task(wire.GetTask, "t-5a", v1alpha1.TaskStateCompleted, later),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseCompleted,
			reason: "Completed",
		},
		{
			name:   "a failed task ends the Delegation as Failed",
			world:  working().task(wire.GetTask, "t-5a", v1alpha1.TaskStateFailed, later),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseFailed,
			reason: "Failed",
		},
		{
			name:   "a rejected task ends the Delegation as Rejected",
			world:  working().task(wire.GetTask, "t-5a", v1alpha1.TaskStateRejected, later),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseRejected,
			reason: "Rejected",
		},
		{
			name:   "a canceled task ends the Delegation as Canceled",
			world:  working().task(wire.GetTask, "t-5a", v1alpha1.TaskStateCanceled, later),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseCanceled,
			reason: v1alpha1.ReasonCanceledByAgent,
		},
		{
			name:   "a completed task ends the Delegation even if its timestamp is older",
			world:  working().task(wire.GetTask, "t-5a", v1alpha1.TaskStateCompleted, start.Add(-time.Hour)),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseCompleted,
			reason: "Completed",
		},
		{
			name:   "a failed task ends the Delegation even if it has no timestamp",
			world:  working().task(wire.GetTask, "t-5a", v1alpha1.TaskStateFailed, time.Time{}),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseFailed,
			reason: "Failed",
		},
		{
			name:   "a poll that gets no response for a second isn't written",
			world:  failing(wire.NotSent, time.Second),
			want:   Wait{},
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
		},
		{
			name:   "polls that fail for a minute are written as AgentUnreachable",
			world:  failing(wire.NotSent, time.Minute),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseWorking,
			reason: v1alpha1.ReasonAgentUnreachable,
		},
		{
			name:   "a task that the agent denies for a second doesn't fail",
			world:  failing(wire.Absent, time.Second),
			want:   Wait{},
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
		},
		{
			name:   "a task that the agent denies for a minute fails as TaskNotFound",
			world:  failing(wire.Absent, time.Minute),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseFailed,
			reason: v1alpha1.ReasonTaskNotFound,
		},
		{
			name:   "a Delegation fails if the agent shows another task under the taskId for a minute",
			world:  withMismatchedTask(working(), wire.GetTask, time.Minute),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseFailed,
			reason: v1alpha1.ReasonTaskNotFound,
			check:  names("returned another task"),
		},
		{
			name:    "a working Delegation shows that its RemoteAgent doesn't exist",
			world:   away,
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseWorking,
			reason:  v1alpha1.ReasonWaitingForObjects,
			message: "create it",
		},
		{
			name:   "a working Delegation doesn't show that its RemoteAgent is being refreshed",
			world:  refreshing,
			want:   Wait{},
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
		},
		{
			name:   "a finished Delegation causes no call and no write",
			world:  done,
			want:   Wait{},
			phase:  v1alpha1.PhaseCompleted,
			reason: "Completed",
		},
		{
			name: "a finished Delegation ignores a later poll",
			world: oldWorld().bound(v1alpha1.TaskStateCompleted).
				task(wire.GetTask, "t-5a", v1alpha1.TaskStateWorking, later),
			want:   Wait{},
			phase:  v1alpha1.PhaseCompleted,
			reason: "Completed",
		},
		{
			name:   "a finished Delegation notes the generation of an edited spec",
			world:  edited,
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseCompleted,
			reason: "Completed",
		},
	}
}

// wrongEndpointRows are messages that an agent didn't act on because the RemoteAgent names a wrong URL or version.
func wrongEndpointRows() []row {
	sent := func() *world { return withGeneratedID().recorded(1, wire.WrongEndpoint).at(time.Hour) }
	change := func(w *world, edit func(*world)) *world {
		edit(w)
		return w
	}
	resend := func(attempt int32) func(*world) {
		return func(w *world) {
			w.Delegation.Spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionResend, Attempt: attempt}
		}
	}
	notReady := func(w *world) {
		w.Agent = Agent{Problem: &record.Report{Reason: v1alpha1.ReasonAgentUnreachable, Message: "correct it"}}
	}
	readyAgain := change(sent(), notReady)
	readyAgain.write()
	readyAgain.Agent = oldWorld().Agent
	resentOnce := change(sent(), resend(1))
	resentOnce.write()
	resentOnce.recorded(2, wire.WrongEndpoint)
	deadline := change(sent(), func(w *world) {
		w.Delegation.CreationTimestamp, w.Delegation.Spec.DeliveryDeadline.Duration = metav1.Time{Time: start}, time.Hour
	})
	open := oldWorld().recorded(1, wire.Ambiguous).journalled(2).result(wire.SendMessage, wire.WrongEndpoint).attempt(2)
	crossNamespace := oldWorld()
	crossNamespace.Delegation.Spec.AgentRef = v1alpha1.AgentReference{Name: "finance", Namespace: "agents"}
	crossNamespace.journalled(1).result(wire.SendMessage, wire.WrongEndpoint)
	responded := func() *world { return oldWorld().journalled(1).result(wire.SendMessage, wire.WrongEndpoint) }

	const pending, reason = v1alpha1.PhasePending, v1alpha1.ReasonWrongEndpoint
	return []row{
		{name: "WrongEndpoint waits for a correction", world: responded(),
			want: Wait{}, writes: 1, phase: pending, reason: reason, check: delivered(metav1.ConditionFalse)},
		{name: "WrongEndpoint shows the agent's response and the field to correct", world: responded(),
			want: Wait{}, writes: 1, phase: pending, reason: reason,
			check: names("the detail", "spec.interfaces")},
		{name: "WrongEndpoint doesn't show the response of another namespace's agent", world: crossNamespace,
			want: Wait{}, writes: 1, phase: pending, reason: reason, check: namesNot("the detail")},
		{name: "WrongEndpoint isn't sent again by a timer", world: sent(), want: Wait{}, phase: pending, reason: reason},
		{name: "WrongEndpoint isn't sent again with new credentials", want: Wait{}, phase: pending, reason: reason,
			world: change(sent(), func(w *world) { w.Agent.Credentials = "secret-2" })},
		{
			name:   "WrongEndpoint is sent again to a corrected URL",
			want:   Call{Operation: wire.SendMessage},
			phase:  pending,
			reason: reason,
			check:  sends(2),
			world:  change(sent(), func(w *world) { w.Agent.Endpoint = "endpoint-2" }).contextFree(),
		},
		{
			name:   "WrongEndpoint is sent again in a corrected version",
			want:   Call{Operation: wire.SendMessage},
			phase:  pending,
			reason: reason,
			check:  sends(2),
			world:  change(sent(), func(w *world) { w.Agent.Version = "0.3" }),
		},
		{name: "WrongEndpoint says why its RemoteAgent isn't ready", world: change(sent(), notReady),
			want: Wait{}, writes: 1, phase: pending, reason: v1alpha1.ReasonAgentUnreachable, message: "correct it"},
		{name: "WrongEndpoint keeps waiting if its RemoteAgent is ready again but not corrected", world: readyAgain,
			want: Wait{}, writes: 1, phase: pending, reason: reason, check: names("the detail")},
		{
			name:    "WrongEndpoint is sent again if the user decides so",
			world:   change(sent(), resend(1)),
			want:    Call{Operation: wire.SendMessage},
			writes:  1,
			phase:   v1alpha1.PhaseSending,
			reason:  v1alpha1.ReasonRecovering,
			message: "resending the message",
			check:   sends(2),
		},
		{
			name:   "WrongEndpoint waits again after the resend that the user requested",
			world:  resentOnce,
			want:   Wait{},
			phase:  pending,
			reason: reason,
			check:  names("spec.interfaces"),
		},
		{
			name:    "WrongEndpoint is sent a third time if the user decides so again",
			world:   change(resentOnce.copy(), resend(2)),
			want:    Call{Operation: wire.SendMessage},
			writes:  1,
			phase:   v1alpha1.PhaseSending,
			reason:  v1alpha1.ReasonRecovering,
			message: "resending the message",
			check:   sends(3),
		},
		{
			name:    "WrongEndpoint ends at the delivery deadline",
			world:   deadline,
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseUndelivered,
			reason:  v1alpha1.ReasonUndelivered,
			message: "did not accept the message within",
		},
		{name: "WrongEndpoint loses its finalizer when it's deleted", world: sent().deleted(time.Hour),
			want: RemoveFinalizer{}, phase: pending, reason: reason},
		{
			name:   "WrongEndpoint of a replay leaves the message in doubt if an earlier attempt is in doubt",
			world:  open,
			want:   Call{Operation: wire.ListTasks},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
			check:  delivered(metav1.ConditionUnknown),
		},
	}
}

func (w *world) copy() *world {
	out := *w
	out.Delegation, out.Calls = w.Delegation.DeepCopy(), maps.Clone(w.Calls)
	return &out
}

// TestAnHourOfErrors counts the attempts at an agent that returns errors for an hour, and checks the time between the last two.
func TestAnHourOfErrors(t *testing.T) {
	for _, c := range []struct {
		name       string
		outcome    wire.Outcome
		retryAfter time.Duration
		world      func() *world
		// from and to bound the attempts of the hour: 1, 2, 4 … 16 s take half a minute, then one every 24 s, ±20 %.
		from, to int
		// rest is the least time between the last two, and most the greatest.
		rest, most time.Duration
	}{
		{
			name:    "a deduplicating agent that returns 500 gets two or three attempts a minute",
			outcome: wire.Ambiguous,
			world:   func() *world { return withGeneratedID().deduplicating() },
			from:    120,
			to:      190,
			rest:    19 * time.Second,
			most:    30 * time.Second,
		},
		{
			name:    "an agent that accepts no message gets two or three attempts a minute",
			outcome: wire.NotSent,
			world:   withGeneratedID,
			from:    120,
			to:      190,
			rest:    19 * time.Second,
			most:    30 * time.Second,
		},
		{
			name:       "an agent that returns 429 with a Retry-After of five minutes gets an attempt every five minutes",
			outcome:    wire.NotSent,
			retryAfter: 5 * time.Minute,
			world:      withGeneratedID,
			from:       12,
			to:         13,
			rest:       5 * time.Minute,
			most:       5*time.Minute + 2*time.Second,
		},
		{
			name:       "an agent that returns 503 with a Retry-After of a day gets an attempt every 15 minutes",
			outcome:    wire.NotSent,
			retryAfter: 24 * time.Hour,
			world:      withGeneratedID,
			from:       4,
			to:         5,
			rest:       15 * time.Minute,
			most:       15*time.Minute + 2*time.Second,
		},
		{
			name:    "an agent that rejects the credentials gets an attempt every five minutes",
			outcome: wire.Unauthorized,
			world:   withGeneratedID,
			from:    13,
			to:      22,
			rest:    4 * time.Minute,
			most:    6*time.Minute + 2*time.Second,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			sent := anHour(t, c.world().inOwnContext(), c.outcome, c.retryAfter)
			if len(sent) < c.from || len(sent) > c.to {
				t.Fatalf("%d attempts in an hour, want %d to %d", len(sent), c.from, c.to)
			}
			last := sent[len(sent)-1].Sub(sent[len(sent)-2])
			if last < c.rest || last > c.most {
				t.Errorf("%s between the last two attempts, want %s to %s", last, c.rest, c.most)
			}
			if even := sent[len(sent)-1].Sub(sent[len(sent)-2]) == sent[len(sent)-2].Sub(sent[len(sent)-3]); even && c.retryAfter == 0 {
				t.Error("the last two pauses are equal, want jitter")
			}
		})
	}
}

// anHour plays an hour of virtual time and returns when the attempts began.
func anHour(t *testing.T, w *world, outcome wire.Outcome, retryAfter time.Duration) []time.Time {
	t.Helper()
	var sent []time.Time
	for w.Now.Before(start.Add(time.Hour)) {
		switch step := Next(w.state()).(type) {
		case Call:
			if step.Operation == wire.Ping {
				w.pinged()
				continue
			}
			sent = append(sent, w.Now)
			step.Attempt.Started, step.Attempt.Deadline = w.Now, w.Now.Add(step.Timeout)
			if err := record.SetJournal(w.Delegation, record.Journal{Attempt: &step.Attempt}); err != nil {
				t.Fatal(err)
			}
			w.result(wire.SendMessage, outcome)
			w.Result.Attempt, w.Result.RetryAfter = step.Attempt, retryAfter
		case Update:
			w.Delegation.Status = roundTrip(t, step.Status)
			if step.WritesOutcome {
				w.Calls = nil
			}
		case Wait:
			if !step.Until.After(w.Now) {
				t.Fatalf("the decision waits until %s, which isn't after %s", step.Until, w.Now)
			}
			w.Now = step.Until
		default:
			t.Fatalf("the next step is a %T, want a Call, an Update or a Wait", step)
		}
	}
	return sent
}

// TestTwoManagersDontCorrectEachOther plays two managers whose calls get different responses. Each write of one wakes the other.
// If each wrote what only its own last call showed, they would never stop.
func TestTwoManagersDontCorrectEachOther(t *testing.T) {
	canceled := edited(oldWorld().bound(v1alpha1.TaskStateWorking), func(d *v1alpha1.Delegation) { d.Spec.Cancel = true })
	adopting := oldWorld().lookup(v1alpha1.LookupNone).recorded(1, wire.Ambiguous).at(time.Hour)
	adopting.write()
	adopting.Delegation.Spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionAdopt, TaskID: "t-9", Attempt: 1}
	unreachable := wire.Result{Outcome: wire.NotSent, Code: "ConnectionFailed"}
	for _, c := range []struct {
		name  string
		world *world
		key   CallKey
		// first and second are what the managers' calls showed.
		first, second wire.Result
	}{
		{"two managers write at most twice if only one can poll the task",
			oldWorld().bound(v1alpha1.TaskStateWorking), CallKey{wire.GetTask, "t-5a"},
			wire.Result{Outcome: wire.Accepted}, unreachable},
		{"two managers write at most twice if their requests to cancel fail in different ways",
			canceled, CallKey{wire.CancelTask, "t-5a"},
			wire.Result{Outcome: wire.Unauthorized, Code: "HTTP401"}, unreachable},
		{"two managers write at most twice if only one sees that a task can't be adopted", adopting, CallKey{wire.GetTask, "t-9"},
			wire.Result{Outcome: wire.Absent, Code: "TaskNotFound"}, unreachable},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.world.at(2 * time.Hour)
			managers := []State{c.world.state(), c.world.state()}
			for i, result := range []wire.Result{c.first, c.second} {
				managers[i].Calls = Calls{}
				managers[i].Calls.Add(c.key, &CallResult{Result: result}, c.world.Now.Add(-time.Hour))
				managers[i].Calls.Add(c.key, &CallResult{Result: result}, c.world.Now)
			}
			writes, d := 0, c.world.Delegation
			for round := range 100 {
				s := managers[round%2]
				s.Now = s.Now.Add(time.Duration(round) * 10 * time.Millisecond)
				for s.Delegation = d; ; {
					update, ok := Next(s).(Update)
					if !ok {
						break
					}
					writes++
					d = d.DeepCopy()
					d.Status, s.Delegation = update.Status, d
					s.Delegation = d
				}
				s.Calls.DropPayload()
			}
			if writes > 2 {
				t.Errorf("%d writes after one call of each manager, want at most 2", writes)
			}
		})
	}
}

// TestFoundTaskIsNeverForgotten checks that a task is looked up again, and the message isn't sent, if the write
// that binds the task conflicts.
func TestFoundTaskIsNeverForgotten(t *testing.T) {
	for _, isCanceled := range []bool{false, true} {
		w := oldWorld().at(time.Second)
		w.Delegation.Spec.Cancel = isCanceled
		if call, ok := Next(w.state()).(Call); !ok || call.Operation != wire.ListTasks {
			t.Fatalf("the first step is %+v, want ListTasks", Next(w.state()))
		}
		w.task(wire.ListTasks, "t-old", v1alpha1.TaskStateWorking, start)
		if update, ok := Next(w.state()).(Update); !ok || update.Status.TaskID != "t-old" {
			t.Fatalf("the found task isn't bound: %+v", Next(w.state()))
		}
		w.Calls.DropPayload() // the reconcile ends with the conflict
		if call, ok := Next(w.at(2 * time.Second).state()).(Call); !ok || call.Operation != wire.ListTasks {
			t.Errorf("canceled %t: the step after the conflict is %+v, want ListTasks", isCanceled, Next(w.state()))
		}
	}
}

func TestDeletionWaitsForDuplicateTasks(t *testing.T) {
	w := oldWorld().bound(v1alpha1.TaskStateCompleted)
	w.Delegation.Status.Delivery.Duplicates = []v1alpha1.DuplicateTask{{TaskID: "t-duplicate"}}
	w.deleted(0).at(time.Second)
	w.Calls = Calls{}
	w.Calls.Add(
		CallKey{wire.CancelTask, "t-duplicate"},
		&CallResult{Result: wire.Result{Outcome: wire.Ambiguous, Code: "Timeout"}},
		w.Now,
	)
	if _, ok := Next(w.state()).(Wait); !ok {
		t.Errorf("the next step is %+v, want a Wait, since the duplicate task may still run", Next(w.state()))
	}
	w.at(deletionTimeout)
	if _, ok := Next(w.state()).(RemoveFinalizer); !ok {
		t.Errorf("after %s the next step is %+v, want RemoveFinalizer", deletionTimeout, Next(w.state()))
	}
}

// TestCallsThatWaitForASlotHaveAnEnd checks that each call has a time until which it may wait for a slot. Otherwise a busy agent would
// delay deadlines.
func TestCallsThatWaitForASlotHaveAnEnd(t *testing.T) {
	seconds := int64(60)
	open := oldWorld().bound(v1alpha1.TaskStateWorking).at(10 * time.Second)
	open.Delegation.Spec.ActiveDeadlineSeconds, open.NextPoll = &seconds, open.Now
	unsent := oldWorld()
	unsent.Delegation.CreationTimestamp.Time, unsent.Delegation.Spec.DeliveryDeadline.Duration = start, time.Hour
	for name, w := range map[string]*world{"a poll": open, "a lookup": unsent} {
		if call, ok := Next(w.state()).(Call); !ok || call.Until.IsZero() {
			t.Errorf("%s: the next step is %+v, want a Call with Until", name, Next(w.state()))
		}
	}
}

// TestNoPauseForAnUnreachableAgentExceeds30Seconds plays an outage of an hour. Nothing wakes a Delegation when its agent is back.
func TestNoPauseForAnUnreachableAgentExceeds30Seconds(t *testing.T) {
	verifying := replyToJob(askingJob())
	duplicate := oldWorld().bound(v1alpha1.TaskStateCompleted)
	duplicate.Delegation.Status.Delivery.Duplicates = []v1alpha1.DuplicateTask{{TaskID: "t-5b"}}
	adopting := unknownFor(0).withSpec(func(s *v1alpha1.DelegationSpec) {
		s.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionAdopt, TaskID: "t-5a", Attempt: 1}
	})
	for name, w := range map[string]*world{
		"attempts":                         withGeneratedID(),
		"replays after a lost response":    withGeneratedID().deduplicating().recorded(1, wire.Ambiguous),
		"lookups before the first attempt": oldWorld(),
		"lookups after a lost response":    oldWorld().recorded(1, wire.Ambiguous),
		"polls that look for a reply":      replyToJob(askingJob()).sendNext(wire.Ambiguous).advance(),
		"polls that verify a question":     verifying,
		"polls of a task to adopt":         adopting,
		"requests to cancel a task":        oldWorld().bound(v1alpha1.TaskStateWorking).withCancel(),
		"requests to cancel a duplicate":   duplicate,
	} {
		t.Run(name, func(t *testing.T) {
			w.Calls = Calls{}
			for last, calls := w.Now, 0; w.Now.Before(start.Add(time.Hour)); {
				switch step := Next(w.advance().state()).(type) {
				case Call:
					if last, calls = w.Now, calls+1; calls > 1000 {
						t.Fatal("the calls have no backoff")
					}
					if step.Operation == wire.SendMessage {
						w.sendNext(wire.NotSent)
					} else {
						w.Calls.Add(
							step.Key(),
							&CallResult{
								Started: w.Now,
								Result:  wire.Result{Outcome: wire.NotSent, Code: "ConnectionFailed"},
							},
							w.Now,
						)
					}
				case Wait:
					if !step.Until.After(w.Now) || step.Until.Sub(last) > 30*time.Second {
						t.Fatalf("after the call at %s the next reconcile is at %s", last, step.Until)
					}
					w.Calls.DropPayload()
					w.Now = step.Until
				default:
					t.Fatalf("the next step is %+v, want a Call or a Wait", step)
				}
			}
		})
	}
}

func TestNoCallIsMadeWhileTheRemoteAgentHasAProblem(t *testing.T) {
	duplicate := oldWorld().bound(v1alpha1.TaskStateCompleted)
	duplicate.Delegation.Status.Delivery.Duplicates = []v1alpha1.DuplicateTask{{TaskID: "t-5b"}}
	for name, w := range map[string]*world{
		"no lookup before the next attempt": oldWorld().recorded(1, wire.NotSent).at(time.Minute).restarted(),
		"no lookup at the deliveryDeadline": expiring(oldWorld(), time.Hour).at(time.Hour),
		"no lookup of an Unknown message":   unknownFor(time.Hour),
		"no poll of a task to adopt":        unknownFor(0).resolved(v1alpha1.ResolutionAdopt, "t-5a"),
		"no cancel after a deletion":        oldWorld().bound(v1alpha1.TaskStateWorking).deleted(0),
		"no cancel of a duplicate":          duplicate,
	} {
		t.Run(name, row{world: w.withAgentProblem().advance(), want: Wait{}, ignoresStatus: true}.run)
	}
}
