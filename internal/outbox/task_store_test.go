// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

func TestResultsThatCannotBeStored(t *testing.T) {
	runCases(t, map[string]testCase{
		"the job doesn't finish without its results": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateWorking)
				pollUnstorableResults(w, "the webhook is down")
			},
			wantPhase:   v1alpha1.PhaseWorking,
			wantReason:  v1alpha1.ReasonResultsNotStored,
			wantMessage: []string{"the webhook is down"},
		},
		"another wording of the error causes no write": {
			given: func(w *world) {
				waitForResultStore(w)
				pollUnstorableResults(w, "port 4711")
			},
			wantWrites:  new(0),
			wantPhase:   v1alpha1.PhaseWorking,
			wantReason:  v1alpha1.ReasonResultsNotStored,
			wantMessage: []string{"webhook"},
		},
		"a completed task doesn't fail at its deadline": {
			given: func(w *world) {
				waitForResultStore(w)
				w.Delegation.Spec.ActiveDeadlineSeconds = new(int64(1))
				w.Delegation.Status.Delivery.Cancellation = v1alpha1.CancellationRefused

				w.SetClock(2 * time.Hour)
				w.NextPoll = start.Add(3 * time.Hour)
				pollUnstorableResults(w, "the webhook is down")
			},
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonResultsNotStored,
		},
		"a later poll completes the job": {
			given: func(w *world) {
				waitForResultStore(w)
				w.Poll(taskIn(v1alpha1.TaskStateCompleted))
			},
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
		},
		"a direct response keeps the attempt in doubt": {
			given: func(w *world) {
				w.JournalAttempt(1)
				w.Respond(wire.SendMessage, wire.Accepted)
				w.Result.DirectMessage = new("paid")
				w.Result.StoreError = "the webhook is down"
			},
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonResultsNotStored,
		},
		"a response to a reply keeps the attempt in doubt": {
			given: func(w *world) {
				w.ReplyToQuestion()
				w.SendAndReceive(taskIn(v1alpha1.TaskStateCompleted, withDraft("report")))
				w.Result.StoreError = "the webhook is down"
			},
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonResultsNotStored,
		},
	})
}

// A timer for a poll that is overdue would wake the job again and again.
func TestUnstoredResultsWaitForAnUnusableAgentWithoutATimer(t *testing.T) {
	w := newWorld(t)
	w.BindTask(v1alpha1.TaskStateWorking)
	w.RespondWithTask(wire.GetTask, defaultTaskID, v1alpha1.TaskStateCompleted)
	w.Result.StoreError = "the bucket is down"
	w.Settle()

	w.Restart()
	w.BreakAgent()
	w.SetClock(time.Minute)
	w.NextPoll = start

	if step := w.Decide().Step; step != (Wait{}) {
		t.Errorf("the next step is %T %+v, want a Wait without an end", step, step)
	}
}

// pollUnstorableResults makes a poll that shows the completed task, whose results can't be stored.
func pollUnstorableResults(w *world, cause string) {
	w.Poll(taskIn(v1alpha1.TaskStateCompleted))
	w.Result.StoreError = cause
}

// waitForResultStore makes a job whose status reports that its results can't be stored.
func waitForResultStore(w *world) {
	w.t.Helper()

	w.BindTask(v1alpha1.TaskStateWorking)
	pollUnstorableResults(w, "the webhook is down")
	w.Settle()
}
