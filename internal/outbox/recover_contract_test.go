// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// pointedAt has a RemoteAgent that names an endpoint now.
func (w *world) pointedAt(endpoint string) *world {
	w.Agent.Endpoint = endpoint
	return w
}

func TestAnAttemptKeepsItsEndpointAndContract(t *testing.T) {
	const authoritative, unknown, reason = v1alpha1.LookupAuthoritative, v1alpha1.PhaseUnknown, v1alpha1.ReasonOutcomeUnknown
	lost := func(w *world) *world { return w.recorded(1, wire.Ambiguous).at(time.Hour) }
	changed := func(w *world, change func(*Agent)) *world {
		change(&w.Agent)
		return w
	}
	withoutJournal := lost(oldWorld().deduplicating())
	withoutJournal.Delegation.Annotations = nil
	replayed := lost(oldWorld().deduplicating()).sendNext(wire.Ambiguous).advance()
	forgetsLater := func(a *Agent) { a.Retention, a.LookupRetention = 2*retention, 2*retention }
	forgetsEarlier := func(a *Agent) { a.Retention, a.LookupRetention = time.Minute, time.Minute }
	runRows(t,
		calling("no replay goes to another endpoint", lost(oldWorld().deduplicating()).pointedAt("endpoint-2"), wire.ListTasks),
		calling("a later promise to deduplicate permits no replay", lost(oldWorld()).deduplicating(), wire.ListTasks),
		calling("a withdrawn promise permits no replay",
			changed(lost(oldWorld().deduplicating()), func(a *Agent) { a.Deduplicates = false }), wire.ListTasks),
		calling("a longer retention doesn't apply to an earlier attempt",
			changed(lost(oldWorld().deduplicating()), forgetsLater).at(retention), wire.ListTasks),
		calling("a shorter retention applies to an earlier attempt",
			changed(lost(oldWorld().deduplicating()), forgetsEarlier), wire.ListTasks),
		calling("a replay doesn't extend the retention", replayed.at(retention), wire.ListTasks),
		calling("a lost journal permits no replay", withoutJournal, wire.ListTasks),
		resting("a later promise to list all tasks proves nothing", lost(oldWorld()).lookup(authoritative).notFound(), unknown, reason),
		resting("a lookup after the retention of the attempt proves nothing",
			changed(lost(oldWorld().lookup(authoritative)), forgetsLater).at(retention).notFound(), unknown, reason),
		resting("a lookup after today's retention proves nothing",
			changed(lost(oldWorld().lookup(authoritative)), forgetsEarlier).notFound(), unknown, reason),
		calling("an attempt that certainly failed fixes no contract",
			withGeneratedID().recorded(1, wire.NotSent).at(time.Hour).deduplicating().sendNext(wire.Ambiguous).
				advance().at(2*time.Hour),
			wire.SendMessage),
		calling("InProgress permits no replay after the retention",
			changed(oldWorld().deduplicating().recorded(1, wire.InProgress), forgetsEarlier).at(2*time.Minute), wire.ListTasks),
		calling("InProgress permits no replay an hour later", oldWorld().recorded(1, wire.InProgress).at(time.Hour), wire.ListTasks),
	)
}

func TestACallSaysNothingAboutAnotherEndpoint(t *testing.T) {
	poll, absent := CallKey{wire.GetTask, "t-5a"}, wire.Result{Outcome: wire.Absent}
	denied := oldWorld().bound(v1alpha1.TaskStateWorking).pointedAt("endpoint-2").add(poll, absent).advance().
		at(time.Hour).pointedAt("endpoint-1")
	open := oldWorld().lookup(v1alpha1.LookupAuthoritative).recorded(1, wire.Ambiguous).at(time.Hour)
	runRows(t,
		calling("a message is looked up again before it is sent to a corrected endpoint",
			oldWorld().notFound().pointedAt("endpoint-2"), wire.ListTasks),
		calling("a lookup at another endpoint doesn't prove that an attempt never arrived",
			open.pointedAt("endpoint-2").notFound().pointedAt("endpoint-1"), wire.ListTasks),
		resting("polls at another endpoint don't count for a lost task",
			denied.add(poll, absent), v1alpha1.PhaseWorking, v1alpha1.ReasonWrongEndpoint),
		calling("a reply is looked up again at a corrected endpoint",
			replyToJob(askingJob()).restarted().add(CallKey{wire.SearchTask, "t-5a"}, absent).pointedAt("endpoint-2").
				verified(),
			wire.SearchTask),
		calling("a context is listed again at a corrected endpoint", withGeneratedID().pointedAt("endpoint-2"), wire.ListContext),
	)
}

func TestTaskThatAnotherEndpointDoesNotKnow(t *testing.T) {
	denied := func(w *world) *world {
		w.pointedAt("endpoint-2").at(time.Hour).result(wire.GetTask, wire.Absent).Result.Since = start
		return w
	}
	found := oldWorld().task(wire.ListTasks, "t-5a", v1alpha1.TaskStateWorking, start).advance()
	foundElsewhere := oldWorld().recorded(1, wire.NotSent)
	editAttempt(foundElsewhere.Delegation, func(a *record.Attempt) { a.Endpoint = "endpoint-2" })
	foundElsewhere.task(wire.ListTasks, "t-5a", v1alpha1.TaskStateWorking, start).advance()
	runRows(t,
		resting("a task that an attempt has made is Stalled",
			denied(oldWorld().bound(v1alpha1.TaskStateWorking)),
			v1alpha1.PhaseWorking, v1alpha1.ReasonWrongEndpoint, stalled(true)),
		resting("a task that a lookup has found is Stalled",
			denied(found), v1alpha1.PhaseWorking, v1alpha1.ReasonWrongEndpoint, stalled(true)),
		resting("the job continues at the earlier endpoint",
			denied(oldWorld().bound(v1alpha1.TaskStateWorking)).advance().pointedAt("endpoint-1").
				polled(taskIn(v1alpha1.TaskStateWorking)),
			v1alpha1.PhaseWorking, v1alpha1.ReasonWorking),
		resting("a task that a lookup has found is Stalled at the endpoint of a failed attempt",
			denied(foundElsewhere), v1alpha1.PhaseWorking, v1alpha1.ReasonWrongEndpoint),
	)
}

func TestTheBodyIsFixedOnceAnAttemptMayHaveArrived(t *testing.T) {
	changed := func(outcome wire.Outcome) *world {
		w := oldWorld().deduplicating().recorded(1, outcome).at(time.Hour)
		w.Body.Digest = "sha256:other"
		return w
	}
	resent := unknownFor(0).resolved(v1alpha1.ResolutionResend, "").notFound()
	resent.Body.Digest = "sha256:other"
	runRows(t,
		calling("the new body is sent after an attempt that certainly failed", changed(wire.NotSent), wire.SendMessage),
		calling("an attempt in doubt is looked up", changed(wire.Ambiguous), wire.ListTasks),
		resting("an attempt in doubt that isn't found waits for the earlier body",
			changed(wire.Ambiguous).notFound(), v1alpha1.PhaseSending, v1alpha1.ReasonInputChanged),
		resting("an attempt in doubt that is found completes",
			changed(wire.Ambiguous).task(wire.ListTasks, "t-5a", v1alpha1.TaskStateCompleted, start),
			v1alpha1.PhaseCompleted,
			v1alpha1.ReasonCompleted),
		resting("the user's Resend waits for the earlier body", resent, v1alpha1.PhaseSending, v1alpha1.ReasonInputChanged),
	)
}

func TestLookupsAndPromisesHoldOnlyForOneCaller(t *testing.T) {
	rotated := oldWorld().notFound()
	rotated.Calls[CallKey{Operation: wire.ListTasks}].Credentials, rotated.Agent.Credentials = "1", "2"
	refusedEarlier := oldWorld().result(wire.ListTasks, wire.Refused)
	refusedEarlier.Calls.DropPayload()
	asOther := func(w *world) *world {
		w.Agent.Caller = "another caller"
		return w
	}
	runRows(t,
		calling("a lookup with earlier credentials is repeated", rotated, wire.ListTasks),
		calling("a lookup that was refused in an earlier reconcile is repeated before the attempt", refusedEarlier, wire.ListTasks),
		calling("another caller sends no replay",
			asOther(oldWorld().deduplicating().recorded(1, wire.Ambiguous).at(time.Hour)), wire.ListTasks),
		resting("another caller's lookup proves nothing",
			asOther(oldWorld().lookup(v1alpha1.LookupAuthoritative).recorded(1, wire.Ambiguous).at(time.Hour).notFound()),
			v1alpha1.PhaseUnknown, v1alpha1.ReasonOutcomeUnknown),
	)
}

func TestAbsenceIsProofOnlyIfNothingSuggestsAnArrival(t *testing.T) {
	const authoritative = v1alpha1.LookupAuthoritative
	const consistent = timeout + consistencyDelay
	lost := oldWorld().lookup(authoritative).recorded(1, wire.Ambiguous).at(consistent)
	responded := oldWorld().lookup(authoritative).journalled(1).result(wire.SendMessage, wire.Accepted)
	responded.Result.DirectMessage = new("paid")
	lostReply := func(changes ...func(*wire.Task)) *world {
		return replyToJob(askingJob(changes...)).lookup(authoritative).sendNext(wire.Ambiguous).advance().at(consistent)
	}
	asked := withTime(0)
	unchanged := askingTask(firstQuestion, asked, withHistory())
	unknown := func(name string, w *world) row {
		return resting(name, w, v1alpha1.PhaseUnknown, v1alpha1.ReasonOutcomeUnknown)
	}
	runRows(t,
		calling("a lookup that began before the consistency delay is repeated",
			lost.notFound().begunAt(consistent-time.Second), wire.ListTasks),
		resting("a message that got a direct response before a restore isn't sent again",
			responded.advance().restored().at(time.Hour).notFound(),
			v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted),
		calling("a reply is sent again if the task is unchanged", lostReply(asked).polled(unchanged), wire.SendMessage),
		calling("a poll that began before the consistency delay is repeated",
			lostReply(asked).polled(unchanged).begunAt(consistent-time.Second), wire.GetTask),
		unknown("a reply is Unknown if the question has another timestamp",
			lostReply(asked).polled(askingTask(firstQuestion, withTime(time.Second), withHistory()))),
		unknown("a reply is Unknown if the question had no timestamp", lostReply().polled(askingTask(firstQuestion, withHistory()))),
		unknown("a reply is Unknown if the task works",
			lostReply(asked).polled(taskIn(v1alpha1.TaskStateWorking, asked, withHistory()))),
	)
}
