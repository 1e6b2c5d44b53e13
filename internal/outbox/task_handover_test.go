// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestResponseCountsAfterAHandover(t *testing.T) {
	tests := map[string]struct {
		// found is the task that the successor's lookup has found, if any.
		found     *wire.Task
		response  wire.Result
		wantPhase v1alpha1.Phase
	}{
		"a result completes the job": {
			response:  wire.Result{Outcome: wire.Accepted, Task: taskIn(v1alpha1.TaskStateCompleted, withDraft("report"))},
			wantPhase: v1alpha1.PhaseCompleted,
		},
		"a result completes a task that was found": {
			found:     taskIn(v1alpha1.TaskStateWorking),
			response:  wire.Result{Outcome: wire.Accepted, Task: taskIn(v1alpha1.TaskStateCompleted, withDraft("report"))},
			wantPhase: v1alpha1.PhaseCompleted,
		},
		"a result completes a task that was found completed without one": {
			found:     taskIn(v1alpha1.TaskStateCompleted),
			response:  wire.Result{Outcome: wire.Accepted, Task: taskIn(v1alpha1.TaskStateCompleted, withDraft("report"))},
			wantPhase: v1alpha1.PhaseCompleted,
		},
		"a response without a result ends the wait for one": {
			found:     taskIn(v1alpha1.TaskStateCompleted),
			response:  wire.Result{Outcome: wire.Accepted, Task: taskIn(v1alpha1.TaskStateCompleted)},
			wantPhase: v1alpha1.PhaseCompleted,
		},
		"a direct message ends the wait for a result": {
			found:     taskIn(v1alpha1.TaskStateCompleted),
			response:  wire.Result{Outcome: wire.Accepted, DirectMessage: new("paid")},
			wantPhase: v1alpha1.PhaseCompleted,
		},
		"a question is shown": {
			response:  wire.Result{Outcome: wire.Accepted, Task: askingTask("Pay?")},
			wantPhase: v1alpha1.PhaseInputRequired,
		},
		"a question of a task that was found is shown": {
			found:     taskIn(v1alpha1.TaskStateWorking),
			response:  wire.Result{Outcome: wire.Accepted, Task: askingTask("Pay?")},
			wantPhase: v1alpha1.PhaseInputRequired,
		},
		"a question that was found without its text isn't counted twice": {
			found:     askingTask("", withoutMessage),
			response:  wire.Result{Outcome: wire.Accepted, Task: askingTask("Pay?")},
			wantPhase: v1alpha1.PhaseInputRequired,
		},
		"a direct message completes the job": {
			response:  wire.Result{Outcome: wire.Accepted, DirectMessage: new("paid")},
			wantPhase: v1alpha1.PhaseCompleted,
		},
		"a direct message completes a job whose placeholder task was found": {
			found:     taskIn(v1alpha1.TaskStateWorking),
			response:  wire.Result{Outcome: wire.Accepted, DirectMessage: new("paid")},
			wantPhase: v1alpha1.PhaseCompleted,
		},
		"a refusal ends the job": {
			response:  wire.Result{Outcome: wire.Refused},
			wantPhase: v1alpha1.PhaseRejected,
		},
		"a 429 ends the doubt": {
			response:  wire.Result{Outcome: wire.NotSent, RetryAfter: time.Minute},
			wantPhase: v1alpha1.PhaseSending,
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			handOverDuringSend(w, test.found)
			w.Respond(wire.SendMessage, test.response.Outcome)
			w.Result.Result = test.response

			update := nextStep[Update](w)

			assert.Equal(t, "WritesOutcome", update.WritesOutcome, true)
			assert.Equal(t, "the phase", update.Status.Phase, test.wantPhase)
			if questions := update.Status.Questions; len(questions) > 1 {
				t.Errorf("the questions are %+v, want at most one", questions)
			}
			if update.Status.Delivery.State == v1alpha1.DeliveryInDoubt {
				t.Error("the attempt is still in doubt, want the response to decide it")
			}
			if test.response.Outcome == wire.Accepted {
				assert.Same(t, "the result to store", update.ResultToStore, w.Result)
			}
		})
	}
}

func TestSuccessorWaitsOnlyForAResponseThatMayHoldTheResult(t *testing.T) {
	tests := map[string]struct {
		given     func(w *world, polled *wire.Task)
		wantPhase v1alpha1.Phase
	}{
		"a task without a result waits": {
			given:     func(*world, *wire.Task) {},
			wantPhase: v1alpha1.PhaseWorking,
		},
		"a task with a result doesn't wait": {
			given:     func(_ *world, polled *wire.Task) { withDraft("report")(polled) },
			wantPhase: v1alpha1.PhaseCompleted,
		},
		"a failed task doesn't wait": {
			given:     func(_ *world, polled *wire.Task) { polled.State = v1alpha1.TaskStateFailed },
			wantPhase: v1alpha1.PhaseFailed,
		},
		"a task that has asked a question doesn't wait": {
			given: func(w *world, _ *wire.Task) {
				w.Poll(askingTask("Pay?"))
				w.Settle()
			},
			wantPhase: v1alpha1.PhaseCompleted,
		},
		"a task that the response has named doesn't wait": {
			given:     func(w *world, _ *wire.Task) { w.Delegation.Status.RecoveredBy = "" },
			wantPhase: v1alpha1.PhaseCompleted,
		},
		"a restored job doesn't wait": {
			given: func(w *world, _ *wire.Task) {
				w.EditAttempt(func(attempt *record.Attempt) { attempt.DelegationUID = "before-the-backup" })
			},
			wantPhase: v1alpha1.PhaseCompleted,
		},
		"the sender doesn't wait for itself": {
			given:     func(w *world, _ *wire.Task) { w.Self = self },
			wantPhase: v1alpha1.PhaseCompleted,
		},
		"nobody waits beyond the attempt's deadline": {
			given:     func(w *world, _ *wire.Task) { w.Now = w.Journal().Attempt.Deadline },
			wantPhase: v1alpha1.PhaseCompleted,
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			handOverDuringSend(w, taskIn(v1alpha1.TaskStateWorking))
			w.Restart()
			polled := taskIn(v1alpha1.TaskStateCompleted)
			test.given(w, polled)

			w.Poll(polled)
			w.Settle()

			assert.Equal(t, "the phase", w.Delegation.Status.Phase, test.wantPhase)
		})
	}
}

// The sender writes the verdict to the journal, and then the task to the status.
func TestSuccessorLetsTheSenderRecordAFailedVerdict(t *testing.T) {
	journalVerdict := func(t *testing.T) *world {
		w := newWorld(t)
		handOverDuringSend(w, nil)
		w.SetAttemptDeadline(5 * time.Minute)
		w.Respond(wire.SendMessage, wire.Accepted)
		w.Result.Task = taskIn(v1alpha1.TaskStateCompleted)
		w.Result.Evidence = &Evidence{LacksSuccessfulCall: true, Generation: w.Delegation.Generation}
		w.SetJournal(*nextStep[Update](w).Journal)
		w.Restart()
		return w
	}

	t.Run("it writes nothing while the sender may", func(t *testing.T) {
		w := journalVerdict(t)

		assert.Equal(t, "the end of the wait", nextStep[Wait](w).Until.Sub(w.Journal().End.Time), statusWriteGrace)
	})

	t.Run("it ends the job if the sender has crashed", func(t *testing.T) {
		w := journalVerdict(t)
		w.Now = w.Now.Add(statusWriteGrace)

		w.Settle()

		assert.Equal(t, "the reason", w.Delegation.Status.Reason(), v1alpha1.ReasonExpectationNotMet)
	})
}

func TestLateResponseDoesNotReplaceANewerQuestion(t *testing.T) {
	tests := map[string]*wire.Task{
		"with an earlier question": askingTask("Pay?"),
		"with a working task":      taskIn(v1alpha1.TaskStateWorking),
	}

	for name, late := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			handOverDuringSend(w, askingTask("Ship?", withOtherID))

			w.Respond(wire.SendMessage, wire.Accepted)
			w.Result.Task = late
			w.Settle()

			assert.Equal(t, "the question", w.Delegation.Status.Question, "Ship?")
		})
	}
}

// The successor's replay has returned with InProgress, but the draining manager's send is still open.
func TestCancelAfterAReplayWaitsForTheFirstResponse(t *testing.T) {
	w := newWorld(t)
	w.EnableDeduplication()
	w.SetLookup(v1alpha1.LookupNone)
	w.RecordAttempt(2, wire.InProgress)
	w.SetAttemptDeadline(5 * time.Minute)
	w.Cancel()

	w.SetClock(4 * time.Minute)
	w.Settle()
	assert.Equal(t, "the phase before the attempt's deadline", w.Delegation.Status.Phase, v1alpha1.PhaseSending)

	w.SetClock(6 * time.Minute)
	w.Settle()
	assert.Equal(t, "the phase after the attempt's deadline", w.Delegation.Status.Phase, v1alpha1.PhaseUnknown)
}

// handOverDuringSend makes a job whose send is still open in this process, while a successor has begun the recovery.
// The successor's lookup has found the task, unless that is nil.
func handOverDuringSend(w *world, found *wire.Task) {
	w.t.Helper()

	w.JournalAttempt(1)
	w.SetClock(5 * time.Second)
	w.Restart()
	w.Settle()

	if found != nil {
		w.AddCall(wire.ListTasks, wire.Result{Outcome: wire.Accepted, Task: found})
		w.Settle()
	}

	w.Self = self
	w.SetClock(20 * time.Second)
}
