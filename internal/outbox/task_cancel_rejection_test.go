// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// rejectUntyped makes the reply one that rejects an untyped question.
func rejectUntyped(w *world) {
	w.Delegation.Spec.Author = "anna"
	w.Body.Rejection = true
	w.Body.CancelsTask = true
}

// receiveUntypedRejection lets a reply reject the job's open question, which is untyped.
func receiveUntypedRejection(w *world) {
	reply := w.Another()
	reply.ReplyTo(w)
	rejectUntyped(reply)
	reply.Settle()
}

func cancelAfterRejection(w *world) {
	w.AskQuestion()
	receiveUntypedRejection(w)
	w.RespondWithTask(wire.CancelTask, defaultTaskID, v1alpha1.TaskStateCanceled)
	w.Settle()
}

func TestARejectionOfAnUntypedQuestionIsNeverSent(t *testing.T) {
	runCases(t, map[string]testCase{
		"completes without an attempt": {
			given: func(w *world) {
				w.ReplyToQuestion()
				rejectUntyped(w)
			},
			wantPhase:     v1alpha1.PhaseCompleted,
			wantReason:    v1alpha1.ReasonCompleted,
			wantDelivered: "False",
			wantMessage:   []string{"Nothing was sent"},
		},
		"closes the question for a later approval": {
			given: func(w *world) {
				job := w.Another()
				job.AskQuestion()
				receiveUntypedRejection(job)
				job.Delegation.Status.LatestQuestion().Reply.UID = "another"

				w.ReplyTo(job)
			},
			wantPhase:  v1alpha1.PhaseRejected,
			wantReason: v1alpha1.ReasonQuestionClosed,
		},
	})
}

func TestARejectionOfAnUntypedQuestionEndsTheJob(t *testing.T) {
	runCases(t, map[string]testCase{
		"asks the agent to cancel the task": {
			given: func(w *world) {
				w.AskQuestion()
				receiveUntypedRejection(w)
			},
			wantCall:   wire.CancelTask,
			wantPhase:  v1alpha1.PhaseInputRequired,
			wantReason: v1alpha1.ReasonCanceling,
		},
		"names the approver once the task is canceled": {
			given:       cancelAfterRejection,
			wantPhase:   v1alpha1.PhaseFailed,
			wantReason:  v1alpha1.ReasonApprovalRejected,
			wantMessage: []string{"from anna"},
		},
		"ends even if the agent can't cancel": {
			given: func(w *world) {
				w.AskQuestion()
				receiveUntypedRejection(w)
				failCancelRequestTwice(w)
			},
			wantPhase:   v1alpha1.PhaseFailed,
			wantReason:  v1alpha1.ReasonApprovalRejected,
			wantMessage: []string{"stays open"},
			check: func(t *testing.T, got observed) {
				assert.Same(t, "the context is blocked", record.HasLeftQuestionOpen(&v1alpha1.Delegation{Status: got.Status}), true)
			},
		},
		"isn't forgotten with a question that only seemed to repeat": {
			given: func(w *world) {
				w.AskQuestion()
				receiveUntypedRejection(w)
				w.Delegation.Status.LatestQuestion().Repeated = true
				w.RespondWithTask(wire.CancelTask, defaultTaskID, v1alpha1.TaskStateCanceled)
			},
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonApprovalRejected,
		},
		"outlasts a restore without the status": {
			given: func(w *world) {
				cancelAfterRejection(w)
				w.RestoreWithoutStatus()
			},
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonApprovalRejected,
		},
		"allows a forced retry": {
			given: func(w *world) {
				cancelAfterRejection(w)
				w.ForceRetry()
			},
			wantWrites: new(0),
			wantStep:   BeginRetry{},
			anyStatus:  true,
		},
	})
}

func TestAClaimRecordsThatItsReplyIsNoConsent(t *testing.T) {
	tests := map[v1alpha1.TaskState]bool{
		v1alpha1.TaskStateInputRequired: true,
		v1alpha1.TaskStateAuthRequired:  false, // a sign-in
	}

	for state, want := range tests {
		t.Run(string(state), func(t *testing.T) {
			w := newWorld(t)
			w.ReplyToTaskIn(state)
			w.Body.LacksConsent = true

			status := nextStep[UpdateJob](w).Update.Status

			assert.Same(t, "lacksConsent", status.LatestQuestion().Reply.LacksConsent, want)
		})
	}
}
