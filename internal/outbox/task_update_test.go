// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

func TestNextStepAfterAPollOfARunningTask(t *testing.T) {
	runCases(t, map[string]testCase{
		"a working task waits for its next poll": {
			given:      workForAnHour,
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
		"a poll without news isn't written": {
			given: func(w *world) {
				workForAnHour(w)
				pollState(w, v1alpha1.TaskStateWorking, start.Add(time.Minute))
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
		"the message of a failed task is its cause": {
			given: func(w *world) {
				workForAnHour(w)
				pollState(w, v1alpha1.TaskStateFailed, start.Add(time.Minute))
				w.Result.Task.Message = "Out of quota"
			},
			wantPhase:   v1alpha1.PhaseFailed,
			wantReason:  v1alpha1.ReasonFailed,
			wantMessage: []string{"failed: Out of quota"},
		},
		"the last words of a task that fails without a message are labeled": {
			given: func(w *world) {
				workForAnHour(w)
				pollState(w, v1alpha1.TaskStateFailed, start.Add(time.Minute))
				w.Result.Task.Message = "Looking up the order"
				onlyInHistory(w.Result.Task)
			},
			wantPhase:   v1alpha1.PhaseFailed,
			wantReason:  v1alpha1.ReasonFailed,
			wantMessage: []string{"no reason given; last words: Looking up the order"},
		},
		"a question is written with the reference that a reply needs": {
			given: func(w *world) {
				workForAnHour(w)
				pollState(w, v1alpha1.TaskStateInputRequired, start.Add(time.Minute))
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseInputRequired,
			wantReason:  v1alpha1.ReasonInputRequired,
			wantMessage: []string{"continues: {name: reconcile, digest: "},
		},
		"a request for credentials is written with the advice to use a Secret": {
			given: func(w *world) {
				workForAnHour(w)
				pollState(w, v1alpha1.TaskStateAuthRequired, start.Add(time.Minute))
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseAuthRequired,
			wantReason:  v1alpha1.ReasonInputRequired,
			wantMessage: []string{"valueFrom.secretKeyRef"},
		},
		"a task that works again after its question is Working": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateInputRequired)
				pollState(w, v1alpha1.TaskStateWorking, start.Add(time.Minute))
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
		"a poll that shows another taskId isn't written": {
			given: func(w *world) {
				workForAnHour(w)
				pollState(w, v1alpha1.TaskStateCompleted, start.Add(time.Minute))
				w.Result.Task.ID = "t-other"
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
		"an unknown task state counts as Working": {
			given: func(w *world) {
				workForAnHour(w)
				pollState(w, "completed", start.Add(time.Minute))
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
	})
}

func TestNextStepAfterAPollThatMayBeStale(t *testing.T) {
	runCases(t, map[string]testCase{
		"ignores an older timestamp": {
			given: func(w *world) {
				workForAnHour(w)
				pollState(w, v1alpha1.TaskStateInputRequired, start.Add(-time.Second))
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
		"accepts an older timestamp if only the one on record is far in the future": {
			given: func(w *world) {
				workForAnHour(w)
				w.Delegation.Status.StateTime = &metav1.MicroTime{Time: start.AddDate(1, 0, 0)}
				pollState(w, v1alpha1.TaskStateInputRequired, start.Add(time.Minute))
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonInputRequired,
		},
		"ignores an older timestamp if both are far in the future": {
			given: func(w *world) {
				workForAnHour(w)
				w.Delegation.Status.StateTime = &metav1.MicroTime{Time: start.AddDate(1, 0, 0)}
				pollState(w, v1alpha1.TaskStateInputRequired, start.AddDate(0, 6, 0))
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
		"ignores a return to Submitted without a timestamp": {
			given: func(w *world) {
				workForAnHour(w)
				pollState(w, v1alpha1.TaskStateSubmitted, time.Time{})
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
		"accepts a completed task with an older timestamp": {
			given: func(w *world) {
				workForAnHour(w)
				pollState(w, v1alpha1.TaskStateCompleted, start.Add(-time.Hour))
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
		},
		"accepts a failed task without a timestamp": {
			given: func(w *world) {
				workForAnHour(w)
				pollState(w, v1alpha1.TaskStateFailed, time.Time{})
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonFailed,
		},
	})
}

func TestNextStepAfterTheTaskHasEnded(t *testing.T) {
	endTaskAs := func(state v1alpha1.TaskState) func(*world) {
		return func(w *world) {
			workForAnHour(w)
			pollState(w, state, start.Add(time.Minute))
		}
	}

	runCases(t, map[string]testCase{
		"a completed task ends the Delegation as Completed": {
			given:      endTaskAs(v1alpha1.TaskStateCompleted),
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
		},
		"a failed task ends the Delegation as Failed": {
			given:      endTaskAs(v1alpha1.TaskStateFailed),
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonFailed,
		},
		"a rejected task ends the Delegation as Rejected": {
			given:      endTaskAs(v1alpha1.TaskStateRejected),
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseRejected,
			wantReason: v1alpha1.ReasonRejected,
		},
		"a canceled task ends the Delegation as Canceled": {
			given:      endTaskAs(v1alpha1.TaskStateCanceled),
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseCanceled,
			wantReason: v1alpha1.ReasonCanceledByAgent,
		},
		"a finished Delegation causes no call and no write": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateCompleted)
				w.SetClock(time.Hour)
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
		},
		"a finished Delegation ignores a later poll": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateCompleted)
				pollState(w, v1alpha1.TaskStateWorking, start.Add(time.Minute))
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
		},
		"a finished Delegation notes the generation of an edited spec": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateCompleted)
				w.Delegation.Generation = 2
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
		},
	})
}

func TestQuestionWithATimeBeforeTheLastStateIsShownIfPollsKeepShowingIt(t *testing.T) {
	w := newPolledWorld(t)
	question := questionResult("Which account?", withTime(-9*time.Hour), withHistory())

	pollAndSettle(w, time.Minute, question)
	w.ExpectReason(v1alpha1.ReasonWorking)

	pollAndSettle(w, time.Minute+oldQuestionAfter, question)
	w.ExpectReason(v1alpha1.ReasonInputRequired)
}

func TestEarlierQuestionOfALaggingReplicaIsNotAskedAgain(t *testing.T) {
	w := newPolledWorld(t)
	first := questionResult("Pay 4711?", withTime(time.Minute), withHistory())
	pollAndSettle(w, time.Minute, first)
	pollAndSettle(w, 2*time.Minute, pollResult(taskIn(v1alpha1.TaskStateWorking, withTime(2*time.Minute))))

	pollAndSettle(w, 3*time.Minute, first)
	pollAndSettle(w, 30*time.Minute, first)
	w.ExpectReason(v1alpha1.ReasonWorking)

	// A new question counts although its timestamp is even older.
	second := questionResult("Pay 4712?", withTime(0), withHistory("m-reply"))
	pollAndSettle(w, 31*time.Minute, second)
	pollAndSettle(w, 32*time.Minute, second)
	w.ExpectReason(v1alpha1.ReasonInputRequired, "question 2")
}

// workForAnHour binds a working task with the timestamp start, and lets an hour pass.
func workForAnHour(w *world) {
	w.t.Helper()

	w.BindTask(v1alpha1.TaskStateWorking)
	w.SetClock(time.Hour)
}

// pollState makes a poll that shows the task in a state, with the agent's timestamp.
func pollState(w *world, state v1alpha1.TaskState, timestamp time.Time) {
	w.RespondWithTask(wire.GetTask, defaultTaskID, state)
	w.Result.Task.Timestamp = timestamp
}

// newPolledWorld returns a job with a working task, for a series of pollAndSettle.
func newPolledWorld(t *testing.T) *world {
	t.Helper()

	w := newWorld(t)
	w.BindTask(v1alpha1.TaskStateWorking)
	w.FindContextFree()

	return w
}

// pollAndSettle polls the task in a new reconcile, at an offset from start, and applies the writes that follow.
func pollAndSettle(w *world, after time.Duration, result wire.Result) {
	w.t.Helper()

	w.EndReconcile()
	w.SetClock(after)
	w.AddTaskCall(wire.GetTask, defaultTaskID, result)
	w.Settle()
}

// pollResult returns the result of a call that shows the task.
func pollResult(task *wire.Task) wire.Result {
	return wire.Result{Outcome: wire.Accepted, Task: task}
}

// questionResult returns the result of a poll that shows a question without a messageId.
func questionResult(text string, changes ...func(*wire.Task)) wire.Result {
	task := askingTask(text, changes...)
	task.MessageID = ""

	return pollResult(task)
}
