// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"

	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
	"github.com/delegation-dev/delegation-operator/internal/outbox/text"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// Next returns the next step for a Delegation.
func Next(state State) Step {
	step, _ := NextWithGate(state)
	return step
}

// NextWithGate is like [Next], but also returns the name of the gate that keeps the message from being sent, or "".
func NextWithGate(state State) (step Step, gate string) {
	dec := newDecision(state)
	step = dec.planLifecycle()

	// However a deletion ends, the messageId stays used.
	if removal, ok := step.(RemoveFinalizer); ok {
		removal.Receipt = dec.receipt()
		step = removal
	}

	// A condition that is in its grace period has to be updated when that period ends.
	graceEnd := conditions.GraceEnd(state.Delegation.Status.Conditions)
	if graceEnd.After(state.Now) {
		step = limitWait(step, graceEnd)
	}

	return step, dec.gate
}

// planLifecycle dispatches on whether the Delegation is finished.
func (dec *decision) planLifecycle() Step {
	// The status still describes the previous retry, so nothing can be decided from it.
	if dec.record.Lifecycle == record.RetryBegun {
		return jobDecision{dec}.planStatusReset()
	}

	// In a status of an earlier format, a missing field would read as permission to retry.
	if record.NeedsMigration(dec.Delegation) && !dec.record.IsFinalized() {
		return Update{Status: *record.Migrate(dec.Delegation)}
	}

	// Duplicate tasks are canceled in every other state, because they may be doing the work a second time.
	if step := dec.planDuplicateCancel(); step != nil {
		return step
	}

	switch dec.record.Lifecycle {
	case record.RetryRequested:
		return jobDecision{dec}.planRequestedRetry()
	case record.CancelingDuplicates, record.Done:
		return limitWait(dec.planCleanup(), dec.nextDuplicateCancel())
	default:
		return dec.planUnfinished()
	}
}

// planUnfinished continues the delivery, unless something ends the Delegation early.
func (dec *decision) planUnfinished() Step {
	// Proof that the agent has the message takes precedence over a resolution, a deletion and any further call.
	if step := dec.planAcceptance(); step != nil {
		return step
	}

	if dec.record.Delivery == record.EndedLocally {
		return cmp.Or(dec.planSenderStatusWait(), dec.planResultsOfJournaledVerdict(), dec.planEndRestore())
	}

	resolution := dec.applicableResolution()
	if resolution != nil && resolution.Action.Ends() {
		return dec.planRequestedEnd(resolution)
	}

	if dec.Delegation.DeletionTimestamp != nil {
		return dec.planDeletion()
	}

	return dec.planDelivery()
}

// planDelivery dispatches on what is known about the message.
func (dec *decision) planDelivery() Step {
	switch dec.record.Delivery {
	case record.Fresh:
		return dec.planFirstSend()
	case record.Accepted:
		// Only jobs get this far. A reply is finished as soon as the agent accepts it.
		return jobDecision{dec}.planTask()
	case record.Storing:
		return jobDecision{dec}.planStorage()
	case record.TaskEnded:
		return jobDecision{dec}.planRetry()
	case record.Unreadable:
		return dec.planInDoubt(dec.explain(text.JournalBroken, "error", dec.record.JournalError.Error()), Wait{})
	default:
		return dec.planAfterAttempt()
	}
}

// planAfterAttempt dispatches a message that was attempted, but isn't known to be accepted. It first brings the status
// up to date with the attempt's outcome and with the journal.
func (dec *decision) planAfterAttempt() Step {
	// How the attempt can be recovered depends on whether the body is still the same.
	if dec.Body.NotBuilt && dec.mayNeedReplay() {
		return dec.planBuildMessage()
	}

	if step := dec.planFailedAttempt(); step != nil {
		return step
	}

	journaled := dec.record.Resolution
	if journaled != nil && !isSameResolution(journaled, dec.status.Delivery.Resolution) {
		return dec.planResolutionRestore()
	}

	switch dec.record.Delivery {
	case record.NotAccepted:
		return dec.planSend(subsequentAttempt)
	case record.Unknown:
		return dec.planResolution()
	case record.Resending:
		return dec.planResend()
	default: // record.InDoubt
		return dec.planRecovery()
	}
}
