// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"maps"
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file keeps a messageId used after its job is gone. The deleted job leaves a receipt, and a later job with the
// same agent and messageId takes over the journal in it. That job is then in the same position as one that was restored
// without its status, except that it may already know the task and the outcome.

// receipt returns the receipt that a deleted job leaves, or nil if it leaves none.
func (dec *decision) receipt() *v1alpha1.DelegationReceipt {
	if !dec.record.Summarize().LeavesReceipt {
		return nil
	}
	return dec.record.Receipt(jobDecision{dec}.outcomeAtDeletion())
}

// outcomeAtDeletion returns what a deleted job knows about its latest message.
func (dec jobDecision) outcomeAtDeletion() record.Predecessor {
	inherited := dec.record.Predecessor()
	outcome := record.Predecessor{Task: cmp.Or(dec.status.TaskID, inherited.Task)}

	switch {
	case dec.status.Phase.Finished():
		outcome.Phase = dec.status.Phase
		outcome.Reason = dec.status.Reason()
	case dec.status.TaskID != "":
		outcome.Phase, outcome.Reason = dec.taskOutcomeAtDeletion()
	case inherited.Task != "":
		return inherited
	case dec.record.IsUnsent():
		outcome.Phase = v1alpha1.PhasePending
	default:
		outcome.Phase = v1alpha1.PhaseUnknown
	}
	return outcome
}

// taskOutcomeAtDeletion returns the outcome of an unfinished job's task, including the effect of the deletion.
func (dec jobDecision) taskOutcomeAtDeletion() (v1alpha1.Phase, v1alpha1.Reason) {
	state := dec.status.State
	if cancel := dec.lastCancel(); cancel != nil {
		state = cmp.Or(cancel.shown.state, state)
		if cancel.Outcome == wire.Accepted && !state.Terminal() {
			state = v1alpha1.TaskStateCanceled
		}
	}

	switch {
	case !state.Terminal():
		return v1alpha1.PhaseWorking, ""
	case state != v1alpha1.TaskStateCanceled:
		report := classifyState(state)
		return report.Phase, report.Reason
	case dec.spec.Cancel:
		return v1alpha1.PhaseCanceled, v1alpha1.ReasonCanceled
	default:
		return v1alpha1.PhaseCanceled, v1alpha1.ReasonCanceledByDeletion
	}
}

// NeedsReceipt reports whether [Next] needs Related.Receipt for a Delegation.
func NeedsReceipt(d *v1alpha1.Delegation) bool {
	if !record.UsesReceipts(d) || d.DeletionTimestamp != nil {
		return false
	}

	// A job that has had a task owns the ids of its retries.
	rec := record.Read(d)
	return rec.Delivery == record.Fresh && rec.Retry.EarlierTasks == 0
}

// isIDAlreadySent reports whether the job has yet to continue from a receipt, which may still have to be written.
func (dec *decision) isIDAlreadySent() bool {
	return !dec.isForced() && (dec.Related.Receipt != nil || dec.holderWithReceipt() != nil)
}

// requireNoReceipt keeps a job from sending a messageId that a deleted job has used. The job is rejected if its message
// is known to differ, and otherwise resumes from the receipt. It never reaches the gates that would end it as unsent.
func (dec jobDecision) requireNoReceipt() Step {
	receipt := dec.Related.Receipt
	if receipt == nil || dec.isForced() {
		return nil
	}
	if dec.Agent.Endpoint == "" && dec.waitsToResume(dec.Agent.Problem) {
		return dec.planWaitToResume(*dec.Agent.Problem)
	}
	if dec.Body.NotBuilt {
		return dec.planBuildMessage()
	}
	if receipt.Spec.MessageDigest != dec.Body.Content.Message {
		return dec.planReceiptMismatch()
	}

	// A job that has been retried has a journal of its own, which the receipt's can't replace.
	journal, err := record.JournalFromReceipt(receipt, dec.Delegation, dec.Now)
	if err != nil || dec.retry.Number > 0 {
		return dec.planHoldOrEnd(dec.explainReceipt(textReceiptUnusable))
	}

	if step := dec.requireSameInputs(journal.Attempt); step != nil {
		return step
	}
	return dec.planResume(journal)
}

// requireSameInputs compares the inputs with those of a receipt's attempt, which may be nil.
func (dec jobDecision) requireSameInputs(sent *record.Attempt) Step {
	if sent == nil || len(sent.Inputs) == 0 {
		return nil
	}

	if dec.waitsToResume(dec.Body.Problem) {
		return dec.planWaitToResume(*dec.Body.Problem) // an input that is missing now may turn out to differ
	}
	if dec.Body.Problem == nil && !maps.Equal(sent.Inputs, dec.Body.Inputs) {
		return dec.planReceiptMismatch()
	}
	return nil
}

// waitsToResume reports whether a job with a receipt waits for a problem to go away. The problem may be nil.
func (dec jobDecision) waitsToResume(problem *record.Report) bool {
	mayGoAway := problem != nil && !problem.Phase.Finished()
	return mayGoAway && dec.isStillWanted()
}

func (dec jobDecision) planWaitToResume(problem record.Report) Step {
	problem.Summary = "already sent; " + problem.Summary
	problem.Message = "already sent by a deleted job, and waiting to continue: " + problem.Message
	return dec.planHoldOrEnd(&problem)
}

// planReceiptMismatch rejects a job whose message differs from the one that the receipt records.
func (dec jobDecision) planReceiptMismatch() Step {
	draft := dec.newDraft()
	draft.Delivery.LastError = v1alpha1.DeliveryError{Code: wire.CodeDigestMismatch}
	draft.applyReport(dec.explainReceipt(textReceiptDiffers))

	return dec.planUpdate(draft, Wait{})
}

func (dec jobDecision) explainReceipt(template reportTemplate) *record.Report {
	return dec.explain(template, "holder", dec.Related.Receipt.Spec.Delegation, "id", dec.spec.MessageID)
}

// planResume adapts a receipt's journal to this job, and returns the step that writes it.
func (dec jobDecision) planResume(journal record.Journal) Step {
	if sent := journal.Attempt; sent != nil {
		sent.Predecessor.Uncompared = dec.mayHaveOtherInputs(sent)
	}

	if end := journal.End; end != nil {
		report := dec.explainRecordedOutcome(record.Predecessor{Phase: end.Phase, Reason: end.Reason})
		end.Reason = report.Reason
		end.Summary = report.Summary
		end.Message = report.Message
	}

	return ResumeFromReceipt{Journal: journal}
}

// mayHaveOtherInputs reports whether inputs that have passed requireSameInputs may still differ from an attempt's.
func (dec jobDecision) mayHaveOtherInputs(sent *record.Attempt) bool {
	switch {
	case !dec.hasInputs():
		return false
	case dec.Body.Problem != nil:
		return true
	case slices.ContainsFunc(dec.spec.Message.Parts, isFromSecret):
		// Only the body's digest covers a Secret. It also changes if the Secret is recreated with the same value.
		return sent.Body != dec.Body.Digest
	default:
		return len(sent.Inputs) == 0
	}
}

// planInheritedTask recovers a job whose receipt names a task. It binds that task, or ends the job if the agent doesn't
// return it. It never sends the message.
func (dec jobDecision) planInheritedTask(inherited record.Predecessor) Step {
	if step := dec.requireUsableAgent(); step != nil {
		return step
	}

	poll, step := dec.planCall(Call{Operation: wire.GetTask, TaskID: inherited.Task}, dec.nextAdoptionPoll)
	if step != nil {
		return step
	}

	if poll.Outcome == wire.Accepted {
		if dec.Body.NotBuilt {
			return BuildMessage{}
		}

		// If a lookup had found the task, the receipt has no digests of the inputs, and only the task shows a change.
		if mismatch := dec.checkSameMessage(poll.Task); mismatch != nil {
			return dec.planMismatch(poll.CallResult, mismatch)
		}
		if dec.mayInherit(poll.Task) {
			return dec.planBind(dec.newDraft(), poll.CallResult)
		}
	}

	// Some agents report a missing task as an internal error. There is no need to find out if the outcome is known.
	keepsReturningErrors := poll.IsErrorResponse() && poll.At.Sub(poll.FailingSince) >= taskLostAfter
	if poll.isDefiniteResponse() || (keepsReturningErrors && inherited.Phase.Finished()) {
		return dec.planRecordedOutcome(inherited)
	}

	return dec.planInDoubt(dec.explainFailedRecoveryCall(poll.CallResult), poll.untilNext)
}

// mayInherit reports whether the task that a receipt names belongs to the message. The agent may have reused the id,
// and in a cluster without the admission policies the receipt may be forged.
func (dec jobDecision) mayInherit(task *wire.Task) bool {
	// No other namespace can send a message in this context.
	inOwnContext := hasOwnContext(dec.Delegation, dec.envelope) && task.ContextID == dec.envelope.ContextID
	return inOwnContext || dec.mayAdopt(task)
}

// planRecordedOutcome ends a job whose inherited task is gone, with the outcome in the receipt.
func (dec jobDecision) planRecordedOutcome(inherited record.Predecessor) Step {
	draft := dec.newDraft()
	dec.markAccepted(draft)
	if inherited.Phase == v1alpha1.PhaseCompleted {
		draft.OmittedArtifacts = &v1alpha1.OmittedArtifacts{Message: "the agent no longer has the task"}
	}

	report := dec.explain(textTaskLost, "task", inherited.Task, "detail", "")
	if inherited.Phase.Finished() {
		report = dec.explainRecordedOutcome(inherited)
	}

	draft.markEndedLocally(report)
	return dec.planUpdate(draft, Wait{})
}

// explainRecordedOutcome returns the report for a receipt's outcome. A cancellation is Ready only if this job asks for
// it too, because a job that never runs would otherwise look healthy.
func (dec jobDecision) explainRecordedOutcome(inherited record.Predecessor) *record.Report {
	report := dec.explain(textRecordedOutcome, "phase", string(inherited.Phase))
	report.Phase = inherited.Phase
	report.Reason = inherited.Reason

	if inherited.Phase != v1alpha1.PhaseCanceled {
		return report
	}
	if dec.spec.Cancel {
		report.Reason = v1alpha1.ReasonCanceled
		return report
	}

	switch inherited.Reason {
	case v1alpha1.ReasonCanceledByAgent:
		return report
	case v1alpha1.ReasonCanceledByDeletion:
		return dec.explain(textCanceledByDeletion)
	default:
		return dec.explain(textCancellationInherited)
	}
}

// applyPredecessor sets status.recoveredBy to Receipt for exactly as long as the latest attempt is a deleted job's.
func (dec *decision) applyPredecessor(draft *statusDraft) {
	if dec.attempt.Predecessor != nil {
		draft.RecoveredBy = v1alpha1.RecoveredByReceipt
		draft.origin = textSameReceipt.report()
		if dec.attempt.Predecessor.Uncompared {
			draft.origin = textUncompared.report()
		}
	} else if draft.RecoveredBy == v1alpha1.RecoveredByReceipt {
		draft.RecoveredBy = ""
	}
}
