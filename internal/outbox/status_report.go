// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file writes the status of a message that has no task yet: why it isn't sent, or that the agent may have it.

// reportNotSent writes why the operator doesn't send a message that the agent certainly doesn't have. The phase is
// Pending, unless p has a phase. A terminal phase ends the Delegation.
func (dec *decision) reportNotSent(p *record.Report, ifUnchanged Step) Step {
	s := dec.newDraft()
	if dec.record.Delivery == record.Fresh {
		s.Delivery.NextAttemptTime = nil
	}
	s.report(inPhase(p, cmp.Or(p.Phase, v1alpha1.PhasePending)))
	return dec.planUpdate(s, ifUnchanged)
}

// reportRecovery writes that the operator is finding out the outcome of the latest attempt, and how.
func (dec *decision) reportRecovery(ifUnchanged Step) Step {
	return dec.reportInDoubt(dec.explainRecovery(dec.status.Delivery.LastError.Code), ifUnchanged)
}

// reportInDoubt writes the phase Sending with the reason and message of p. It records the latest attempt as open,
// unless the status shows that all attempts have failed.
func (dec *decision) reportInDoubt(p *record.Report, ifUnchanged Step) Step {
	s := dec.newDraft()
	planned, hasRecord := s.Delivery.NextAttemptTime, s.Attempts >= dec.attempt.Number
	isOpen := dec.status.Delivery.State == v1alpha1.DeliveryOpen || dec.record.IsUnsent()
	dec.recordAttempt(s)
	if hasRecord {
		s.Delivery.NextAttemptTime = planned
	}
	if !isOpen {
		s.Delivery.State, s.Delivery.LastError = v1alpha1.DeliveryOpen, v1alpha1.DeliveryError{}
	}
	s.report(inPhase(p, v1alpha1.PhaseSending))
	return dec.planUpdate(s, ifUnchanged)
}

// ReportWaitAfter is how long a message may wait for its turn, or for its response, without a status that says so.
// Reporting each short wait would add a write to every Delegation of a batch.
const ReportWaitAfter = 30 * time.Second

// reportLongWait writes the first status of a Delegation that has waited ReportWaitAfter for its turn to call the agent
// or to build its message. Otherwise it returns step.
func (dec *decision) reportLongWait(step Step) Step {
	_, isCall := step.(Call)
	_, isBuild := step.(BuildMessage)
	due := dec.QueuedSince.Add(ReportWaitAfter)
	switch {
	case dec.QueuedSince.IsZero() || dec.status.Phase != "" || (!isCall && !isBuild):
		return step
	case dec.Now.Before(due):
		return limitWait(step, due)
	}
	return dec.reportNotSent(dec.explain(textCallLimit), step)
}

// DescribeSlowResponse returns the status update that tells users that the message was sent and the agent hasn't
// responded yet. The caller uses it instead of Next while its own SendMessage call has been running for
// ReportWaitAfter. The update records the attempt as open, as any other replica would on seeing the journal. isNeeded
// is false if there is nothing to write, for example because the status already shows the attempt.
func DescribeSlowResponse(s State) (_ Update, isNeeded bool) {
	dec := newDecision(s)
	isInStatus := dec.status.Delivery.State == v1alpha1.DeliveryOpen ||
		dec.status.Delivery.State == v1alpha1.DeliveryAccepted
	if dec.attempt == nil || isInStatus || dec.status.Phase.Finished() || dec.record.Lifecycle == record.RetryBegun {
		return Update{}, false
	}
	p := dec.explain(textHeldResponse, "time", dec.attempt.Deadline.UTC().Format(time.RFC3339))
	u, isNeeded := dec.reportInDoubt(p, nil).(Update)
	return u, isNeeded
}
