// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/outbox/text"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file finds out whether the agent has accepted a reply, and records that in two updates: the first passes the
// response on to the job, and the second completes the reply.

// maxBusyAttempts limits the attempts of a reply that the agent refuses even though its task is waiting for input. With
// backoff, they take about five minutes.
const maxBusyAttempts = 16

// proofOfAcceptance returns the call result that proves that the agent has the reply, or nil. Besides a response or a
// lookup, that can be a poll whose task history contains the reply.
func (dec replyDecision) proofOfAcceptance() *CallResult {
	if found := dec.acceptedOrListed(); found != nil {
		return found
	}
	if dec.crossNamespaceIDs || dec.envelope.TaskID == "" {
		return nil
	}

	poll := dec.Calls[CallKey{wire.GetTask, dec.envelope.TaskID}]
	inHistory := poll != nil && poll.Task != nil && slices.Contains(poll.Task.History, dec.envelope.MessageID)
	if !inHistory || dec.isResponsePendingElsewhere(poll.Task) {
		return nil
	}
	return poll
}

// isResponsePendingElsewhere reports whether another process may still receive a response to the reply that contains
// more than the polled task does. If the poll marked the question as replied, the job could finish without its result.
// LangGraph's Agent Server returns the result only in that response; see
// TestJobKeepsTheResultThatOnlyTheResponseToItsReplyHas.
func (dec replyDecision) isResponsePendingElsewhere(polled *wire.Task) bool {
	attempt := dec.attempt
	inFlightElsewhere := attempt != nil && attempt.Holder != dec.Self && dec.Now.Before(attempt.Deadline)
	if !inFlightElsewhere {
		return false
	}

	question := dec.targetQuestion()
	asksNextQuestion := question != nil && polled.State.Interrupted() &&
		knownToDiffer(fingerprintQuestion(polled).Message, question.Internal.Fingerprint.Message)
	return len(polled.Artifacts) == 0 && !asksNextQuestion
}

// lookupCalls returns the calls that search for the reply in the task that asked its question, since a digest belongs
// to a single task. If the latest task doesn't have the question, any of the job's tasks may have asked it.
func (dec replyDecision) lookupCalls() []Call {
	job := dec.Related.Job
	if !isJob(job) || dec.hasOtherAgent(job) {
		return nil
	}

	taskIDs := job.Tasks
	if dec.targetQuestion() != nil {
		taskIDs = []string{job.TaskID}
	}

	var calls []Call
	for _, taskID := range taskIDs {
		calls = append(calls, Call{
			Operation: wire.SearchTask,
			TaskID:    taskID,
			Query:     wire.Query{MessageID: dec.envelope.MessageID},
			Until:     dec.capAtDeadline(time.Time{}),
		})
	}
	return calls
}

// mayHavePredecessor returns false, because a reply never starts a task.
func (replyDecision) mayHavePredecessor() bool {
	return false
}

// planAccepted returns the next step toward completing the reply, or nil if neither a call nor the job's status proves
// that the agent has accepted it.
func (dec replyDecision) planAccepted(found *CallResult) Step {
	if found == nil {
		return dec.planAcceptanceFromJob()
	}

	isResponse := found.Operation == wire.SendMessage
	if isResponse && found.StoreError != "" {
		return dec.planUnstoredResponse(found)
	}

	draft := dec.newAcceptanceDraft(found)

	inEarlierTask := found.Operation == wire.SearchTask && found.Task.ID != dec.envelope.TaskID
	if inEarlierTask {
		dec.envelope.TaskID = found.Task.ID
		dec.envelope.ContextID = found.Task.ContextID
	}

	if !isResponse && dec.status.RecoveredBy == "" && dec.mayMissConcurrentAttempt() {
		// Update the reply first. Unlike an update of the job, this conflicts if the cached reply is stale.
		return dec.planUpdate(draft, nil)
	}

	return dec.planBind(draft, found)
}

// planAcceptanceFromJob completes a reply whose acceptance is recorded only in the job's status. It returns nil if the
// job has no such record, or if a Done resolution is about to complete the reply.
func (dec replyDecision) planAcceptanceFromJob() Step {
	if claim := dec.ownClaim(); claim != nil && claim.CancelsTask {
		return dec.planUnsentRejection()
	}
	if !dec.isAcceptedInJob() {
		return nil
	}

	resolution := dec.applicableResolution()
	if resolution != nil && resolution.Action == v1alpha1.ResolutionDone {
		return nil
	}

	draft := dec.newDraft()
	dec.markReplyCompleted(draft, &CallResult{})
	return dec.planUpdateWithOutcome(draft)
}

// planUnsentRejection completes a rejection whose claim cancels the task. The agent never gets it.
func (dec replyDecision) planUnsentRejection() Step {
	draft := dec.newDraft()
	draft.markEndedLocally(dec.explain(text.RejectionNotSent, "target", dec.spec.Continues.Name))
	return dec.planUpdateWithOutcome(draft)
}

// isAcceptedInJob reports whether the job's status records that the agent has accepted this reply.
func (dec replyDecision) isAcceptedInJob() bool {
	claim := dec.ownClaim()
	return claim != nil && claim.Time != nil && !claim.CancelsTask
}

// mayMissConcurrentAttempt reports whether the reply holds its claim but has no attempt that may have arrived. If the
// task contains the reply anyway, another process is most likely making an attempt that isn't visible yet in this
// version of the object.
func (dec replyDecision) mayMissConcurrentAttempt() bool {
	return dec.ownClaim() != nil && !dec.isAcceptedInJob() && dec.record.IsUnsent()
}

// planBind completes a reply that the agent has accepted, after passing the response on to the job.
func (dec replyDecision) planBind(draft *statusDraft, result *CallResult) Step {
	if step := dec.planJobUpdate(result); step != nil {
		return step
	}

	dec.markReplyCompleted(draft, result)
	if dec.storesOwnResult(result) {
		return dec.planUpdateWithContent(draft, result)
	}
	return dec.planUpdateWithOutcome(draft)
}

// markReplyCompleted sets the task, the phase and the conditions of an accepted reply.
func (dec replyDecision) markReplyCompleted(draft *statusDraft, result *CallResult) {
	dec.markAccepted(draft)
	draft.TaskID = dec.envelope.TaskID
	draft.ContextID = dec.envelope.ContextID

	if result.Task != nil {
		draft.State = result.Task.State
	} else if dec.jobTracksTask() {
		draft.State = dec.Related.Job.State
	}

	jobName := dec.spec.Continues.Name
	startedOtherTask := result.DirectMessage != nil && len(result.OtherTaskIDs) > 0
	if startedOtherTask {
		draft.applyReport(dec.explain(text.ReplyStartedTask, "task", result.OtherTaskIDs[0], "target", jobName))
		return
	}
	draft.applyReport(dec.explain(text.ReplyAccepted, "task", draft.TaskID, "target", jobName))
}

// storesOwnResult reports whether the content of a response has to be stored with the reply itself.
func (dec replyDecision) storesOwnResult(result *CallResult) bool {
	// The job stores a direct message too, but only until its task has artifacts.
	if result.DirectMessage != nil {
		return true
	}

	// If the job didn't take the response, it has finished or is gone, and the artifacts would be lost.
	return result.Operation == wire.SendMessage && len(result.Task.Artifacts) > 0 && !dec.isAcceptedInJob()
}

// planMarkDone returns the job update that marks the question as replied, as an empty response to the reply would.
func (dec replyDecision) planMarkDone(*statusDraft) Step {
	return dec.planJobUpdate(&CallResult{Operation: wire.SendMessage})
}

// planJobUpdate returns the step that applies a response to the job, as if the job had polled it, and marks the
// question as replied. It returns nil if that has already happened, or if the job no longer tracks the task.
func (dec replyDecision) planJobUpdate(result *CallResult) Step {
	job := dec.Related.Job
	taskActive := dec.jobTracksTask() && !job.Lifecycle.IsFinished() && !job.HasTaskEnded()
	if !taskActive || dec.isAcceptedInJob() {
		return nil
	}

	// Mark the question in a copy of the job.
	marked := job.Record.DeepCopy()
	question := record.QuestionOf(dec.Delegation, marked)
	if dec.ownClaim() == nil {
		// A restore without the status drops the claim.
		canReclaim := result.Operation == wire.SendMessage && dec.isQuestionOpen() && question.Reply == nil
		if !canReclaim {
			return nil
		}
		question.Reply = dec.newClaim()
	}
	dec.markReplied(marked, question)
	question.Reply.Unconfirmed = result.Outcome == "" // see planMarkDone

	// Derive the rest of the status in the same way as the job itself would.
	jobDec := dec.decisionForJob(marked)
	draft := jobDec.newDraft()

	// The response to a replay may be about an earlier question. Content that can't be stored now is left to the job's
	// next poll.
	usable := question == marked.Status.LatestQuestion() && result.StoreError == ""
	hasContent := usable && result.hasResults()
	if usable && result.Task != nil && jobDec.isTaskUpdate(result) {
		jobDec.setTask(draft, result, dec.envelope.MessageID)
		hasContent = hasContent || hasEndOrQuestion(result.Task)
	} else {
		draft.applyReport(jobDec.explainTask(draft))
	}

	draft.setRetryNeedsForce()
	update := jobDec.newUpdate(draft)
	update.Event = statusEvent(&job.Record.Status, &draft.DelegationStatus)
	if hasContent {
		update.ResultToStore = result
	}
	return UpdateJob{Job: job.Record.Delegation, Update: update}
}

// markReplied records that the agent has accepted the reply to one of the job's questions. If that question was still
// open, the job's active deadline restarts.
func (dec replyDecision) markReplied(job *v1alpha1.Delegation, question *v1alpha1.Question) {
	jobDec := dec.decisionForJob(job)
	if jobDec.isPausedByQuestion() && question == job.Status.OpenQuestion() {
		jobDec.Related.ClaimingReply = dec.record.Summarize()
		job.Status.Delivery.Internal.ResumeTime = jobDec.resumeTimeAfterQuestion()
	}

	if question == job.Status.OpenQuestion() {
		dropGrounds(&job.Status)
	}

	question.Reply.Time = stampTime(dec.Now)
}

func (dec replyDecision) decisionForJob(job *v1alpha1.Delegation) jobDecision {
	return jobDecision{newDecision(State{
		Now:        dec.Now,
		Self:       dec.Self,
		Delegation: job,
		Agent:      dec.Agent,
	})}
}

// applyRefusal applies the agent's refusal of the reply to the draft. It goes by the state of the task, because agents
// don't agree on which error to return.
func (dec replyDecision) applyRefusal(draft *statusDraft, result *CallResult) {
	task := result.Task

	switch {
	case task != nil && task.State.Terminal():
		state := text.StatePhrase(task.State)
		draft.applyReport(dec.explain(text.TaskEnded, "state", state, "target", dec.spec.Continues.Name))
	case task != nil && isRefusedWhileBusy(result):
		dec.markTaskBusy(draft, result)
	default:
		dec.applyFinalRefusal(draft, result)
	}
}

// markTaskBusy schedules another attempt of a reply that the task wasn't ready for.
func (dec replyDecision) markTaskBusy(draft *statusDraft, result *CallResult) {
	dec.setNextAttemptTime(draft, result, attemptBackoff)

	report := dec.explain(text.TaskBusy, "code", result.Code)
	if draft.Delivery.State == v1alpha1.DeliveryInDoubt {
		report.Phase = v1alpha1.PhaseSending
	}
	draft.applyReport(report)
}

// isRefusedWhileBusy reports whether the agent refused a reply only because it was still working.
func isRefusedWhileBusy(result *CallResult) bool {
	if !result.Task.State.Interrupted() {
		return true
	}

	// A task may publish its question a moment before it accepts replies. So keep trying for a while, unless the agent
	// objects to the content.
	contentRefused := result.Code == wire.CodeInvalidParams || result.Code == wire.CodeContentTypeNotSupported
	return !contentRefused && result.Attempt.Number < maxBusyAttempts
}
