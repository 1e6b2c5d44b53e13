// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/outbox/text"
)

// This file judges a completed task that hasn't followed the decisions of this cluster's users.

// applyUnfollowedDecision fails the job as after work if a rejected call has succeeded, or if a reply has bypassed
// preventSelfApproval.
func (dec jobDecision) applyUnfollowedDecision(draft *statusDraft, evidence *Evidence) {
	verdict := v1alpha1.Verdict{Outcome: v1alpha1.VerdictFailedAfterWork}

	switch {
	case dec.record.Predecessor().Phase == v1alpha1.PhaseCompleted:
		return
	case evidence.RejectedSuccess != "":
		verdict.Message = shorten(evidence.RejectedSuccess + " has succeeded although it was rejected")
	case dec.Agent.PreventsSelfApproval && dec.hasForeignReply(draft, evidence):
		verdict.Message = text.ForeignReply
		draft.endedLocally = true // after a restore, the task wouldn't show which replies were ours
	default:
		return
	}

	verdict.AfterRejection = dec.replyIntent(draft, evidence) == wire.Rejects
	draft.Verdict = verdict
}

// hasForeignReply reports whether the history has more replies than this cluster may have sent. A restored job can't
// tell, because it may lack the records of its own.
func (dec jobDecision) hasForeignReply(draft *statusDraft, evidence *Evidence) bool {
	isProven := evidence.ReplyCount > dec.ownReplyCount(draft) && !dec.record.HasMissedTaskStart()
	return isProven && dec.hasQuestionClosedElsewhere(draft, evidence)
}

// hasQuestionClosedElsewhere reports whether a completed task has left a question without a reply from this cluster.
// Only the history shows a question that was answered between two polls.
func (dec jobDecision) hasQuestionClosedElsewhere(draft *statusDraft, evidence *Evidence) bool {
	own := dec.ownReplyCount(draft)
	hasUnseenQuestion := evidence.DecisionCount > own && !dec.record.HasMissedTaskStart()

	return own < draft.questionCount() || hasUnseenQuestion
}

// ownReplyCount returns how many of the task's questions may have had a reply from this cluster.
func (dec jobDecision) ownReplyCount(draft *statusDraft) int {
	count := draft.questionCount()
	for i := range draft.Questions {
		question := &draft.Questions[i]
		if question.Reply == nil || dec.isClaimUndelivered(question) {
			count--
		}
	}
	return count
}

// isClaimUndelivered reports whether the reply that has claimed a question is known not to have reached the agent.
func (dec jobDecision) isClaimUndelivered(question *v1alpha1.Question) bool {
	replier := dec.Related.ClaimingReply
	if question.HasFinalReply() || !isClaimedBy(question, replier) {
		return false
	}

	if replier.Lifecycle.IsFinished() {
		return !replier.InDoubt && replier.Phase != v1alpha1.PhaseCompleted
	}
	return replier.Record.IsUnsent()
}

// questionCount returns the number of questions that the job has seen, including those that the status has dropped.
func (s *statusDraft) questionCount() int {
	if len(s.Questions) < maxQuestions {
		return len(s.Questions)
	}
	return int(s.Questions[0].Number) - 1 + maxQuestions
}
