// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"fmt"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestDuplicateTaskIsReportedWithItsState(t *testing.T) {
	tests := map[string]struct {
		cancelOutcome    wire.Outcome
		state            v1alpha1.TaskState
		wantCancellation v1alpha1.Cancellation
	}{
		"a canceled duplicate has accepted the request": {
			cancelOutcome:    wire.Accepted,
			state:            v1alpha1.TaskStateCanceled,
			wantCancellation: v1alpha1.CancellationAccepted,
		},
		"a duplicate that hasn't stopped yet has accepted the request": {
			cancelOutcome:    wire.Accepted,
			state:            v1alpha1.TaskStateWorking,
			wantCancellation: v1alpha1.CancellationAccepted,
		},
		"a completed duplicate has refused the request": {
			cancelOutcome:    wire.Refused,
			state:            v1alpha1.TaskStateCompleted,
			wantCancellation: v1alpha1.CancellationRefused,
		},
		"a completed duplicate has refused the request even if the agent returns no error": {
			cancelOutcome:    wire.Accepted,
			state:            v1alpha1.TaskStateCompleted,
			wantCancellation: v1alpha1.CancellationRefused,
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.BindTask(v1alpha1.TaskStateCompleted)
			w.AddDuplicate("t-5b")

			duplicate := &wire.Task{ID: "t-5b", State: test.state}
			w.AddTaskCall(wire.CancelTask, "t-5b", wire.Result{Outcome: test.cancelOutcome, Task: duplicate})
			w.Settle()

			want := v1alpha1.DuplicateTask{TaskID: "t-5b", State: test.state, Cancellation: test.wantCancellation}
			assert.Same(t, "the duplicate", w.Delegation.Status.Delivery.Duplicates[0], want)
		})
	}
}

func TestFoundTaskOfAnotherDelegationIsNoDuplicate(t *testing.T) {
	w := newWorld(t)
	w.Related.InContext = []*v1alpha1.Delegation{{Status: v1alpha1.DelegationStatus{TaskID: "t-follow-up"}}}

	w.FindTask(defaultTaskID, v1alpha1.TaskStateCompleted)
	w.Result.OtherTaskIDs = []string{"t-follow-up", "t-copy"}
	w.Settle()

	if got := w.Delegation.Status.Delivery.Duplicates; len(got) != 1 || got[0].TaskID != "t-copy" {
		t.Errorf("the duplicates are %+v, want only t-copy", got)
	}
}

func TestWhichTaskOfAJobIsCanceled(t *testing.T) {
	runCases(t, map[string]testCase{
		"a canceled duplicate doesn't count as a request to cancel the first task": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateWorking)
				w.Cancel()
				w.Respond(wire.CancelTask, wire.Accepted)
				w.SetCallTask("t-5b")
			},
			wantWrites: new(0),
			wantCall:   wire.CancelTask,
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
		"a canceled duplicate doesn't remove the finalizer of a deleted Delegation with a working task": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateWorking)
				w.DeleteAt(0)
				w.Respond(wire.CancelTask, wire.Accepted)
				w.SetCallTask("t-5b")
			},
			wantWrites: new(0),
			wantCall:   wire.CancelTask,
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
		"a task that a lookup lists twice isn't canceled as its own duplicate": {
			given: func(w *world) {
				w.FindTask(defaultTaskID, v1alpha1.TaskStateWorking)
				w.Result.OtherTaskIDs = []string{defaultTaskID}
			},
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
		"a duplicate in a late response for the bound task is canceled": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateWorking)
				w.Delegation.Status.RecoveredBy = v1alpha1.RecoveredByLookup

				w.RespondWithTask(wire.SendMessage, defaultTaskID, v1alpha1.TaskStateCompleted)
				w.Result.OtherTaskIDs = []string{"t-5b"}
			},
			wantCall: wire.CancelTask,
		},
		"a deletion cancels the task of a retry that a lookup has found": {
			given: func(w *world) {
				w.FailWithRetriesLeft()
				w.SetClock(retryDue)
				w.Settle()

				w.FindTask("t-5b", v1alpha1.TaskStateWorking)
				w.Settle()

				w.DeleteAt(retryDue)
			},
			wantCall: wire.CancelTask,
		},
	})
}

func TestDeletionWaitsForDuplicateTasks(t *testing.T) {
	w := newWorld(t)
	w.BindTask(v1alpha1.TaskStateCompleted)
	w.AddDuplicate("t-duplicate")
	w.DeleteAt(0)

	w.SetClock(time.Second)
	w.AddTaskCall(wire.CancelTask, "t-duplicate", wire.Result{Outcome: wire.Ambiguous, Code: wire.CodeTimeout})
	assert.Equal(t, "the step while the duplicate may still run", describeStep(Next(w.state())), "Wait")

	w.SetClock(deletionTimeout)
	assert.Equal(t, "the step after the deletion timeout", describeStep(Next(w.state())), "RemoveFinalizer")
}

func TestAgentThatRespondsToACancelWithAnErrorIsQuoted(t *testing.T) {
	tests := map[string]func(w *world){
		"after spec.cancel": func(w *world) { w.Cancel() },
		"after a deletion":  func(w *world) { w.DeleteAt(time.Minute) },
	}

	for name, stop := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.BindTask(v1alpha1.TaskStateWorking)
			stop(w)

			for request := range 3 {
				w.SetClock(time.Duration(1+request) * time.Minute)
				assert.Equal(t, "the next call", nextStep[Call](w).Operation, wire.CancelTask)

				text := fmt.Sprintf("Cancellation is not supported (request %d)", request)
				w.AddTaskCall(wire.CancelTask, defaultTaskID, agentError(text))
				w.Settle()

				w.ExpectReason(v1alpha1.ReasonCancelRefused, "Cancellation is not supported (request 0)")
			}
		})
	}
}
