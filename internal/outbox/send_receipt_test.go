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

func TestWhichDeletedDelegationsLeaveAReceipt(t *testing.T) {
	tests := map[string]struct {
		given     func(*world)
		wantPhase v1alpha1.Phase // empty for no receipt
	}{
		"a completed job leaves its outcome": {
			given:     func(w *world) { w.BindTask(v1alpha1.TaskStateCompleted) },
			wantPhase: v1alpha1.PhaseCompleted,
		},
		"a job with a running task is recorded as Working": {
			given:     func(w *world) { w.BindTask(v1alpha1.TaskStateWorking) },
			wantPhase: v1alpha1.PhaseWorking,
		},
		"a job in doubt is recorded as Unknown": {
			given:     func(w *world) { w.RecordAttempt(1, wire.Ambiguous) },
			wantPhase: v1alpha1.PhaseUnknown,
		},
		"a job whose message didn't reach the agent leaves none": {
			given: func(w *world) { w.RecordAttempt(1, wire.NotSent) },
		},
		"a job whose messageId is its UID leaves none": {
			given: func(w *world) {
				w.Delegation.Spec.MessageID = string(w.Delegation.UID)
				w.BindTask(v1alpha1.TaskStateCompleted)
			},
		},
		"a manual run of a schedule leaves its outcome": {
			given: func(w *world) {
				w.Rename("nightly-trial")
				w.Delegation.Labels = map[string]string{v1alpha1.ScheduleLabel: "nightly"}
				w.BindTask(v1alpha1.TaskStateCompleted)
			},
			wantPhase: v1alpha1.PhaseCompleted,
		},
		"a scheduled run leaves none": {
			given: func(w *world) {
				w.Rename("nightly-20260930-0330z")
				w.Delegation.Labels = map[string]string{v1alpha1.ScheduleLabel: "nightly"}
				w.BindTask(v1alpha1.TaskStateCompleted)
			},
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			test.given(w)

			receipt := deleteForReceipt(w)

			var phase v1alpha1.Phase
			if receipt != nil {
				phase = receipt.Spec.Phase
			}
			assert.Equal(t, "the receipt's phase", phase, test.wantPhase)
		})
	}
}

func TestAReceiptHasNoWordsOfAUser(t *testing.T) {
	w := newWorld(t)
	w.RecordAttempt(1, wire.Ambiguous)
	w.Delegation.Spec.Resolution = &v1alpha1.Resolution{
		Action:  v1alpha1.ResolutionAbandon,
		Attempt: 1,
		Author:  "alice",
		Note:    "alice has called the bank",
	}
	w.Settle()

	receipt := deleteForReceipt(w)

	assert.Omits(t, "the receipt's journal", receipt.Spec.Journal, "alice")
}

func TestAJobWithTheMessageIDOfAReceipt(t *testing.T) {
	tests := map[string]struct {
		given      func(*world)
		wantStep   Step
		wantReason v1alpha1.Reason
	}{
		"resumes from it if the message is the same": {
			given:    func(*world) {},
			wantStep: ResumeFromReceipt{},
		},
		"is rejected if the message differs": {
			given:      func(w *world) { w.Body.Content.Message = "sha256:pay-900" },
			wantStep:   Update{},
			wantReason: v1alpha1.ReasonMessageIDInUse,
		},
		"is rejected if an input differs": {
			given:      func(w *world) { w.Body.Inputs[0] = "sha256:900" },
			wantStep:   Update{},
			wantReason: v1alpha1.ReasonMessageIDInUse,
		},
		"waits for a missing input before it compares the messages": {
			given: func(w *world) {
				w.Body.Problem = &record.Report{Reason: v1alpha1.ReasonInvalidSpec}
			},
			wantStep:   Update{},
			wantReason: v1alpha1.ReasonInvalidSpec,
		},
		"resumes from it although another controller's finalizer keeps the deleted job": {
			given: func(w *world) {
				holder := w.ShareMessageID(-time.Hour)
				holder.Status.TaskID = defaultTaskID
				holder.DeletionTimestamp = stampTime(start)
				holder.Finalizers = []string{"example.com/backup"}
			},
			wantStep: ResumeFromReceipt{},
		},
		"is rejected if the receipt is unreadable": {
			given:      func(w *world) { w.Related.Receipt.Spec.Journal = `{"format":2}` },
			wantStep:   Update{},
			wantReason: v1alpha1.ReasonMessageIDInUse,
		},
		"is rejected if it has been retried": {
			given:      func(w *world) { w.EnterRequestedRetry(v1alpha1.RetryRequest{Number: 1}) },
			wantStep:   Update{},
			wantReason: v1alpha1.ReasonMessageIDInUse,
		},
		"ignores it in a forced retry": {
			given: func(w *world) {
				w.EnterRequestedRetry(v1alpha1.RetryRequest{Number: 1, Force: true})
			},
			wantStep: Call{Operation: wire.ListTasks},
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			deleted := newWorld(t)
			deleted.BindTask(v1alpha1.TaskStateCompleted)
			deleted.EditAttempt(func(a *record.Attempt) { a.Inputs = map[int]string{0: "sha256:100"} })

			w := reapplyAfterDeletion(deleted)
			w.Body.Inputs = map[int]string{0: "sha256:100"}
			test.given(w)

			step := Next(w.state())

			if got, want := describeStep(step), describeStep(test.wantStep); got != want {
				t.Fatalf("the next step is %s, want %s", got, want)
			}
			if update, ok := step.(Update); ok {
				assert.Equal(t, "the reason", update.Status.Reason(), test.wantReason)
			}
		})
	}
}

func TestAJobWithTheMessageIDOfAReceiptFromAnotherRemoteAgent(t *testing.T) {
	reapplyAtOtherAgent := func(w *world) {
		deleted := newWorld(w.t)
		deleted.BindTask(v1alpha1.TaskStateCompleted)

		*w = *reapplyAfterDeletion(deleted)
		w.Related.Receipt.Spec.AgentRef.Name = "reviewer"
	}

	runCases(t, map[string]testCase{
		"is rejected before any call if the endpoints differ": {
			given: func(w *world) {
				reapplyAtOtherAgent(w)
				w.MoveAgent("another endpoint")
			},
			wantPhase:   v1alpha1.PhaseRejected,
			wantReason:  v1alpha1.ReasonMessageIDInUse,
			wantMessage: []string{"at RemoteAgent reviewer", "a new messageId repeats the work"},
		},
		"is rejected even if its retry is forced": {
			given: func(w *world) {
				reapplyAtOtherAgent(w)
				w.MoveAgent("another endpoint")
				w.EnterRequestedRetry(v1alpha1.RetryRequest{Number: 1, Force: true})
			},
			wantPhase:  v1alpha1.PhaseRejected,
			wantReason: v1alpha1.ReasonMessageIDInUse,
		},
		"is rejected if the receipt has no task, although the endpoint is the same": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.RecordAttempt(1, wire.Ambiguous)
				w.Resolve(v1alpha1.ResolutionDone)
				w.Settle()

				*w = *reapplyAfterDeletion(w)
				w.Related.Receipt.Spec.AgentRef.Name = "reviewer"
			},
			wantPhase:  v1alpha1.PhaseRejected,
			wantReason: v1alpha1.ReasonMessageIDInUse,
		},
		"follows the task if the endpoint is the same": {
			given: func(w *world) {
				reapplyAtOtherAgent(w)
				resumeFromReceipt(w)
				w.RespondWithTask(wire.GetTask, defaultTaskID, v1alpha1.TaskStateCompleted)
			},
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
		},
		"neither sends nor completes if that endpoint doesn't return the task": {
			given: func(w *world) {
				reapplyAtOtherAgent(w)
				resumeFromReceipt(w)
				w.Respond(wire.GetTask, wire.Absent)
			},
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonTaskNotFound,
		},
	})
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
			poll:         func(w *world) { w.RespondWithTask(wire.GetTask, defaultTaskID, v1alpha1.TaskStateWorking) },
			wantReason:   v1alpha1.ReasonWorking,
			wantTask:     defaultTaskID,
		},
		"ends with the recorded outcome if the agent has lost the task": {
			earlierState: v1alpha1.TaskStateCompleted,
			poll:         func(w *world) { w.Respond(wire.GetTask, wire.Absent) },
			wantReason:   v1alpha1.ReasonCompleted,
		},
		"fails if the agent has lost a task without a recorded outcome": {
			earlierState: v1alpha1.TaskStateWorking,
			poll:         func(w *world) { w.Respond(wire.GetTask, wire.Absent) },
			wantReason:   v1alpha1.ReasonTaskNotFound,
		},
		"keeps polling while the agent is unreachable": {
			earlierState: v1alpha1.TaskStateCompleted,
			poll:         func(w *world) { w.Respond(wire.GetTask, wire.NotSent) },
			wantReason:   v1alpha1.ReasonAgentUnreachable,
		},
		"doesn't bind a task that shows another message": {
			earlierState: v1alpha1.TaskStateWorking,
			poll: func(w *world) {
				w.RespondWithTask(wire.GetTask, defaultTaskID, v1alpha1.TaskStateWorking)
				w.Result.Task.History = []string{"travel/m-71"}
			},
			wantReason: v1alpha1.ReasonTaskNotFound,
		},
		"doesn't take the outcome of a task that had other inputs": {
			earlierState: v1alpha1.TaskStateCompleted,
			poll: func(w *world) {
				w.EditAttempt(func(a *record.Attempt) { a.Body = "" }) // a lookup had found the task
				w.Body.Content.Inputs = "pay Bob"

				w.RespondWithTask(wire.GetTask, defaultTaskID, v1alpha1.TaskStateCompleted)
				w.Result.Task.Timestamp = start.AddDate(0, 0, -1)
				w.Result.Task.History = []string{"m-71"}
				w.Result.Task.UserMessages = []wire.UserMessage{{ID: "m-71", Content: wire.Content{Inputs: "pay Alice"}}}
			},
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"doesn't bind a task of a shared agent that could be another tenant's": {
			earlierState: v1alpha1.TaskStateWorking,
			poll: func(w *world) {
				w.Agent.Shared = true
				w.RespondWithTask(wire.GetTask, defaultTaskID, v1alpha1.TaskStateWorking)
			},
			wantReason: v1alpha1.ReasonTaskNotFound,
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			deleted := newWorld(t)
			deleted.BindTask(test.earlierState)
			w := resumeAfterDeletion(deleted)

			test.poll(w)
			w.Settle()

			assert.Equal(t, "the reason", w.Delegation.Status.Reason(), test.wantReason)
			assert.Equal(t, "status.taskId", w.Delegation.Status.TaskID, test.wantTask)
		})
	}
}

func TestASecretIsComparedByTheDigestOfTheBody(t *testing.T) {
	tests := map[string]struct {
		digest string
		want   v1alpha1.Reason
	}{
		"the same digest proves the same message":      {digest: "sha256:sent", want: v1alpha1.ReasonAccepted},
		"another digest leaves the message uncompared": {digest: "sha256:other", want: v1alpha1.ReasonUncompared},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			deleted := newWorld(t)
			deleted.BindTask(v1alpha1.TaskStateCompleted)
			deleted.EditAttempt(func(a *record.Attempt) { a.Body = "sha256:sent" })

			w := reapplyAfterDeletion(deleted)
			w.Delegation.Spec.Message.Parts = []v1alpha1.Part{{ValueFrom: &v1alpha1.ValueSource{SecretKeyRef: &v1alpha1.KeyReference{}}}}
			w.Body.Digest = test.digest

			resumeFromReceipt(w)
			w.Respond(wire.GetTask, wire.Absent)
			w.Settle()

			delivered := requireCondition(t, &w.Delegation.Status, v1alpha1.ConditionDelivered)
			assert.Equal(t, "the reason of Delivered", delivered.Reason, string(test.want))
		})
	}
}

func TestARecordedOutcomeDoesNotExpireTheNewJobAtOnce(t *testing.T) {
	deleted := newWorld(t)
	deleted.RecordAttempt(1, wire.Ambiguous)
	deleted.Resolve(v1alpha1.ResolutionDone)
	deleted.Settle()

	w := resumeAfterDeletion(deleted)
	w.Settle()

	if got := w.Delegation.Status.CompletionTime; !got.Equal(stampTime(w.Now)) {
		t.Errorf("the completion time is %v, want the time of the new job, %v", got, w.Now)
	}
}

func TestAJobThatInheritsADecisionIsNoLongerPending(t *testing.T) {
	deleted := newWorld(t)
	deleted.FailAfterPayment()
	deleted.Settle()
	deleted.ResolveTask(v1alpha1.ResolutionDone, defaultTaskID)
	deleted.Settle()

	w := reapplyAfterDeletion(deleted)
	w.Delegation.Status.Phase = v1alpha1.PhasePending // it has waited for the deletion
	resumeFromReceipt(w)

	w.WriteOnce()

	assert.Equal(t, "phase", w.Delegation.Status.Phase, v1alpha1.PhaseSending)
}

func TestTheMessageIsBuiltBeforeItIsComparedWithTheTaskOfAReceipt(t *testing.T) {
	deleted := newWorld(t)
	deleted.BindTask(v1alpha1.TaskStateWorking)
	w := resumeAfterDeletion(deleted)

	w.RespondWithTask(wire.GetTask, defaultTaskID, v1alpha1.TaskStateWorking)
	w.Body = Body{NotBuilt: true}

	assert.Equal(t, "the next step", describeStep(Next(w.state())), "BuildMessage")
}

const receiptMessageDigest = "sha256:pay-100"

// deleteForReceipt deletes the job, and returns the receipt that it leaves, or nil.
func deleteForReceipt(w *world) *v1alpha1.DelegationReceipt {
	w.t.Helper()

	w.Delegation.Spec.DeletionPolicy = v1alpha1.DeletionOrphan
	w.DeleteAt(0)
	w.SetClock(time.Hour)

	receipt := nextStep[RemoveFinalizer](w).Receipt
	if receipt != nil {
		receipt.Spec.MessageDigest = receiptMessageDigest
	}

	return receipt
}

// reapplyAfterDeletion deletes a job. It returns a new one, a day later, with the same messageId and message, which
// sees the receipt.
func reapplyAfterDeletion(earlier *world) *world {
	earlier.t.Helper()

	w := earlier.Another()
	w.SetClock(24 * time.Hour)
	w.Delegation.UID = "uid-2"
	w.Delegation.CreationTimestamp = *stampTime(w.Now)
	w.Body.Content.Message = receiptMessageDigest
	w.Related.Receipt = deleteForReceipt(earlier)

	return w
}

// resumeAfterDeletion is like reapplyAfterDeletion for a new job that has taken over the receipt's journal.
func resumeAfterDeletion(earlier *world) *world {
	earlier.t.Helper()

	w := reapplyAfterDeletion(earlier)
	resumeFromReceipt(w)

	return w
}

func resumeFromReceipt(w *world) {
	w.t.Helper()

	w.SetJournal(nextStep[ResumeFromReceipt](w).Journal)
	w.Related.Receipt = nil
	w.ForgetCalls()
}
