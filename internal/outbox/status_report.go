// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file plans the status of a message that has no task yet, because it is either unsent or in doubt.

// planNotSent returns the update that explains why a message that the agent certainly doesn't have isn't being sent.
// The phase defaults to Pending. A report with a terminal phase ends the Delegation.
func (dec *decision) planNotSent(report *record.Report, ifUnchanged Step) Step {
	draft := dec.newDraft()
	if dec.record.Delivery == record.Fresh {
		draft.Delivery.NextAttemptTime = nil
	}

	draft.applyReport(inPhase(report, cmp.Or(report.Phase, v1alpha1.PhasePending)))
	return dec.planUpdate(draft, ifUnchanged)
}

// planRecoveryStatus returns the update that explains how the operator is determining the outcome of the latest
// attempt.
func (dec *decision) planRecoveryStatus(ifUnchanged Step) Step {
	return dec.planInDoubt(dec.explainRecovery(dec.status.Delivery.LastError), ifUnchanged)
}

// planInDoubt returns the update that publishes a report in the Sending phase. It marks the latest attempt as in
// doubt, unless the status records that all attempts have failed.
func (dec *decision) planInDoubt(report *record.Report, ifUnchanged Step) Step {
	draft := dec.newDraft()

	// Copying the attempt clears the backoff, which must be kept if it was computed for this very attempt.
	nextAttemptTime := draft.Delivery.NextAttemptTime
	dec.applyAttempt(draft)
	if dec.status.Attempts >= dec.attempt.Number {
		draft.Delivery.NextAttemptTime = nextAttemptTime
	}

	newlyInDoubt := dec.status.Delivery.State != v1alpha1.DeliveryInDoubt && !dec.record.IsUnsent()
	if newlyInDoubt {
		draft.Delivery.State = v1alpha1.DeliveryInDoubt
		draft.Delivery.LastError = v1alpha1.DeliveryError{}
	}

	draft.applyReport(inPhase(report, v1alpha1.PhaseSending))
	return dec.planUpdate(draft, ifUnchanged)
}

// planLongWait returns the status update of a Delegation that has been queued for ReportWaitAfter to call the agent or
// to build its message, if its status is empty or outdated. Otherwise it returns the given step.
func (dec *decision) planLongWait(step Step) Step {
	if dec.QueuedSince.IsZero() {
		return step
	}

	wasHeld := dec.status.Phase != ""
	if wasHeld && !dec.hasReportedHoldEnded() {
		return step
	}

	_, isCall := step.(Call)
	_, isBuild := step.(BuildMessage)
	if !isCall && !isBuild {
		return step
	}

	due := dec.QueuedSince.Add(record.ReportWaitAfter)
	if dec.Now.Before(due) {
		return limitWait(step, due)
	}

	report := dec.explain(textCallLimit)
	if wasHeld {
		report.WaitsFor = v1alpha1.WaitsForAgent // with WaitsForCallSlot, requireFreshLookups would trust the old lookups
	}
	return dec.planNotSent(report, step)
}

// hasReportedHoldEnded reports whether the status gives a reason that is known to be over without calling the agent.
func (dec *decision) hasReportedHoldEnded() bool {
	if dec.waitsFor(v1alpha1.WaitsForAdmission) {
		return dec.Admission == Admitted
	}

	switch dec.status.Reason() {
	case v1alpha1.ReasonSuspended:
		return dec.checkSuspension() == nil
	case v1alpha1.ReasonWaitingForObjects, v1alpha1.ReasonObjectNotFound:
		return dec.waitsFor(v1alpha1.WaitsForAgent) && dec.Agent.Problem == nil
	default:
		return false
	}
}
