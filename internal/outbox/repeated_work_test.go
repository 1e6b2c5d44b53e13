// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
)

func TestAnAgentSpeaksOnlyForOneCallerAndOneMoment(t *testing.T) {
	rotated := newWorld().notFound()
	rotated.Calls[CallKey{Operation: ListTasks}].Credentials, rotated.Agent.Credentials = "1", "2"
	refusedEarlier := newWorld().result(ListTasks, wire.Refused)
	refusedEarlier.Calls.DropPayload()
	asOther := func(w *world) *world {
		w.Agent.Caller = "another caller"
		return w
	}
	runRows(t,
		calling("a lookup with earlier credentials is repeated", rotated, ListTasks),
		calling("a lookup that was refused in an earlier pass is repeated before the attempt", refusedEarlier, ListTasks),
		calling("another caller sends no copy", asOther(newWorld().deduplicating().recorded(1, wire.Ambiguous).at(time.Hour)), ListTasks),
		resting("another caller's lookup proves nothing",
			asOther(newWorld().lookup(v1alpha1.LookupAuthoritative).recorded(1, wire.Ambiguous).at(time.Hour).notFound()),
			v1alpha1.PhaseUnknown, v1alpha1.ReasonOutcomeUnknown),
	)
}

func TestFoundTaskIsNotSentAgainAfterARestoreWithoutStatus(t *testing.T) {
	w := newWorld().task(ListTasks, "t-5a", v1alpha1.TaskStateCompleted, start).advance().restored().at(time.Hour).notFound()
	runRows(t, resting("the agent has forgotten the task", w, v1alpha1.PhaseUnknown, v1alpha1.ReasonOutcomeUnknown))
}

func TestRefinementOfAFailedJobIsLookedUpInAllContexts(t *testing.T) {
	w := newWorld()
	w.Delegation.Spec.ContextID, w.Delegation.Spec.Refines = "", []v1alpha1.DelegationReference{{Name: "draft"}}
	w.Related.Refined = []*v1alpha1.Delegation{failedJob().Delegation}
	if call, ok := Next(w.State).(Call); !ok || call.Operation != ListTasks || call.Query.ContextID != "" {
		t.Errorf("the next step is %+v, want a lookup without a context", Next(w.State))
	}
}

func TestRetryNeedsForceIfADuplicateHasCompleted(t *testing.T) {
	d := failedJob().Delegation
	d.Status.Delivery.Duplicates = []v1alpha1.DuplicateTask{
		{TaskID: "t-5b", Cancellation: v1alpha1.CancellationRefused, State: v1alpha1.TaskStateCompleted},
	}
	if !NeedsForce(d) {
		t.Error("the retry needs no force")
	}
}

func TestTaskWithoutHistoryInTheGeneratedContextHoldsTheMessageBack(t *testing.T) {
	rebuilt := func() *world {
		return newWorld().withSpec(func(s *v1alpha1.DelegationSpec) { s.ContextID = "" }).notFound().code(wire.CodeHistoryMissing)
	}
	runRows(t,
		resting("only force sends it", rebuilt(), v1alpha1.PhaseUndelivered, v1alpha1.ReasonEarlierDeliveryUnknown),
		calling("an agent that deduplicates gets it", rebuilt().deduplicating(), SendMessage),
	)
}

func TestJobWhoseTaskWasLostIsNotSentAgainAfterARestoreWithoutStatus(t *testing.T) {
	poll, lost := CallKey{GetTask, "t-5a"}, wire.Exchange{Outcome: wire.Absent}
	w := newWorld().deduplicating().bound(v1alpha1.TaskStateWorking).add(poll, lost).at(taskLostAfter).add(poll, lost).advance()
	runRows(t, resting("the agent had promised to deduplicate", w.restored().at(time.Hour).notFound(),
		v1alpha1.PhaseUnknown, v1alpha1.ReasonOutcomeUnknown))
}
