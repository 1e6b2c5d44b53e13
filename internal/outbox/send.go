// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"maps"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
)

// This file sends a message: the first attempt, and further attempts after a failure or as copies. It also ends a
// message that was canceled, or has reached its deadline, before the agent accepted it.

// journalWritePause is the pause after a journal write that the API server didn't confirm.
const journalWritePause = 2 * time.Second

// sendFirst makes the first attempt of a message or of a retry. It makes the checks that need neither the agent nor
// the message's inputs, and leaves the others to sendWhenReady.
func (dec *decision) sendFirst() Step {
	if p := dec.checkIDs(); p != nil {
		return dec.reportNotSent(p, Wait{})
	}
	switch p, tieBreakEnd := dec.checkMessageID(); {
	case p != nil:
		return dec.reportNotSent(p, Wait{})
	case !tieBreakEnd.IsZero():
		return Wait{Until: tieBreakEnd}
	}
	if p := dec.checkContextID(); p != nil {
		return dec.reportNotSent(p, Wait{})
	}
	if dec.spec.Cancel {
		return dec.cancelUnsent()
	}
	if dec.hasPassed(dec.deliveryDeadline()) {
		return dec.endAtDeadline()
	}
	return dec.sendWhenReady()
}

// sendWhenReady makes the first attempt when nothing is left to wait for. It looks the message up before it checks the
// targets and the inputs, because a message that the agent already has needs neither.
func (dec *decision) sendWhenReady() Step {
	isExpired := dec.hasPassed(dec.notAfter())
	if isExpired && !dec.mayHaveArrivedUnrecorded() {
		return dec.reportNotSent(dec.checkExpiry(), Wait{})
	}
	if p := dec.checkAgent(); p != nil && p.Transient && dec.status.Phase != "" {
		// Keep the status. Otherwise each edit of the RemoteAgent would clear Stalled, and cause a write to every job that
		// waits for this agent.
		wait := dec.waitForDeadline()
		wait.IsQueued = dec.status.Reason() == v1alpha1.ReasonQueued
		return wait
	}
	if p := dec.checkAgent(); p != nil {
		return dec.reportNotSent(p, dec.waitForDeadline())
	}
	if p := dec.checkSuspend(); p != nil && !isExpired {
		return dec.reportNotSent(p, dec.waitForDeadline())
	}
	if step := dec.queueBeforeLookup(); step != nil && !isExpired {
		return step
	}
	if step := dec.awaitLookups(); step != nil { // a reapplied manifest finds its task even if its inputs are gone
		return step
	}
	if p := firstProblem(dec.checkTargets, dec.checkExpiry); p != nil {
		return dec.reportNotSent(p, dec.waitForDeadline())
	}
	if dec.Body.IsMissing {
		return dec.buildMessage()
	}
	if p := dec.checkBody(); p != nil {
		return dec.reportNotSent(p, dec.waitForDeadline())
	}
	if step := dec.claimQuestion(); step != nil {
		return step
	}
	return dec.planAttempt(dec.retry.EarlierAttempts+1, dec.Now)
}

func (dec *decision) buildMessage() Step { return BuildMessage{Until: dec.waitForDeadline().Until} }

// continueDelivery returns the next step for a message that has an attempt in the journal and no task yet.
func (dec *decision) continueDelivery() Step {
	mayNeedCopy := !dec.isUnsent() && !dec.isWithdrawn() &&
		(dec.Now.Before(dec.lastCopyTime()) || dec.hasAgentAskedForCopy())
	if mayNeedCopy && dec.Body.IsMissing {
		return dec.buildMessage() // the way to recover depends on whether the body is still the same
	}
	if step := dec.recordOutcome(); step != nil {
		return step
	}
	switch done := dec.journal.Resolution; {
	case done != nil && !isSameResolution(done, dec.status.Delivery.Resolution):
		return dec.restoreResolution()
	case dec.status.Phase == v1alpha1.PhaseUnknown:
		return dec.awaitResolution()
	case dec.allAttemptsFailed(dec.attempt.Number):
		return dec.sendAfterFailure()
	case dec.isResendWanted() && !dec.isWithdrawn():
		return dec.resendOnRequest()
	default:
		return dec.recoverOpenAttempt()
	}
}

// sendAfterFailure sends a message again when the status shows that the agent accepted none of its attempts.
func (dec *decision) sendAfterFailure() Step {
	switch {
	case dec.spec.Cancel:
		return dec.cancelUnsent()
	case dec.hasPassed(dec.deliveryDeadline()):
		return dec.endAtDeadline()
	case dec.hasPassed(dec.notAfter()):
		return dec.endAfterLookup(dec.checkExpiry())
	case dec.hasLastError(wire.CodeWrongEndpoint) && !dec.isResendWanted():
		if step := dec.awaitCorrection(); step != nil {
			return step
		}
	}
	if step := dec.awaitLookups(); step != nil {
		return step
	}
	if step := dec.claimQuestion(); step != nil { // the question may have another reply by now
		return step
	}
	return dec.sendNextAttempt()
}

// sendNextAttempt sends the same message again when the backoff is over and all checks pass.
func (dec *decision) sendNextAttempt() Step {
	if dec.hasPassed(dec.deliveryDeadline()) && !dec.isResendWanted() {
		return dec.endRecoveryAfterDeadline()
	}
	if p := firstProblem(dec.checkEncoding, dec.checkAgent); p != nil {
		return dec.reportBlockedAttempt(p)
	}
	due := dec.nextAttemptTime()
	switch {
	case dec.Now.Before(due) && dec.isUnsent():
		return Wait{Until: dec.capAtDeadline(due)}
	case dec.Body.IsMissing:
		return dec.buildMessage()
	}
	switch p := dec.checkCopy(); {
	case p != nil:
		return dec.reportBlockedAttempt(p)
	case dec.Now.Before(due) && dec.hasLastError(wire.CodeInProgress):
		return Wait{Until: dec.capAtDeadline(due)}
	case dec.Now.Before(due):
		return dec.reportRecovery(Wait{Until: dec.capAtDeadline(due)})
	}
	if job := dec.Related.Job; job != nil && !dec.allAttemptsFailed(dec.attempt.Number) &&
		job.Status.OpenQuestion() != nil && dec.checkClaim() != nil {
		return dec.makeReplyUnknown() // a reply that was restored or copied with its journal may lack the claim
	}
	if step := dec.verifyQuestion(); step != nil {
		return step
	}
	return dec.planAttempt(dec.attempt.Number+1, dec.attempt.First)
}

// nextAttemptTime is when the message may be sent again. If the status has no outcome for the latest attempt, another
// process has made it or has crashed. The backoff applies then too, so that replicas don't react to each other's
// attempts with more attempts.
func (dec *decision) nextAttemptTime() time.Time {
	hasRecord := dec.status.Attempts >= dec.attempt.Number
	isCorrected := dec.Agent.Credentials != dec.attempt.Credentials ||
		(!dec.usedInterfaceOf(&dec.Agent) && dec.allAttemptsFailed(dec.attempt.Number))
	if hasRecord && isCorrected {
		return dec.Now
	}
	if !hasRecord || dec.status.Delivery.NextAttemptTime == nil {
		return earliest(dec.attempt.Started.Add(dec.backoff(2*firstBackoff, maxBackoff)), dec.attempt.Deadline)
	}
	return dec.status.Delivery.NextAttemptTime.Time
}

// planAttempt returns the SendMessage call for attempt n, unless the message has to wait: after a failed journal write,
// for its context, or for a place. first is the time of the first attempt of this retry.
func (dec *decision) planAttempt(n int32, first time.Time) Step {
	r := dec.Calls[CallKey{Operation: SendMessage}]
	if r != nil && r.Attempt.Number == n && r.Code == wire.CodeJournalWriteFailed {
		if retry := r.At.Add(journalWritePause); dec.Now.Before(retry) {
			p, isFirst := dec.explain(textJournalFailed, "detail", r.Detail), r.Since.Equal(r.At)
			if r.AreAnnotationsFull {
				p = dec.explain(textAnnotationsFull)
			}
			switch {
			case isFirst: // the API server may have written the attempt, so a write of the status would conflict
				return Wait{Until: retry}
			case dec.attempt == nil:
				return dec.reportNotSent(p, Wait{Until: retry})
			}
			return limitWait(dec.reportBlockedAttempt(p), retry)
		}
	}
	if step := dec.awaitContext(); step != nil {
		return step
	}
	if step := dec.awaitPlace(); step != nil {
		return step
	}
	return dec.buildSendCall(n, first)
}

// buildSendCall returns the SendMessage call for attempt n, with the record that the caller writes to the journal
// before it sends.
func (dec *decision) buildSendCall(n int32, first time.Time) Call {
	a := Attempt{
		Number: n, Holder: dec.Self, Object: dec.Delegation.UID, First: first, Contract: dec.readContract(),
		Body: dec.Body.Digest, Inputs: dec.Body.Inputs, Encoding: dec.envelope.Encoding,
		Endpoint: dec.Agent.Endpoint, Version: dec.Agent.Version, Credentials: dec.Agent.Credentials,
		Context: &dec.envelope.ContextID, Task: dec.envelope.TaskID, References: dec.envelope.References,
		Session: dec.sessionToRecord(),
	}
	switch job, last := dec.Related.Job, dec.attempt; {
	case last != nil:
		a.Object, a.Before = last.Object, last.Before
		if !dec.isUnsent() {
			a.Contract, a.Elsewhere = last.Contract, !dec.usedCurrentEndpoint() || dec.hasLastError(wire.CodeForeignTask)
			if !maps.Equal(a.Inputs, last.Inputs) {
				a.Inputs = nil
			}
		}
	case job != nil:
		// If the agent's timestamps have whole seconds, the next question could get the same timestamp as a recent one. Such
		// a timestamp doesn't identify the question, so it isn't recorded.
		if at := job.Status.StateTime; at != nil && (at.Nanosecond() != 0 || dec.Now.Sub(at.Time) > maxClockSkew) {
			a.Before = &at.Time
		}
	}
	return Call{
		Operation: SendMessage, Attempt: a, Retry: dec.retry, Resolution: dec.status.Delivery.Resolution,
		Envelope: dec.envelope, NeedsHistory: dec.mayGetEarlierTask(), NeedsFreeContext: dec.needsFreeContext(),
		Timeout: dec.Agent.AttemptTimeout, Until: dec.sendUntil(),
	}
}

// sendUntil is the latest time at which the next attempt may start. It is zero if there is no limit, as for a Resend
// that a person has requested after the delivery deadline.
func (dec *decision) sendUntil() time.Time {
	end := dec.deliveryDeadline()
	switch {
	case dec.hasPassed(end):
		return time.Time{}
	case dec.isUnsent() || !dec.canSendCopy():
		return earliest(end, dec.notAfter())
	}
	return earliest(end, dec.lastCopyTime())
}

// endAtDeadline ends a message as Undelivered because spec.deliveryDeadline has passed.
func (dec *decision) endAtDeadline() Step {
	p := dec.explain(textDeadline, "deadline", dec.spec.DeliveryDeadline.Duration.String())
	return dec.endAfterLookup(dec.explainUndelivered(p))
}

// cancelUnsent ends a message that was canceled before the agent accepted it.
func (dec *decision) cancelUnsent() Step {
	if dec.attempt == nil && dec.mayExistAlready() {
		return dec.endAfterLookup(dec.explain(textCanceledUnclear))
	}
	return dec.endAfterLookup(dec.explain(textCanceled))
}

// endAfterLookup ends a message that, according to the journal and the status, has never reached the agent. After a
// restore, the journal and the status may be outdated. So the operator first asks the agent, if it can be called.
func (dec *decision) endAfterLookup(p *Problem) Step {
	return cmp.Or(dec.lookUpOnce(dec.listLookups()), dec.reportNotSent(p, Wait{}))
}
