// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
)

// decision holds the input of one call of Next, and the values that newDecision derives from it.
type decision struct {
	State
	spec   *v1alpha1.DelegationSpec
	status *v1alpha1.DelegationStatus
	// journal is read from the annotation. If the annotation was lost, newDecision rebuilds the journal from the rest of
	// the object. retry and attempt are shortcuts for journal.Retry and journal.Attempt.
	journal  Journal
	retry    Retry
	attempt  *Attempt
	envelope Envelope
	// sentID is the messageId that the SendMessage result responds to. It differs from envelope.MessageID only while
	// passResponseToJob applies the response of a reply to its job.
	sentID string
	// hasForeignIDs says that the message may have been sent, and that its ids or its journal point to another namespace.
	// Agent.Problem is then set too, which stops all calls to the agent.
	hasForeignIDs bool
}

// Next returns the next step for a Delegation. If a condition is in its grace period, a wait ends with that period, so
// that the condition is updated in time.
func Next(s State) Step {
	step := decide(s)
	if end := conditions.GraceEnd(s.Delegation.Status.Conditions); end.After(s.Now) {
		return limitWait(step, end)
	}
	return step
}

// decide does what has to precede every other step, and then calls chooseStep.
func decide(s State) Step {
	dec, journalErr := newDecision(s)
	if dec.isJournalAhead() {
		return dec.resetStatus()
	}
	if step := dec.cancelDuplicates(); step != nil {
		return step
	}
	found := dec.findAcceptance()
	if found != nil && found.Task != nil && dec.Body.IsMissing {
		return BuildMessage{Until: dec.releaseTime()} // the found task has to be compared with the message
	}
	return dec.chooseStep(found, journalErr)
}

// chooseStep takes the first case that applies; the package comment has the same cases as a table. found is the result
// of a call that shows that the agent has accepted the message, or nil.
func (dec *decision) chooseStep(found *Result, journalErr error) Step {
	mismatch := dec.findMismatch(found)
	switch {
	case StaysFinished(dec.Delegation):
		return dec.cleanUpFinished()
	case dec.status.Phase.Finished():
		return dec.beginRetry(dec.spec.RetryRequest)
	case found != nil && mismatch == nil:
		return dec.bindResponse(found)
	case dec.isAcceptedInJob():
		return dec.completeReply(dec.newDraft(), nil)
	case dec.hasEndOnlyInJournal():
		return dec.restoreEnd()
	case mismatch != nil && dec.isNewMismatch(found):
		return dec.refuseTask(found, mismatch)
	case dec.Delegation.DeletionTimestamp != nil:
		return dec.finalizeDeletion()
	case dec.status.State.Terminal():
		return dec.awaitRetry()
	case dec.status.TaskID != "":
		return dec.followTask()
	case journalErr != nil:
		return dec.reportOpenAttempt(dec.explain(textJournalBroken, "error", journalErr.Error()), Wait{})
	case dec.attempt == nil:
		return dec.reportLongWait(dec.sendFirst())
	default:
		return dec.continueDelivery()
	}
}

// newDecision reads the journal and derives the envelope. If the journal is missing or unreadable but other fields show
// an attempt, it assumes that the message may have been sent. An error says that the journal is unreadable; the
// decision is usable anyway.
func newDecision(s State) (*decision, error) {
	s.Calls = s.Calls.withoutOutdatedLookups(&s.Agent)
	dec := &decision{State: s, spec: &s.Delegation.Spec, status: &s.Delegation.Status}
	journal, err := ReadJournal(s.Delegation)
	isLost := journal.Attempt == nil && journal.Retry.Number == 0
	if journal.Retry.Number < dec.status.Delivery.Retry {
		isLost, journal = true, Journal{Retry: restoreRetry(s.Delegation, journal.Retry)}
	}
	dec.envelope = buildEnvelope(s.Delegation, journal, s.Related, s.Agent.NamesContexts)
	hasLostTask := journal.Attempt == nil && journal.FoundAt != "" && dec.status.TaskID == ""
	if hasLostTask || (isLost && (wasAttempted(s.Delegation) || err != nil)) {
		journal.Attempt = restoreAttempt(s.Delegation, dec.envelope)
		journal.Attempt.Number = max(journal.Attempt.Number, journal.Retry.EarlierAttempts+1)
	}
	dec.journal, dec.retry, dec.attempt, dec.sentID = journal, journal.Retry, journal.Attempt, dec.envelope.MessageID
	if dec.attempt != nil && dec.status.TaskID == "" {
		if p := dec.checkIDs(); p != nil {
			dec.distrustJournal(p)
		}
	}
	return dec, err
}
