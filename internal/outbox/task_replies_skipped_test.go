// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

func TestAnUnreliableCompletionAfterAQuestion(t *testing.T) {
	const askedAt = time.Second

	runCases(t, map[string]testCase{
		"fails the job if there was no reply": {
			given: func(w *world) {
				w.AskQuestion(withTime(askedAt))
				w.PollUnreliableCompletion(askedAt)
			},
			wantPhase:        v1alpha1.PhaseFailed,
			wantReason:       v1alpha1.ReasonExpectationNotMet,
			wantMessage:      []string{"its question was closed at the agent", "mark the job as done"},
			wantNotInMessage: []string{"spec.expect"},
		},
		"fails the job although it meets its expectation": {
			given: func(w *world) {
				w.Delegation.Spec.Expect = &v1alpha1.Expectation{Text: "report"}
				w.AskQuestion(withTime(askedAt))
				w.PollUnreliableCompletion(askedAt)
			},
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonExpectationNotMet,
		},
		"fails the job if another client has replied": {
			given: func(w *world) {
				w.AskQuestion(withTime(askedAt))
				w.PollUnreliableCompletion(askedAt + time.Minute)
			},
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonExpectationNotMet,
		},
		"fails the job if the task hasn't run since a reply in doubt": {
			given: func(w *world) {
				w.AskQuestion(withTime(askedAt))
				w.LoseResponseToReply()
				w.PollUnreliableCompletion(askedAt)
			},
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonExpectationNotMet,
		},
		"completes the job if the task has run since a reply in doubt": {
			given: func(w *world) {
				w.AskQuestion(withTime(askedAt))
				w.LoseResponseToReply()
				w.PollUnreliableCompletion(askedAt + time.Minute)
			},
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
		},
		"completes the job after a reply": {
			given: func(w *world) {
				w.AskQuestion(withTime(askedAt))
				w.ReceiveReply(taskIn(v1alpha1.TaskStateWorking))
				w.PollUnreliableCompletion(askedAt + time.Minute)
			},
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
		},
	})
}

func TestAnyOtherAgentMayCompleteWithoutAReply(t *testing.T) {
	w := newWorld(t)
	w.AskQuestion()

	w.PollEnd(v1alpha1.TaskStateCompleted, Evidence{})

	w.Expect(testCase{wantPhase: v1alpha1.PhaseCompleted, wantReason: v1alpha1.ReasonCompleted})
}

// PollUnreliableCompletion polls a completed task of LangGraph's Agent Server, whose last run has ended at a time.
func (w *world) PollUnreliableCompletion(endedAt time.Duration) {
	w.PollEnd(v1alpha1.TaskStateCompleted, Evidence{})
	w.Result.Task.UnreliableCompletion = true
	w.Result.Task.Timestamp = start.Add(endedAt)
}

// LoseResponseToReply leaves a reply to the job's question in doubt, until the job no longer waits for its response.
func (w *world) LoseResponseToReply() {
	w.t.Helper()

	reply := w.Another()
	reply.ReplyTo(w)
	reply.ClaimQuestion()
	reply.RecordAttempt(1, wire.Ambiguous)

	w.Related.Replier = reply.Delegation
	w.SetClock(2 * time.Hour)
}
