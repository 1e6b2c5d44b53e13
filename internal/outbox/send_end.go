// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"

	"github.com/delegation-dev/delegation-operator/internal/outbox/text"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file has the gates that end a message because it was canceled or is too late.

// endIfCanceled ends an unsent message that has spec.cancel set.
func (dec *decision) endIfCanceled() Step {
	if !dec.spec.Cancel {
		return nil
	}

	mayHavePredecessor := dec.record.Delivery == record.Fresh && dec.isPredecessorNotRuledOut()
	if mayHavePredecessor || dec.mayRepeatWorkSinceBackup() {
		return dec.planEndAfterLookup(dec.explain(text.CanceledUnclear))
	}

	return dec.planEndAfterLookup(dec.explain(text.Canceled))
}

// endIfPastDeliveryDeadline makes an unsent message Undelivered, and ends the recovery of a message in doubt. The
// deadline doesn't apply if the user has requested a Resend of an attempt in doubt.
func (dec *decision) endIfPastDeliveryDeadline() Step {
	if !dec.hasPassed(dec.deliveryDeadline()) || dec.record.Delivery == record.Resending {
		return nil
	}
	if !dec.record.IsUnsent() {
		return dec.planRecoveryEnd()
	}

	report := dec.explain(text.Deadline, "deadline", dec.spec.DeliveryDeadline.Duration.String())
	return dec.planEndAfterLookup(dec.explainUndelivered(report))
}

// endIfPastNotAfter makes an unsent message Undelivered once spec.notAfter has passed, so that no work starts outside
// its window or from an old manifest.
func (dec *decision) endIfPastNotAfter() Step {
	if !dec.hasPassed(dec.record.NotAfter()) {
		return nil
	}

	report := dec.explainUndelivered(dec.explain(text.Expired, "notAfter", dec.notAfterName()))
	if dec.record.Delivery == record.Fresh && dec.mayHaveArrivedUnrecorded() {
		// A cluster that no longer exists has probably sent this manifest, so wait until a lookup can tell.
		return cmp.Or(
			dec.requireUsableAgent(),
			dec.requireAbsentAtAgent(),
			dec.planHoldOrEnd(dec.checkTargets()),
			dec.planHoldOrEnd(report),
		)
	}

	return dec.planEndAfterLookup(report)
}

// explainUndelivered adds a warning to the final report of an unsent message if an earlier Delegation may have sent the
// same messageId. If the agent supports lookups, a retry will find out. Otherwise a retry may repeat the work.
func (dec *decision) explainUndelivered(report *record.Report) *record.Report {
	fresh := dec.record.Delivery == record.Fresh

	switch {
	case dec.mayRepeatWorkSinceBackup():
		return dec.explain(text.UndeliveredAfterRestore, "cause", report.Summary, "why", report.Message)
	case fresh && dec.isReappliedManifest():
		// The agent may have done the work long ago, and forgotten the task since.
		return dec.explain(text.EarlierDeliveryUnknown, "cause", report.Summary, "why", report.Message)
	case !dec.isPredecessorNotRuledOut(), fresh && dec.isFirstOfItsManifest():
		return report
	case !dec.mayLearnFromLookup():
		return dec.explain(text.EarlierDeliveryUnknown, "cause", report.Summary, "why", report.Message)
	case fresh:
		return dec.explain(text.UndeliveredUnasked, "cause", report.Summary, "why", report.Message)
	default:
		// The lookup before the first attempt has already ruled out a predecessor.
		return report
	}
}

// isFirstOfItsManifest reports whether the Delegation was created so early that no other can have sent its message.
func (dec *decision) isFirstOfItsManifest() bool {
	isFirstSendOfRun := record.IsRunOnTime(dec.Delegation) && dec.retry.Number == 0
	return isFirstSendOfRun || dec.wasCreatedBeforeStart()
}

// isReappliedManifest reports whether the Delegation comes from an old manifest that was applied again. The sign of
// that is a spec.notAfter that precedes the creation time.
func (dec *decision) isReappliedManifest() bool {
	createdExpired := dec.spec.NotAfter != nil && dec.spec.NotAfter.Before(&dec.Delegation.CreationTimestamp)
	return createdExpired && dec.kind.mayHavePredecessor() && !dec.retry.Requested
}
