// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"fmt"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestASecondTaskOfTheMessage(t *testing.T) {
	runCases(t, map[string]testCase{
		"is canceled, and the first stays bound": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.JournalAttempt(2)
				w.RespondWithTask(wire.SendMessage, defaultTaskID, v1alpha1.TaskStateWorking)
				w.Result.Attempt.Number = 2
				w.Result.OtherTaskIDs = []string{"t-5b", defaultTaskID}
			},
			wantWrites:     new(1),
			wantCall:       wire.CancelTask,
			wantPhase:      v1alpha1.PhaseWorking,
			wantReason:     v1alpha1.ReasonWorking,
			wantCallTaskID: "t-5b",
			wantTaskID:     new(defaultTaskID),
		},
		"is canceled if it arrives in a late response": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateWorking)
				w.RespondWithTask(wire.SendMessage, "t-5b", v1alpha1.TaskStateWorking)
			},
			wantWrites:     new(1),
			wantCall:       wire.CancelTask,
			wantPhase:      v1alpha1.PhaseWorking,
			wantReason:     v1alpha1.ReasonWorking,
			wantCallTaskID: "t-5b",
			wantTaskID:     new(defaultTaskID),
		},
		"doesn't delay the polls of the first if it can't be canceled": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateWorking)
				w.AddDuplicate("t-5b")
				w.Respond(wire.CancelTask, wire.Ambiguous)
				w.SetCallTask("t-5b")
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
		"is canceled only once": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateCompleted)
				w.AddDuplicate("t-5b")
				w.Respond(wire.CancelTask, wire.Accepted)
				w.SetCallTask("t-5b")
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
		},
	})
}

func TestRetryBeginsAfterADuplicateHasEndedWithoutAResult(t *testing.T) {
	for _, state := range []v1alpha1.TaskState{v1alpha1.TaskStateCanceled, v1alpha1.TaskStateFailed} {
		t.Run(string(state), func(t *testing.T) {
			w := newWorld(t)
			w.FailWithRetriesLeft()
			w.AddDuplicate("t-5b")
			w.SetClock(retryDue)

			w.AddTaskCall(wire.CancelTask, "t-5b", wire.Result{Outcome: wire.Accepted, Task: &wire.Task{ID: "t-5b", State: state}})
			w.Settle()

			assert.Equal(t, "the number of the retry", w.Delegation.Status.Delivery.Retry, 1)
		})
	}
}

func TestRetryNeedsForceIfADuplicateMayHaveDoneTheWork(t *testing.T) {
	responsesToTheCancel := map[string]wire.Result{
		"it has completed": {
			Outcome: wire.Refused,
			Task:    &wire.Task{ID: "t-5b", State: v1alpha1.TaskStateCompleted},
		},
		"it still works after its cancellation was accepted": {
			Outcome: wire.Accepted,
			Task:    &wire.Task{ID: "t-5b", State: v1alpha1.TaskStateWorking},
		},
		"the agent can't cancel tasks": {Outcome: wire.Refused},
		"the agent has lost it":        {Outcome: wire.Absent},
		"its cancellation has failed":  {Outcome: wire.Ambiguous},
	}

	for name, response := range responsesToTheCancel {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.FailWithRetriesLeft()
			w.AddDuplicate("t-5b")
			w.SetClock(retryDue)

			w.AddTaskCall(wire.CancelTask, "t-5b", response)
			w.Settle()

			assert.Equal(t, "the phase", w.Delegation.Status.Phase, v1alpha1.PhaseFailed)
			assert.Equal(t, "NeedsForce", w.Delegation.Status.RetryNeedsForce, true)
		})
	}
}

func TestForcedRetryDoesNotWaitForTheCancellationOfADuplicate(t *testing.T) {
	w := newWorld(t)
	w.FailForGood()
	w.AddDuplicate("t-5b")
	w.AddTaskCall(wire.CancelTask, "t-5b", wire.Result{Outcome: wire.Ambiguous})

	w.Delegation.Spec.RetryRequest = &v1alpha1.RetryRequest{Number: 1, MessageID: "m-71", Force: true}
	w.Settle()

	assert.Equal(t, "the number of the retry", w.Delegation.Status.Delivery.Retry, 1)
}

func TestDuplicatesStayWithinTheBoundOfTheAPI(t *testing.T) {
	status := &statusDraft{}

	for i := range 1000 {
		status.addDuplicate(fmt.Sprint("t-", i))
	}

	assert.Equal(t, "the number of duplicates", len(status.Delivery.Duplicates), 100)
}
