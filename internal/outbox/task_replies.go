// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/outbox/text"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file has what a job knows about the replies to its questions, which are delivered concurrently with its polls.

// hasKnownReply reports whether the agent has accepted the reply that claimed a question.
func (dec jobDecision) hasKnownReply(task *wire.Task, question *v1alpha1.Question) bool {
	if question.IsReplied() {
		return true
	}

	replier := dec.Related.ClaimingReply
	return isClaimedBy(question, replier) && slices.Contains(task.History, replier.MessageID)
}

// hasUnseenReply reports whether the task's history has a reply that the status doesn't know about. It may come from
// another client, or from this cluster before it was restored from an older snapshot.
func (dec jobDecision) hasUnseenReply(task *wire.Task, question *v1alpha1.Question) bool {
	lastMessageID := question.Internal.Fingerprint.LastUserMessageID
	return !question.IsReplied() && task.HasMessageAfter(lastMessageID, dec.pendingReplyID())
}

// mayHaveReply reports whether the agent may have accepted a reply to the latest question. A claim alone isn't enough.
func (dec jobDecision) mayHaveReply(question *v1alpha1.Question) bool {
	if question.IsReplied() {
		return true
	}

	replier := dec.Related.ClaimingReply
	return isClaimedBy(question, replier) && hasAttemptInDoubt(replier, dec.status.TaskID)
}

// hasSkippedQuestion reports whether a task seems to have completed although no reply has reached its latest question.
// At LangGraph's Agent Server 0.16, any other run of the thread has that effect, such as a rejection in Studio. Other
// agents may get their answer elsewhere, and mean what they report. result may be nil.
func (dec jobDecision) hasSkippedQuestion(result *CallResult) bool {
	if result == nil || result.Task == nil || !result.Task.UnreliableCompletion {
		return false
	}

	question := dec.status.LatestQuestion()
	if question == nil || question.IsReplied() {
		return false
	}

	// A reply starts a run, which gives the task a new timestamp. Without one, a reply in doubt hasn't arrived.
	hasRunSince := dec.status.StateTime == nil || dec.isNewer(result.Task)
	return !hasRunSince || !dec.mayHaveReply(question)
}

// hasPendingReply reports whether an unfinished reply has claimed a question.
func (dec jobDecision) hasPendingReply(question *v1alpha1.Question) bool {
	replier := dec.Related.ClaimingReply
	return isClaimedBy(question, replier) && !replier.Lifecycle.IsFinished()
}

// explainClaim builds the job's report for a question that a reply has claimed.
func (dec *decision) explainClaim(claim *v1alpha1.Reply) *record.Report {
	if claim.CancelsTask {
		return dec.explain(text.CancelingAfterRejection, "reply", claim.Name)
	}
	return dec.explain(text.ReplyPending, "reply", claim.Name)
}

// isClaimedBy reports whether a reply, which may be nil, has claimed the question.
func isClaimedBy(question *v1alpha1.Question, reply *record.Summary) bool {
	return reply != nil && question.Reply != nil && question.Reply.UID == reply.UID
}

// hasAttemptInDoubt reports whether a reply may have reached a task, and the operator is still trying to find out.
func hasAttemptInDoubt(reply *record.Summary, taskID string) bool {
	if reply.Lifecycle.IsFinished() || reply.Record.IsFinalized() || reply.Record.IsUnsent() {
		return false
	}

	// An inferred journal doesn't tell which task the attempt went to.
	return reply.Record.JournalInferred || reply.Record.Attempt.Task == taskID
}

// pendingReplyID returns the messageId of the unfinished reply that holds the claim, or "" if there is none. That reply
// will mark the question itself.
func (dec jobDecision) pendingReplyID() string {
	replier := dec.Related.ClaimingReply
	if replier == nil || replier.Lifecycle.IsFinished() {
		return ""
	}
	return replier.MessageID
}

// isHeldForReply reports whether a change of the task has to wait for the response to a reply. The job records neither
// an end nor a question until then, because LangGraph's Agent Server returns results and questions only in that
// response. See TestJobKeepsTheResultThatOnlyTheResponseToItsReplyHas.
func (dec jobDecision) isHeldForReply(update *CallResult) bool {
	return hasEndOrQuestion(update.Task) && dec.isReplyInFlight()
}

// isReplyInFlight reports whether the response to a reply may still be passed on to the job.
func (dec jobDecision) isReplyInFlight() bool {
	return dec.Related.ReplySending || dec.Now.Before(dec.replyDeadline())
}

// replyDeadline returns when to stop expecting a response to the reply that holds the claim. It returns the zero time
// if that reply has no attempt in doubt.
func (dec jobDecision) replyDeadline() time.Time {
	replier := dec.Related.ClaimingReply
	if replier == nil || replier.Lifecycle.IsFinished() || replier.Record.Attempt == nil {
		return time.Time{}
	}

	attempt := replier.Record.Attempt
	outcomePending := replier.Record.Status.Attempts < attempt.Number
	if outcomePending {
		return attempt.Deadline
	}

	if replier.InDoubt {
		// A replay may still bring the response. Count from the first attempt that may have arrived, so that endless
		// replays can't block the job.
		attemptTimeout := attempt.Deadline.Sub(attempt.Started)
		return cmp.Or(attempt.Contract.Since, attempt.First).Add(attemptTimeout)
	}
	return time.Time{}
}
