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

// completions are the ways in which a response can complete a job. Each leaves that response in w.Result.
var completions = map[string]func(*world){
	"a poll": func(w *world) {
		w.BindTask(v1alpha1.TaskStateWorking)
		w.Poll(completedTask())
	},
	"a blocking send": func(w *world) {
		w.SendAndReceive(completedTask())
	},
	"a poll after the results couldn't be stored": func(w *world) {
		waitForResultStore(w)
		w.Poll(completedTask())
	},
	"a direct message": respondWithoutTask,
	"a direct message after a lookup has bound a task": func(w *world) {
		w.BindTask(v1alpha1.TaskStateWorking)
		w.Respond(wire.SendMessage, wire.Accepted)
		w.Result.DirectMessage = new("paid")
	},
}

func TestAJobCompletesOnlyWithItsEvidence(t *testing.T) {
	unmet := testCase{wantPhase: v1alpha1.PhaseFailed, wantReason: v1alpha1.ReasonExpectationNotMet}
	tests := map[string]struct {
		evidence *Evidence
		want     testCase
	}{
		"completes it if the expectation is met": {
			evidence: &Evidence{Generation: expectingGeneration},
			want: testCase{
				wantPhase:  v1alpha1.PhaseCompleted,
				wantReason: v1alpha1.ReasonCompleted,
				check:      hasVerdict(v1alpha1.VerdictExpectationMet),
			},
		},
		"fails it, and names the part that doesn't hold": {
			evidence: unmetEvidence(),
			want:     testCase{wantPhase: unmet.wantPhase, wantReason: unmet.wantReason, wantMessage: []string{unmetEvidence().Unmet}},
		},
		"fails it if only an earlier expectation was met": {
			evidence: &Evidence{Generation: expectingGeneration - 1},
			want:     unmet,
		},
		"fails it without a evidence": {
			want: unmet,
		},
	}

	for way, complete := range completions {
		for name, tc := range tests {
			t.Run(way+" "+name, func(t *testing.T) {
				w := newExpectingWorld(t)

				complete(w)
				w.Result.Evidence = tc.evidence

				w.Expect(tc.want)
			})
		}
	}
}

func TestAnUnmetExpectation(t *testing.T) {
	for way, complete := range completions {
		fail := func(t *testing.T) *world {
			w := newExpectingWorld(t)
			complete(w)
			w.Result.Evidence = unmetEvidence()
			w.Expect(testCase{wantPhase: v1alpha1.PhaseFailed, wantReason: v1alpha1.ReasonExpectationNotMet})
			return w
		}

		t.Run("after "+way+" is retried only by force, with a new messageId", func(t *testing.T) {
			w := fail(t)
			assert.Same(t, "NeedsForce", w.Delegation.Status.RetryNeedsForce, true)

			w.ForceRetry()

			retry, _ := Next(w.state()).(BeginRetry)
			assert.Same(t, "earlier tasks", retry.Journal.Retry.EarlierTasks, 1)
		})

		t.Run("after "+way+" is overruled by Done, which keeps the results", func(t *testing.T) {
			w := fail(t)
			w.Delegation.Status.Result.Artifact = "answer.txt"

			w.ResolveTask(v1alpha1.ResolutionDone, w.Delegation.Status.TaskID)

			w.Expect(testCase{wantPhase: v1alpha1.PhaseCompleted, wantReason: v1alpha1.ReasonCompleted})
			assert.Same(t, "result", w.Delegation.Status.Result.Artifact, "answer.txt")
			if end := record.Read(w.Delegation).End; end != nil {
				assert.Same(t, "phase in the journal", end.Phase, v1alpha1.PhaseCompleted)
			}
		})
	}
}

func TestATaskThatALookupFindsIsCheckedAndSearchedForARetry(t *testing.T) {
	w := newExpectingWorld(t)
	w.FindTask("task-1", v1alpha1.TaskStateCompleted)
	w.Result.Evidence = unmetEvidence()

	w.Expect(testCase{wantCall: wire.ListTasks})
	w.AddTaskCall(wire.ListTasks, "task-1", wire.Result{Outcome: wire.Absent})

	w.Expect(testCase{
		wantPhase:   v1alpha1.PhaseFailed,
		wantReason:  v1alpha1.ReasonExpectationNotMet,
		wantMessage: []string{unmetEvidence().Unmet},
	})
}

func TestAJobWhoseResultsAreLostDoesNotMeetItsExpectation(t *testing.T) {
	w := newExpectingWorld(t)
	waitForResultStore(w)

	w.Respond(wire.GetTask, wire.Absent)
	w.RepeatOutcomeFor(time.Minute)

	w.Expect(testCase{
		wantPhase:   v1alpha1.PhaseFailed,
		wantReason:  v1alpha1.ReasonExpectationNotMet,
		wantMessage: []string{"couldn't be read"},
	})
}

func TestAJobThatIsDeletedBeforeItsVerdictLeavesNoGreenReceipt(t *testing.T) {
	w := newExpectingWorld(t)
	waitForResultStore(w)

	receipt := deleteForReceipt(w)

	assert.Same(t, "reason", receipt.Spec.Reason, v1alpha1.ReasonExpectationNotMet)
}

// expectingGeneration is the generation of a job in newExpectingWorld.
const expectingGeneration = 2

// newExpectingWorld has a job with an expectation. Its retry policy must not apply to that.
func newExpectingWorld(t *testing.T) *world {
	w := newWorld(t)
	w.Delegation.Generation = expectingGeneration
	w.Delegation.Spec.Expect = &v1alpha1.Expectation{Text: "paid"}
	w.Delegation.Spec.Retry = &v1alpha1.RetryPolicy{Limit: 3}
	return w
}

func unmetEvidence() *Evidence {
	return &Evidence{Generation: expectingGeneration, Unmet: "its result lacks the expected text"}
}

func completedTask() *wire.Task {
	return taskIn(v1alpha1.TaskStateCompleted, withDraft("report"))
}

func respondWithoutTask(w *world) {
	w.Send(wire.Accepted)
	w.Result.DirectMessage = new("paid")
}
