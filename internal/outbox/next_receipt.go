// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file builds the receipt that a deleted job leaves, so that its messageId stays used.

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
	case record.HasSucceeded(dec.status):
		outcome.Phase = v1alpha1.PhaseCompleted
		outcome.Reason = v1alpha1.ReasonCompleted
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
	case state == v1alpha1.TaskStateCompleted && dec.spec.Expect != nil:
		return v1alpha1.PhaseFailed, v1alpha1.ReasonExpectationNotMet // or the job would have completed
	case state == v1alpha1.TaskStateCompleted:
		return v1alpha1.PhaseWorking, "" // a later job has to read the task, since this one hasn't judged it
	case dec.status.Verdict.Outcome == v1alpha1.VerdictFailedAfterWork:
		return v1alpha1.PhaseFailed, v1alpha1.ReasonFailedAfterWork
	case state != v1alpha1.TaskStateCanceled:
		report := classifyState(state)
		return report.Phase, report.Reason
	case dec.spec.Cancel:
		return v1alpha1.PhaseCanceled, v1alpha1.ReasonCanceled
	default:
		return v1alpha1.PhaseCanceled, v1alpha1.ReasonCanceledByDeletion
	}
}
