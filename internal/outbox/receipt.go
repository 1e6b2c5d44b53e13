// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"maps"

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

// requireNoReceipt keeps a job from sending a messageId that a deleted job has used. The job resumes from the receipt
// if its message is the same, and is rejected otherwise.
func (dec jobDecision) requireNoReceipt() Step {
	receipt := dec.Related.Receipt
	if receipt == nil || dec.isForced() {
		return nil
	}
	if dec.Body.NotBuilt {
		return dec.planBuildMessage()
	}

	reject := func(template reportTemplate) Step {
		return dec.planHoldOrEnd(dec.explain(template, "holder", receipt.Spec.Delegation, "id", dec.spec.MessageID))
	}
	if receipt.Spec.MessageDigest != dec.Body.Content.Message {
		return reject(textReceiptDiffers)
	}

	// A job that has been retried has a journal of its own, which the receipt's can't replace.
	journal, err := record.JournalFromReceipt(receipt, dec.Delegation, dec.Now)
	if err != nil || dec.retry.Number > 0 {
		return reject(textReceiptUnusable)
	}

	if attempt := journal.Attempt; attempt != nil && len(attempt.Inputs) > 0 {
		if dec.Body.Problem != nil {
			return dec.planHoldOrEnd(dec.Body.Problem) // an input that is missing now may turn out to differ
		}
		if !maps.Equal(attempt.Inputs, dec.Body.Inputs) {
			return reject(textReceiptDiffers)
		}
	}

	if journal.End != nil {
		journal.End.Message = dec.fill(recordedOutcome, "phase", string(journal.End.Phase))
	}
	return ResumeFromReceipt{Journal: journal}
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

func (dec jobDecision) explainRecordedOutcome(inherited record.Predecessor) *record.Report {
	if inherited.Reason == v1alpha1.ReasonCanceledByDeletion {
		return dec.explain(textCanceledByDeletion)
	}

	return &record.Report{
		Phase:   inherited.Phase,
		Reason:  inherited.Reason,
		Message: dec.fill(recordedOutcome, "phase", string(inherited.Phase)),
	}
}

// applyPredecessor sets status.recoveredBy to Receipt for exactly as long as the latest attempt is a deleted job's.
func (dec *decision) applyPredecessor(draft *statusDraft) {
	if dec.attempt.Predecessor != nil {
		draft.RecoveredBy = v1alpha1.RecoveredByReceipt
		draft.origin = "a deleted job had already sent the same message"
	} else if draft.RecoveredBy == v1alpha1.RecoveredByReceipt {
		draft.RecoveredBy = ""
	}
}
