// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// decision holds the input of one call of Next, and the values that newDecision derives from it.
type decision struct {
	State
	// record is the record of the Delegation. The next four fields are shortcuts into it.
	record  *record.Record
	spec    *v1alpha1.DelegationSpec
	status  *v1alpha1.DelegationStatus
	retry   record.Retry
	attempt *record.Attempt

	kind     kind
	envelope record.Envelope
	// crossNamespaceIDs says that the message may have been sent, and that its ids or its journal point to another namespace.
	// Agent.Problem is then set too, which stops all calls to the agent.
	crossNamespaceIDs bool
}

// kind is the part of a delivery that differs between a job and a reply. jobDecision and replyDecision implement it.
type kind interface {
	// mayHavePredecessor reports whether an earlier Delegation may have started a task under the same messageId.
	mayHavePredecessor() bool
	// listLookups returns the calls that show whether the agent has a message that the record shows as unsent.
	listLookups() []Call
	// isWithdrawn reports whether a person has stopped the message, or has stopped or deleted the job of a reply. From
	// then on the operator sends no copy, because a copy would deliver a message that may never have arrived.
	isWithdrawn() bool
	// isOutdated reports whether a copy would mean something else than the first attempt did.
	isOutdated() bool
	// findAcceptance returns the result of a call that shows that the agent has the message; nil if there is none.
	findAcceptance() *CallResult
	// accept writes that the agent has the message. found is from findAcceptance. It returns nil if nothing shows that.
	accept(found *CallResult) Step
	// bindTask writes the task in a result to a draft, and returns the step that writes the draft.
	bindTask(s *statusDraft, r *CallResult) Step
	// recordRefusal writes to a draft what it proves that the agent has refused the latest attempt.
	recordRefusal(s *statusDraft, r *CallResult)
	// markDone writes to a draft that a person has found the work done. It returns a step that has to come first, or nil.
	markDone(s *statusDraft) Step
	// finalizeSent returns the step for a deleted Delegation whose message the agent has, or may have.
	finalizeSent() Step
}

func newDecision(s State) *decision {
	s.Calls = s.Calls.withoutOutdatedLookups(&s.Agent)
	own := record.Read(s.Delegation)
	dec := &decision{
		State: s, record: own, spec: &own.Spec, status: &own.Status, retry: own.Retry, attempt: own.Attempt,
		envelope: own.Address(s.Related.Targets, s.Agent.ChoosesContextIDs),
	}
	dec.kind = jobDecision{dec}
	if own.IsReply() {
		dec.kind = replyDecision{dec}
	}
	if own.JournalInferred {
		own.Attempt.SetEnvelope(dec.envelope)
	}
	dec.distrustCrossNamespaceIDs()
	return dec
}

// Next returns the next step for a Delegation. If a condition is in its grace period, a wait ends with that period, so
// that the condition is updated in time.
func Next(s State) Step {
	step := newDecision(s).planLifecycle()
	if end := conditions.GraceEnd(s.Delegation.Status.Conditions); end.After(s.Now) {
		return limitWait(step, end)
	}
	return step
}

// planLifecycle dispatches on whether the Delegation is finished. Duplicate tasks are canceled in every state whose status
// is current, because they may be doing the work a second time.
func (dec *decision) planLifecycle() Step {
	if dec.record.Lifecycle == record.RetryBegun {
		return jobDecision{dec}.resetStatus()
	}
	if step := dec.planDuplicateCancel(); step != nil {
		return step
	}
	switch dec.record.Lifecycle {
	case record.RetryRequested:
		return jobDecision{dec}.planBeginRetry(dec.spec.RetryRequest)
	case record.CancelingDuplicates, record.Done:
		return limitWait(dec.planCleanup(), dec.nextDuplicateCancel())
	}
	if step := dec.planAcceptance(); step != nil {
		return step
	}
	switch want := dec.findResolution(); {
	case dec.record.Delivery == record.EndedLocally:
		return dec.restoreEnd()
	case want != nil && want.Action.Ends():
		return dec.endOnRequest(want)
	case dec.Delegation.DeletionTimestamp != nil:
		return dec.planDeletion()
	}
	return dec.planDelivery()
}

// planAcceptance writes that a call has shown the task of a message. That comes before a resolution, before a deletion
// and before any further call. It returns nil if there is nothing to write.
func (dec *decision) planAcceptance() Step {
	if dec.status.TaskID != "" {
		return nil
	}
	found := dec.kind.findAcceptance()
	if found != nil && found.Task != nil && dec.Body.IsMissing {
		return BuildMessage{Until: dec.releaseTime()} // the found task has to be compared with the message
	}
	mismatch, matching := dec.findMismatch(found), found
	if mismatch != nil {
		matching = nil
	}
	switch step := dec.kind.accept(matching); {
	case step != nil:
		return step
	case mismatch != nil && dec.record.Delivery != record.EndedLocally && dec.isNewMismatch(found):
		return dec.refuseTask(found, mismatch)
	}
	return nil
}

// planDelivery dispatches on what is known about the message.
func (dec *decision) planDelivery() Step {
	switch dec.record.Delivery {
	case record.Fresh:
		return dec.reportLongWait(dec.planSend(firstAttempt))
	case record.Accepted:
		return jobDecision{dec}.planTask() // a reply is finished as soon as the agent has accepted it
	case record.Storing:
		return jobDecision{dec}.planStorage()
	case record.TaskEnded:
		return jobDecision{dec}.planRetry()
	case record.Unreadable:
		return dec.reportInDoubt(dec.explain(textJournalBroken, "error", dec.record.JournalError.Error()), Wait{})
	}
	// The other states have an attempt, whose outcome the status may still lack.
	if step := dec.catchUpWithAttempt(); step != nil {
		return step
	}
	switch dec.record.Delivery {
	case record.NotAccepted:
		return dec.planSend(reattempt)
	case record.Unknown:
		return dec.planResolution()
	case record.Resending:
		return dec.planResend()
	default: // record.InDoubt
		return dec.planRecovery()
	}
}

// catchUpWithAttempt writes the outcome of this process's attempt, or a resolution that only the journal has. It
// returns nil if the status is up to date.
func (dec *decision) catchUpWithAttempt() Step {
	if dec.Body.IsMissing && dec.mayNeedReplay() {
		return dec.planBuildMessage() // the way to recover depends on whether the body is still the same
	}
	if step := dec.planFailedAttempt(); step != nil {
		return step
	}
	if done := dec.record.Resolution; done != nil && !isSameResolution(done, dec.status.Delivery.Resolution) {
		return dec.restoreResolution()
	}
	return nil
}
