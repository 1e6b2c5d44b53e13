// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"regexp"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
)

// This file turns the outcome of an attempt into a status. planAcceptance handles success, and planFailedAttempt
// handles everything else. A new wire.Outcome needs a case in applyFailure.

// planAcceptance returns the step that records that the agent has the message. The evidence is usually the response to
// SendMessage, but can also come from a lookup. It returns nil if there is nothing to record.
func (dec *decision) planAcceptance() Step {
	if dec.status.TaskID != "" {
		return nil
	}

	// A task has to be compared with the message before it is bound, because the messageId may have been used before.
	found := dec.kind.proofOfAcceptance()
	if found != nil && found.Task != nil {
		if dec.Body.NotBuilt {
			return BuildMessage{Until: dec.deletionDeadline()}
		}
		if mismatch := dec.checkSameMessage(found.Task); mismatch != nil {
			return dec.planMismatch(found, mismatch)
		}
	}

	return dec.kind.planAccepted(found)
}

// planFailedAttempt returns the Update that records an unsuccessful SendMessage call by this process. It returns nil if
// there was no such call, or if the status already has its outcome.
func (dec *decision) planFailedAttempt() Step {
	result := dec.Calls.lastSend()
	if result == nil || dec.status.TaskID != "" {
		return nil
	}
	if !dec.isForJournaledAttempt(result) || !dec.isNewOutcome(result) {
		return nil
	}

	draft := dec.newDraft()
	dec.applyAttempt(draft)
	dec.applyFailure(draft, result)
	if draft.Delivery.State == v1alpha1.DeliveryInDoubt {
		draft.Delivery.LastError.EndTime = stampTimeRoundedUp(result.At)
	}

	return dec.planUpdateWithOutcome(draft)
}

// acceptedOrListed returns the SendMessage result if the agent accepted the message, or else the result of a lookup
// that found it. It returns nil if there is neither.
func (dec *decision) acceptedOrListed() *CallResult {
	sent := dec.Calls.lastSend()
	if sent != nil && sent.Outcome == wire.Accepted && sent.hasPayload() {
		return sent
	}

	if dec.crossNamespaceIDs {
		// Whatever a lookup found may belong to another namespace.
		return nil
	}

	return dec.lookupMatch()
}

// newAcceptanceDraft returns a new draft that shows how the operator learned that the agent has the message.
func (dec *decision) newAcceptanceDraft(result *CallResult) *statusDraft {
	draft := dec.newDraft()
	draft.origin = dec.explainOrigin(result.Task)

	resolution := dec.status.Delivery.Resolution
	switch {
	case result.Operation != wire.SendMessage:
		draft.RecoveredBy = v1alpha1.RecoveredByLookup
	case resolution != nil && resolution.Attempt > dec.retry.EarlierAttempts:
		draft.RecoveredBy = v1alpha1.RecoveredByResolution
	case dec.followsAttemptInDoubt(result):
		draft.RecoveredBy = v1alpha1.RecoveredByReplay
	}

	return draft
}

// markAccepted marks the delivery as accepted in the draft.
func (dec *decision) markAccepted(draft *statusDraft) {
	dec.applyAttempt(draft)
	draft.Delivery.State = v1alpha1.DeliveryAccepted
	draft.Delivery.LastError = v1alpha1.DeliveryError{}
	draft.Delivery.NextAttemptTime = nil
	draft.StartTime = dec.startTime()
}

// startTime returns the value for status.startTime. It is the start of the attempt, if that is known, because an agent
// may work for minutes before it responds.
func (dec *decision) startTime() *metav1.Time {
	if dec.record.IsUnsent() || dec.record.JournalInferred {
		return stampTime(dec.Now)
	}

	if dec.record.IsFromBackup() {
		// A restore must not extend any deadline.
		return stampTime(cmp.Or(dec.attempt.Contract.Since, dec.attempt.Started))
	}

	if dec.mayBeReplay() {
		// The task may have been running since the first attempt that can have arrived.
		return stampTime(earliest(dec.attempt.Contract.Since, dec.Now))
	}

	return stampTime(earliest(dec.attempt.Started, dec.Now))
}

// mayBeReplay reports whether the agent would respond to the latest attempt with the task of an earlier one.
func (dec *decision) mayBeReplay() bool {
	resolution := dec.status.Delivery.Resolution
	resentByUser := resolution != nil && resolution.Attempt > dec.retry.EarlierAttempts
	deduplicated := dec.attempt.Started.Before(dec.attempt.Contract.DeduplicatedUntil)

	return dec.record.AttemptsInRetry() > 1 && deduplicated && !resentByUser
}

// applyAttempt copies the number and the times of the latest attempt from the journal to the draft.
func (dec *decision) applyAttempt(draft *statusDraft) {
	if dec.attempt == nil {
		return
	}

	if draft.Attempts < dec.attempt.Number {
		draft.Attempts = dec.attempt.Number

		// The end of an earlier attempt doesn't end this one.
		draft.Delivery.LastError.ResponseTime = nil
		draft.Delivery.LastError.EndTime = nil
	}

	draft.Delivery.FirstAttemptTime = stampTime(dec.attempt.First)
	draft.Delivery.LastAttemptTime = stampTime(dec.attempt.Started)
	draft.Delivery.NextAttemptTime = nil
	dec.applyPredecessor(draft)
}

// planUnstoredResponse handles a direct message, or the response to a reply, that couldn't be stored yet. Only this
// process has the response, so the attempt stays in doubt.
func (dec *decision) planUnstoredResponse(result *CallResult) Step {
	// Report it only once, because another replica would keep replacing the condition with its own view.
	reported := dec.status.Attempts >= result.Attempt.Number && !dec.waitsFor(v1alpha1.WaitsForResponse)
	if dec.attempt == nil || reported {
		return Wait{}
	}

	return dec.planInDoubt(dec.explainUnstored(result), Wait{})
}

// isForJournaledAttempt reports whether a SendMessage result belongs to the attempt in the journal. The number alone
// isn't enough. If two processes try to journal the same number, one of them fails, and that failure proves nothing
// about the other's attempt.
func (dec *decision) isForJournaledAttempt(result *CallResult) bool {
	if dec.attempt == nil || dec.attempt.Holder != dec.Self || dec.attempt.Number != result.Attempt.Number {
		return false
	}

	// The API server may have stored any of a series of unconfirmed journal writes.
	first := cmp.Or(result.unconfirmedSince, result.Attempt.Started)
	return !dec.attempt.Started.Before(first) && !dec.attempt.Started.After(result.Attempt.Started)
}

// isNewOutcome reports whether a SendMessage result adds anything to the status.
func (dec *decision) isNewOutcome(result *CallResult) bool {
	if dec.status.Attempts < result.Attempt.Number {
		return true
	}

	// Another replica, which can't see the response, may have marked the attempt as in doubt. A definite outcome
	// replaces that. An Unknown message is left alone, though, because the user may have acted on it.
	if dec.status.Delivery.State != v1alpha1.DeliveryInDoubt || dec.status.Phase == v1alpha1.PhaseUnknown {
		return false
	}

	definite := result.Outcome != wire.Ambiguous || result.Code == wire.CodeTaskMismatch
	explainsDoubt := result.ErrorReturned || result.Code == wire.CodeTimeout
	return definite || explainsDoubt || dec.waitsFor(v1alpha1.WaitsForResponse)
}

// followsAttemptInDoubt reports whether an attempt before the one in result may have arrived.
func (dec *decision) followsAttemptInDoubt(result *CallResult) bool {
	return !result.EarlierFailed && !dec.record.HaveAttemptsFailed(result.Attempt.Number-1)
}

// applyFailure applies an unsuccessful SendMessage result to the draft. An outcome only proves something about its own
// attempt, so the delivery stays in doubt for as long as an earlier attempt is.
func (dec *decision) applyFailure(draft *statusDraft, result *CallResult) {
	draft.Delivery.LastError = dec.deliveryError(result)
	draft.Delivery.State = v1alpha1.DeliveryInDoubt
	earlierAttemptsFailed := !dec.followsAttemptInDoubt(result)

	switch {
	case result.Outcome == wire.NotSent && earlierAttemptsFailed:
		draft.Delivery.State = v1alpha1.DeliveryNotAccepted
		dec.setNextAttemptTime(draft, result, attemptBackoff)
		draft.applyReport(dec.explainNotReached(result))

	case result.Outcome == wire.Unauthorized && earlierAttemptsFailed:
		draft.Delivery.State = v1alpha1.DeliveryNotAccepted
		dec.setNextAttemptTime(draft, result, authBackoff)
		draft.applyReport(dec.explainCredentials(result.Code))

	case result.Outcome == wire.WrongEndpoint && earlierAttemptsFailed:
		draft.Delivery.State = v1alpha1.DeliveryNotAccepted
		draft.applyReport(dec.explainCorrection(result.Detail))

	case dec.isRefusedResend(result):
		dec.applyRefusedResend(draft, result)

	case result.Outcome == wire.Refused:
		if earlierAttemptsFailed {
			draft.Delivery.State = v1alpha1.DeliveryNotAccepted
		}
		dec.kind.applyRefusal(draft, result)

	case result.Outcome == wire.InProgress:
		dec.setNextAttemptTime(draft, result, attemptBackoff)
		draft.applyReport(dec.explain(textInProgress))

	case result.Outcome == wire.Unresolved:
		draft.applyReport(dec.explain(textReplayLost))

	default:
		// This attempt or an earlier one may have arrived, so planRecovery takes over.
		if dec.canReplay() {
			dec.setNextAttemptTime(draft, result, attemptBackoff)
		}
		draft.applyReport(dec.explainRecovery(draft.Delivery.LastError))
	}
}

// setNextAttemptTime schedules the next attempt after the backoff or the agent's Retry-After, whichever is longer.
func (dec *decision) setNextAttemptTime(draft *statusDraft, result *CallResult, policy backoff.Policy) {
	retryAfter := min(result.RetryAfter, maxRetryAfter)
	delay := max(dec.backoff(policy), retryAfter)
	draft.Delivery.NextAttemptTime = stampTimeRoundedUp(result.At.Add(delay))
}

// contextWords matches a refusal that may be about the contextId. It only selects the advice in the condition. A first
// message refers to no task, so an agent that responds with TaskNotFound must mean the context.
var contextWords = regexp.MustCompile(`(?i)context|session|conversation|TaskNotFound`)

// applyFinalRefusal updates the draft for a message that the agent will never accept. That ends the Delegation, unless
// an earlier attempt is in doubt.
func (dec *decision) applyFinalRefusal(draft *statusDraft, result *CallResult) {
	switch {
	case result.Code == wire.CodeDigestMismatch:
		draft.applyReport(dec.explain(textOtherBody, "message", dec.envelope.MessageID))
	case draft.Delivery.State == v1alpha1.DeliveryInDoubt:
		draft.Delivery.LastError.Code = wire.CodeReplayRefused
		draft.applyReport(dec.explain(textReplayRefused, "error", dec.describeFailure(result)))
	case dec.record.IsReply():
		draft.applyReport(dec.explain(textReplyRefused, "detail", result.Detail, "target", dec.spec.Continues.Name))
	case hasOwnContext(dec.Delegation, dec.envelope) && contextWords.MatchString(result.Detail):
		draft.applyReport(dec.explain(textRefusedInContext, "detail", result.Detail))
	default:
		draft.applyReport(dec.explain(textRefused, "detail", result.Detail))
	}
}
