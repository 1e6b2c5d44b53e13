// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"time"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/outbox/text"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file confirms, right before each attempt of a reply, that the agent is still asking the reply's question. The
// job's status isn't enough for that, since it is only as recent as the job's last poll or a restored backup.

// requireVerifiedQuestion requires a fresh poll of the task, and compares the question in it with the reply's.
func (dec replyDecision) requireVerifiedQuestion() Step {
	if dec.hasLookupShownQuestion() {
		return nil
	}

	call := Call{
		Operation: wire.GetTask,
		TaskID:    dec.envelope.TaskID,
		Until:     dec.capAtDeadline(time.Time{}),
	}
	poll, step := dec.planCall(call, dec.beforeEachAttempt)
	if step != nil {
		return step
	}

	if poll.Task == nil || poll.Task.Truncated {
		return dec.planUnreadableTask(poll)
	}
	if !dec.asksQuestion(poll.Task) {
		return dec.planQuestionGone(poll.Task)
	}
	return nil
}

// hasLookupShownQuestion reports whether the lookup of an unsent reply has just read the task, and it asks the reply's
// question. A poll would download the same task again.
func (dec replyDecision) hasLookupShownQuestion() bool {
	lookup := dec.Calls[CallKey{wire.SearchTask, dec.envelope.TaskID}]
	if lookup == nil || lookup.Searched == nil || !dec.record.IsUnsent() {
		return false
	}

	task := lookup.Searched
	isFresh := dec.afterAttemptOrReconcile(lookup).IsZero()
	isOwnTask := !NewTaskIdentity(dec.Delegation, dec.Related).isMismatch(task)
	return isFresh && isOwnTask && !task.Truncated && dec.asksQuestion(task)
}

// beforeEachAttempt returns when the verifying poll has to be repeated. Each attempt needs a poll of its own.
func (dec replyDecision) beforeEachAttempt(poll *CallResult) time.Time {
	if dec.isTaskLost(poll) {
		return time.Time{}
	}

	truncated := poll.Task != nil && poll.Task.Truncated
	if poll.Outcome != wire.Accepted || truncated {
		return afterFailure(poll)
	}

	return dec.afterAttemptOrReconcile(poll)
}

// asksQuestion reports whether a polled task is still asking exactly the reply's question.
func (dec replyDecision) asksQuestion(task *wire.Task) bool {
	if !dec.isQuestionOpen() || !task.State.Interrupted() {
		return false
	}

	job := dec.Related.Job
	question := *job.OpenQuestion()
	if task.HasMessageAfter(question.Internal.Fingerprint.LastUserMessageID, dec.envelope.MessageID) {
		return false
	}

	observed := fingerprintQuestion(task)
	movedOn := knownToDiffer(observed.MessageID, question.Internal.Fingerprint.MessageID) || task.State != job.State
	if question.Repeated && movedOn {
		// The agent wasn't repeating the question after all. It was only slow.
		return false
	}

	question.Internal.Fingerprint = mergeFingerprints(observed, question.Internal.Fingerprint)
	return digestQuestion(task.ID, &question) == dec.spec.Continues.Digest
}

// planQuestionGone handles a polled task that no longer asks the reply's question. It returns nil if a reply that is in
// doubt may be sent again regardless.
func (dec replyDecision) planQuestionGone(task *wire.Task) Step {
	if dec.record.IsUnsent() {
		return dec.planHoldOrEnd(dec.explainOtherState(task))
	}

	// If the first attempt never arrived, this one would answer a different question.
	runningWithHistory := !task.State.Terminal() && len(task.History) > 0
	if task.State.Interrupted() || runningWithHistory {
		// A later poll may prove that the reply has arrived. Until then, its job records neither an end nor a question.
		inDoubtFor := dec.Now.Sub(dec.attempt.Started)
		return limitWait(dec.planUnknownReply(), dec.Now.Add(callBackoff.AfterWaiting(inDoubtFor)))
	}
	return nil
}

// explainOtherState describes what a polled task is doing instead of asking the reply's question.
func (dec replyDecision) explainOtherState(task *wire.Task) *record.Report {
	job := dec.Related.Job

	switch {
	case task.State.Interrupted():
		return dec.explain(text.OtherQuestion, "question", questionPreview(task, job.Store), "target", job.Name)
	case task.State.Terminal():
		return dec.explain(text.TaskEnded, "state", text.StatePhrase(task.State), "target", job.Name)
	default:
		return dec.explain(text.NoQuestion, "state", text.StatePhrase(task.State))
	}
}

// planUnreadableTask holds the reply back after a poll that failed or returned a truncated task.
func (dec replyDecision) planUnreadableTask(poll freshResult) Step {
	if dec.isTaskLost(poll.CallResult) {
		// A Resend resolution has no deadline, so it would otherwise wait forever.
		return dec.planUnknownReply()
	}
	if dec.keepsFailing(poll.CallResult) {
		return dec.planHold(dec.explainLastingFailure(text.CanNeverAsk, poll.CallResult), poll.untilNext)
	}
	if dec.record.IsUnsent() {
		return dec.planNotSent(dec.explainUnreadableTask(poll.CallResult), poll.untilNext)
	}
	if poll.Code == wire.CodeTooManyRequests {
		return dec.planInDoubt(dec.explainFailedRecoveryCall(poll.CallResult), poll.untilNext)
	}

	return poll.untilNext
}

// explainUnreadableTask describes why a poll couldn't confirm the question.
func (dec replyDecision) explainUnreadableTask(poll *CallResult) *record.Report {
	switch {
	case poll.Outcome == wire.Absent:
		return dec.explain(text.TaskNotShown, "target", dec.spec.Continues.Name)
	case poll.Task != nil:
		return dec.explain(text.CantVerify, "cause", "response too large", "error", wire.CodeResponseTooLarge)
	case poll.Code == wire.CodeTooManyRequests:
		return dec.explain(text.RateLimited, "error", dec.quoteCodeAndError(poll))
	default:
		report := dec.explain(text.CantVerify, "cause", dec.failureCause(poll), "error", dec.describeFailure(poll))
		return dec.explainFailedCall(poll, report)
	}
}

// isTaskLost reports whether the reply may have been sent to a task that has now been missing for taskLostAfter.
func (dec replyDecision) isTaskLost(poll *CallResult) bool {
	return poll.Outcome == wire.Absent && !dec.record.IsUnsent() && poll.At.Sub(poll.Since) >= taskLostAfter
}
