// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

func TestADecisionThatTheAgentHasNotFollowed(t *testing.T) {
	runCases(t, map[string]testCase{
		"fails the job as after work if the rejected call has succeeded": {
			given: func(w *world) {
				w.Reject()
				w.PollEnd(v1alpha1.TaskStateCompleted, Evidence{Tools: paid(1), Replies: wire.Rejects, RejectedSuccess: "pay"})
			},
			wantPhase:   v1alpha1.PhaseFailed,
			wantReason:  v1alpha1.ReasonFailedAfterWork,
			wantMessage: []string{"pay has succeeded although it was rejected"},
		},
		"is named in the summary if a question was closed elsewhere": {
			given: func(w *world) {
				w.AskQuestion()
				w.PollEnd(v1alpha1.TaskStateCompleted, Evidence{ReplyCount: 1})
			},
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
			check:      hasSummary("a question was closed without a reply from this cluster"),
		},
		"fails the job if another client's reply has bypassed preventSelfApproval": {
			given: func(w *world) {
				w.AskQuestion()
				w.Agent.PreventsSelfApproval = true
				w.PollEnd(v1alpha1.TaskStateCompleted, Evidence{ReplyCount: 1})
			},
			wantPhase:   v1alpha1.PhaseFailed,
			wantReason:  v1alpha1.ReasonFailedAfterWork,
			wantMessage: []string{"preventSelfApproval"},
		},
		"fails it also if that approval came between two polls": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateWorking)
				w.Agent.PreventsSelfApproval = true
				w.PollEnd(v1alpha1.TaskStateCompleted, Evidence{ReplyCount: 1, DecisionCount: 1})
			},
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonFailedAfterWork,
		},
		"doesn't fail it if the history shows no reply": {
			given: func(w *world) {
				w.AskQuestion()
				w.Agent.PreventsSelfApproval = true
				w.PollEnd(v1alpha1.TaskStateCompleted, Evidence{})
			},
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
		},
		"doesn't take a sub-agent's result in the user's role for a reply": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateWorking)
				w.Agent.PreventsSelfApproval = true
				w.PollEnd(v1alpha1.TaskStateCompleted, Evidence{ReplyCount: 1})
			},
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
			check:      hasSummary(""),
		},
		"doesn't fail a restored job, whose own reply looks foreign": {
			given: func(w *world) {
				w.AskQuestion()
				w.Delegation.UID = "uid-restored"
				w.Agent.PreventsSelfApproval = true
				w.PollEnd(v1alpha1.TaskStateCompleted, Evidence{ReplyCount: 1, DecisionCount: 1})
			},
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
		},
	})
}
