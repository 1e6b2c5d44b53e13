// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

const payHundred = "sha256:pay-100"

// receiptOf deletes the job of a world, and returns the receipt that it leaves, or nil.
func receiptOf(t *testing.T, w *world) *v1alpha1.DelegationReceipt {
	t.Helper()

	w.Delegation.Spec.DeletionPolicy = v1alpha1.DeletionOrphan
	step := Next(w.deleted(0).at(time.Hour).state())
	removal, ok := step.(RemoveFinalizer)
	if !ok {
		t.Fatalf("the next step is %s, want RemoveFinalizer", describeStep(step))
	}

	if removal.Receipt != nil {
		removal.Receipt.Spec.MessageDigest = payHundred
	}
	return removal.Receipt
}

// reapplied returns the world of a new job, a day later, that has the messageId and the message of a receipt.
func reapplied() *world {
	w := oldWorld().at(24 * time.Hour)
	w.Delegation.UID = "uid-2"
	w.Delegation.CreationTimestamp = *stampTime(w.Now)
	w.Body.Content.Message = payHundred
	return w
}

func nextWithReceipt(w *world, receipt *v1alpha1.DelegationReceipt) Step {
	state := w.state()
	state.Related.Receipt = receipt
	return Next(state)
}

// resumed returns the world of a new job that has taken over the journal of a receipt.
func resumed(t *testing.T, receipt *v1alpha1.DelegationReceipt) *world {
	t.Helper()

	w := reapplied()
	step := nextWithReceipt(w, receipt)
	resume, ok := step.(ResumeFromReceipt)
	if !ok {
		t.Fatalf("the next step is %s, want ResumeFromReceipt", describeStep(step))
	}

	mustWriteJournal(w.Delegation, resume.Journal)
	w.Calls = nil
	return w
}

func TestWhichDeletedDelegationsLeaveAReceipt(t *testing.T) {
	tests := map[string]struct {
		given     func(*world)
		wantPhase v1alpha1.Phase // empty for no receipt
	}{
		"a completed job leaves its outcome": {
			given:     func(w *world) { w.bound(v1alpha1.TaskStateCompleted) },
			wantPhase: v1alpha1.PhaseCompleted,
		},
		"a job with a running task is recorded as Working": {
			given:     func(w *world) { w.bound(v1alpha1.TaskStateWorking) },
			wantPhase: v1alpha1.PhaseWorking,
		},
		"a job in doubt is recorded as Unknown": {
			given:     func(w *world) { w.recorded(1, wire.Ambiguous) },
			wantPhase: v1alpha1.PhaseUnknown,
		},
		"a job whose message didn't reach the agent leaves none": {
			given: func(w *world) { w.recorded(1, wire.NotSent) },
		},
		"a job whose messageId is its UID leaves none": {
			given: func(w *world) {
				w.Delegation.Spec.MessageID = string(w.Delegation.UID)
				w.bound(v1alpha1.TaskStateCompleted)
			},
		},
		"a run of a schedule leaves none": {
			given: func(w *world) {
				w.Delegation.Labels = map[string]string{v1alpha1.ScheduleLabel: "nightly"}
				w.bound(v1alpha1.TaskStateCompleted)
			},
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := oldWorld()
			test.given(w)

			var phase v1alpha1.Phase
			if receipt := receiptOf(t, w); receipt != nil {
				phase = receipt.Spec.Phase
			}

			if phase != test.wantPhase {
				t.Errorf("the receipt has the phase %q, want %q", phase, test.wantPhase)
			}
		})
	}
}

func TestAReceiptHasNoWordsOfAUser(t *testing.T) {
	w := oldWorld().recorded(1, wire.Ambiguous)
	w.Delegation.Spec.Resolution = &v1alpha1.Resolution{
		Action:  v1alpha1.ResolutionAbandon,
		Attempt: 1,
		Author:  "alice",
		Note:    "alice has called the bank",
	}

	journal := receiptOf(t, w.advance()).Spec.Journal

	if strings.Contains(journal, "alice") {
		t.Errorf("the receipt's journal quotes the resolution: %s", journal)
	}
}

func TestAJobWithTheMessageIDOfAReceipt(t *testing.T) {
	tests := map[string]struct {
		given      func(*world, *v1alpha1.DelegationReceipt)
		wantStep   Step
		wantReason v1alpha1.Reason
	}{
		"resumes from it if the message is the same": {
			given:    func(*world, *v1alpha1.DelegationReceipt) {},
			wantStep: ResumeFromReceipt{},
		},
		"is rejected if the message differs": {
			given:      func(w *world, _ *v1alpha1.DelegationReceipt) { w.Body.Content.Message = "sha256:pay-900" },
			wantStep:   Update{},
			wantReason: v1alpha1.ReasonMessageIDInUse,
		},
		"is rejected if an input differs": {
			given:      func(w *world, _ *v1alpha1.DelegationReceipt) { w.Body.Inputs[0] = "sha256:900" },
			wantStep:   Update{},
			wantReason: v1alpha1.ReasonMessageIDInUse,
		},
		"waits for a missing input before it compares the messages": {
			given: func(w *world, _ *v1alpha1.DelegationReceipt) {
				w.Body.Problem = &record.Report{Reason: v1alpha1.ReasonInvalidSpec}
			},
			wantStep:   Update{},
			wantReason: v1alpha1.ReasonInvalidSpec,
		},
		"is rejected if the receipt is unreadable": {
			given:      func(_ *world, receipt *v1alpha1.DelegationReceipt) { receipt.Spec.Journal = `{"format":2}` },
			wantStep:   Update{},
			wantReason: v1alpha1.ReasonMessageIDInUse,
		},
		"is rejected if it has been retried": {
			given:      func(w *world, _ *v1alpha1.DelegationReceipt) { w.inRequestedRetry(v1alpha1.RetryRequest{Number: 1}) },
			wantStep:   Update{},
			wantReason: v1alpha1.ReasonMessageIDInUse,
		},
		"ignores it in a forced retry": {
			given: func(w *world, _ *v1alpha1.DelegationReceipt) {
				w.inRequestedRetry(v1alpha1.RetryRequest{Number: 1, Force: true})
			},
			wantStep: Call{Operation: wire.ListTasks},
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			deleted := oldWorld().bound(v1alpha1.TaskStateCompleted)
			editAttempt(deleted.Delegation, func(a *record.Attempt) { a.Inputs = map[int]string{0: "sha256:100"} })
			receipt := receiptOf(t, deleted)
			w := reapplied()
			w.Body.Inputs = map[int]string{0: "sha256:100"}
			test.given(w, receipt)

			step := nextWithReceipt(w, receipt)

			if got, want := describeStep(step), describeStep(test.wantStep); got != want {
				t.Fatalf("the next step is %s, want %s", got, want)
			}
			if update, ok := step.(Update); ok && update.Status.Reason() != test.wantReason {
				t.Errorf("the reason is %s, want %s", update.Status.Reason(), test.wantReason)
			}
		})
	}
}

func TestAJobThatHasResumedFromAReceipt(t *testing.T) {
	tests := map[string]struct {
		earlierState v1alpha1.TaskState
		poll         func(*world)
		wantReason   v1alpha1.Reason
		wantTask     string
	}{
		"follows the earlier task": {
			earlierState: v1alpha1.TaskStateWorking,
			poll:         func(w *world) { w.task(wire.GetTask, "t-5a", v1alpha1.TaskStateWorking, start) },
			wantReason:   v1alpha1.ReasonWorking,
			wantTask:     "t-5a",
		},
		"ends with the recorded outcome if the agent has lost the task": {
			earlierState: v1alpha1.TaskStateCompleted,
			poll:         func(w *world) { w.result(wire.GetTask, wire.Absent) },
			wantReason:   v1alpha1.ReasonCompleted,
		},
		"fails if the agent has lost a task without a recorded outcome": {
			earlierState: v1alpha1.TaskStateWorking,
			poll:         func(w *world) { w.result(wire.GetTask, wire.Absent) },
			wantReason:   v1alpha1.ReasonTaskNotFound,
		},
		"keeps polling while the agent is unreachable": {
			earlierState: v1alpha1.TaskStateCompleted,
			poll:         func(w *world) { w.result(wire.GetTask, wire.NotSent) },
			wantReason:   v1alpha1.ReasonAgentUnreachable,
		},
		"doesn't bind a task that shows another message": {
			earlierState: v1alpha1.TaskStateWorking,
			poll: func(w *world) {
				w.task(wire.GetTask, "t-5a", v1alpha1.TaskStateWorking, start)
				w.Result.Task.History = []string{"travel/m-71"}
			},
			wantReason: v1alpha1.ReasonTaskNotFound,
		},
		"doesn't take the outcome of a task that had other inputs": {
			earlierState: v1alpha1.TaskStateCompleted,
			poll: func(w *world) {
				editAttempt(w.Delegation, func(a *record.Attempt) { a.Body = "" }) // a lookup had found the task
				w.Body.Content.Inputs = "pay Bob"
				w.shown(wire.GetTask, wire.Content{Inputs: "pay Alice"})
			},
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"doesn't bind a task of a shared agent that could be another tenant's": {
			earlierState: v1alpha1.TaskStateWorking,
			poll: func(w *world) {
				w.Agent.Shared = true
				w.task(wire.GetTask, "t-5a", v1alpha1.TaskStateWorking, start)
			},
			wantReason: v1alpha1.ReasonTaskNotFound,
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := resumed(t, receiptOf(t, oldWorld().bound(test.earlierState)))
			test.poll(w)

			status := w.advance().Delegation.Status

			if status.Reason() != test.wantReason || status.TaskID != test.wantTask {
				t.Errorf("the job is %s with task %q, want %s with task %q", status.Reason(), status.TaskID, test.wantReason, test.wantTask)
			}
		})
	}
}

func TestARecordedOutcomeDoesNotExpireTheNewJobAtOnce(t *testing.T) {
	deleted := oldWorld().recorded(1, wire.Ambiguous).resolved(v1alpha1.ResolutionDone, "").advance()

	w := resumed(t, receiptOf(t, deleted)).advance()

	if got := w.Delegation.Status.CompletionTime; !got.Equal(stampTime(w.Now)) {
		t.Errorf("the completion time is %v, want the time of the new job, %v", got, w.Now)
	}
}
