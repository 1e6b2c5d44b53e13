// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// named returns the world's Delegation as another one, which was created so much later.
func (w *world) named(name string, later time.Duration) *v1alpha1.Delegation {
	d := w.Delegation.DeepCopy()
	d.Name, d.UID, d.CreationTimestamp.Time = name, types.UID("uid-"+name), d.CreationTimestamp.Add(later)
	return d
}

func (w *world) beside(others ...*v1alpha1.Delegation) *world {
	w.Related.InContext = others
	return w
}

// inOwnContext leaves the context to the operator.
func (w *world) inOwnContext() *world {
	return w.withSpec(func(s *v1alpha1.DelegationSpec) { s.ContextID = "" })
}

func waitingInContext() *world {
	return withGeneratedID().beside(newWorld().bound(v1alpha1.TaskStateWorking).named("first", -time.Hour)).advance()
}

func TestMessagesOfAContextAreSerialized(t *testing.T) {
	waits := func(name string, w *world, message string) row {
		return resting(name, w, v1alpha1.PhasePending, v1alpha1.ReasonWaitingForContext, names(message))
	}
	bound := func(state v1alpha1.TaskState) *v1alpha1.Delegation {
		return newWorld().bound(state).named("other", time.Minute)
	}
	older := func(w *world) *v1alpha1.Delegation { return w.advance().named("other", -time.Minute) }
	suspended := func() *world {
		return withGeneratedID().withSpec(func(s *v1alpha1.DelegationSpec) { s.Suspend = true })
	}
	withoutInput := withGeneratedID()
	withoutInput.Body.Problem = &record.Report{Reason: v1alpha1.ReasonObjectNotFound, Message: "create it"}
	owner := suspended().named("other", time.Minute)
	owner.Spec.ContextID = ""
	intruder := withGeneratedID().withSpec(func(s *v1alpha1.DelegationSpec) {
		s.ContextID = address(owner, relatedObjects{}, false).ContextID
	})
	asking := bound(v1alpha1.TaskStateInputRequired)
	runRows(t,
		waits("a message waits for a task that asks", withGeneratedID().beside(asking), "Delegation other is ahead"),
		waits("a message waits for a task that works", withGeneratedID().beside(bound(v1alpha1.TaskStateWorking)), "other"),
		waits("a message waits for an attempt in doubt",
			withGeneratedID().beside(newWorld().journalled(1).named("other", time.Minute)), "other"),
		waits("a message waits for an Unknown one", withGeneratedID().beside(unknownFor(0).named("other", time.Minute)), "other"),
		waits("a message whose attempt has failed waits too",
			newWorld().recorded(1, wire.NotSent).at(time.Minute).beside(asking), "other"),
		waits("a message waits for an older message that is ready",
			withGeneratedID().beside(withGeneratedID().named("other", -time.Minute)), "other"),
		waits("a message waits for the one before it in the queue",
			withGeneratedID().
				beside(asking, waitingInContext().named("second", -2*time.Minute), waitingInContext().named("third", -time.Minute)),
			"third"),
		waits("a message waits for the one that its context was generated for, even if that is suspended",
			intruder.beside(owner), "other"),
		calling("a task that has ended holds nothing back",
			withGeneratedID().beside(bound(v1alpha1.TaskStateFailed)), wire.SendMessage),
		calling("an abandoned attempt holds nothing back",
			withGeneratedID().beside(older(unknownFor(0).resolved(v1alpha1.ResolutionAbandon, ""))), wire.SendMessage),
		calling("a younger message holds nothing back",
			withGeneratedID().beside(withGeneratedID().named("other", time.Minute)), wire.SendMessage),
		calling("a suspended message holds nothing back", withGeneratedID().beside(older(suspended())), wire.SendMessage),
		calling("a message that waits for an input holds nothing back",
			withGeneratedID().beside(older(withoutInput)), wire.SendMessage),
		calling("a replay of an attempt in doubt never waits",
			newWorld().deduplicating().recorded(1, wire.Ambiguous).at(time.Minute).beside(asking), wire.SendMessage),
	)
}

func TestContextIsListedAtTheAgent(t *testing.T) {
	unlisted := func(w *world) *world {
		delete(w.Calls, CallKey{Operation: wire.ListContext})
		return w
	}
	listed := func(w *world, result wire.Result) *world { return w.add(CallKey{Operation: wire.ListContext}, result) }
	generated := func(w *world) *world { return unlisted(w.inOwnContext()) }
	open := wire.Result{Outcome: wire.Accepted, OtherTaskIDs: []string{"t-orphan"}}
	unreadable := wire.Result{Outcome: wire.Accepted, OtherTaskIDs: []string{"t-orphan"}, Code: wire.CodeHistoryMissing}
	failed := wire.Result{Outcome: wire.Ambiguous, Code: "HTTP500"}
	earlierReconcile, lookedUpEarlier := withGeneratedID(), newWorld().notFound()
	lookedUpEarlier.Calls.DropPayload()
	earlierReconcile.Calls.DropPayload()
	waited := listed(withGeneratedID(), open).advance()
	waited.Calls.DropPayload()
	const pending, waiting = v1alpha1.PhasePending, v1alpha1.ReasonWaitingForContext
	runRows(t,
		calling("a context that the spec names is listed",
			unlisted(withGeneratedID()), wire.ListContext, func(t *testing.T, step Step, _ *v1alpha1.DelegationStatus) {
				if call, _ := step.(Call); !call.NeedsFreeContext || call.Envelope.ContextID != "c-recon-09" {
					t.Errorf("the listing doesn't reserve its context: %+v", call)
				}
			}),
		calling("a generated context is listed if the lookup is from an earlier reconcile",
			generated(lookedUpEarlier), wire.ListContext),
		calling("a listing of an earlier reconcile is repeated", earlierReconcile, wire.ListContext),
		resting("an unfinished task holds the message back", listed(withGeneratedID(), open), pending, waiting, names("t-orphan")),
		calling("that context is listed again", waited.at(time.Minute), wire.ListContext),
		resting("a listing that keeps failing stalls the message", listed(listed(withGeneratedID(), failed).at(time.Hour), failed),
			pending, v1alpha1.ReasonAgentError, stalled(true), names("taskLookup", "repeats the work")),
		calling("an agent that lists no tasks holds nothing back",
			listed(withGeneratedID(), wire.Result{Outcome: wire.Refused, Code: wire.CodeLookupUnsupported}),
			wire.SendMessage),
		calling("nor does an agent that refuses the listing otherwise",
			listed(withGeneratedID(), wire.Result{Outcome: wire.Refused, Code: "InvalidParams"}), wire.SendMessage),
		calling("an agent without lookups isn't asked", unlisted(withGeneratedID().lookup(v1alpha1.LookupNone)), wire.Ping),
		calling("a context that derives from the UID isn't listed", generated(withGeneratedID()), wire.Ping),
		calling("that context is listed for a retry, since others may have used it after the end",
			unlisted(withGeneratedID().inOwnContext().withNotAfter(0).advance().requestRetry().planBeginRetry().contextFree()),
			wire.ListContext),
		calling("that context is listed if the spec names it", unlisted(withGeneratedID().withSpec(func(s *v1alpha1.DelegationSpec) {
			s.ContextID = record.GenerateContextID("books", "uid-1")
		})), wire.ListContext),
		calling("a generated context isn't listed again if the lookup found it empty",
			generated(newWorld().notFound()), wire.SendMessage),
		calling("a generated context is listed if the lookup found a task in it",
			generated(newWorld().deduplicating().result(wire.ListTasks, wire.Absent).code(wire.CodeHistoryMissing)), wire.ListContext),
		calling("a task that may be the message's own is recovered by a replay",
			listed(newWorld().deduplicating().notFound(), unreadable), wire.SendMessage),
		resting("that task holds back a message with a new id",
			listed(withGeneratedID().deduplicating(), unreadable), pending, waiting),
	)
}

func TestOnlyTheNextMessagesOfAQueueAreWoken(t *testing.T) {
	var queue []*v1alpha1.Delegation
	for i, name := range []string{"a", "b", "c", "d"} {
		queue = append(queue, waitingInContext().named(name, time.Duration(i)*time.Minute))
	}
	got := NextInContext(record.Summarize(queue[1]), summarize(queue...))
	if len(got) != 2 || got[0].UID != queue[0].UID || got[1].UID != queue[2].UID {
		t.Errorf("a change of b wakes %d messages, want a and c", len(got))
	}
}

func TestMessageWaitsForAnyUnfinishedTaskInItsContext(t *testing.T) {
	found := newWorld().task(wire.ListTasks, "t-5a", v1alpha1.TaskStateWorking, start).advance().named("younger", time.Minute)
	listed := func(w *world, code wire.Code) *world {
		return w.notFound().
			add(CallKey{Operation: wire.ListContext}, wire.Result{Outcome: wire.Accepted, Code: code, OtherTaskIDs: []string{"t-other"}})
	}
	waiting := func(name string, w *world) row {
		return resting(name, w, v1alpha1.PhasePending, v1alpha1.ReasonWaitingForContext)
	}
	runRows(t,
		waiting("a task that a younger Delegation has found", withGeneratedID().beside(found)),
		waiting("another message's task at an agent that deduplicates", listed(newWorld().deduplicating(), "")),
		waiting("a task without a history at an agent that doesn't deduplicate", listed(newWorld(), wire.CodeHistoryMissing)),
	)
}
