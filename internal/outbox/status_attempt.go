// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"regexp"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
	"github.com/delegation-dev/delegation-operator/internal/outbox/text"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file copies the latest attempt to a draft, with its acceptance or its refusal.

// applyAttempt copies the number and the times of the latest attempt from the journal to the draft.
func (dec *decision) applyAttempt(draft *statusDraft) {
	if dec.attempt == nil {
		return
	}

	if draft.Attempts < dec.attempt.Number {
		draft.Attempts = dec.attempt.Number

		// The end of an earlier attempt doesn't end this one.
		draft.Delivery.LastError.Internal.ResponseTime = nil
		draft.Delivery.LastError.Internal.EndTime = nil
	}

	draft.Delivery.FirstAttemptTime = stampTime(dec.attempt.First)
	draft.Delivery.LastAttemptTime = stampTime(dec.attempt.Started)
	draft.Delivery.NextAttemptTime = nil
	dec.applyPredecessor(draft)
}

// applyPredecessor sets status.recoveredBy to Receipt for exactly as long as the latest attempt is a deleted job's.
func (dec *decision) applyPredecessor(draft *statusDraft) {
	if dec.attempt.Predecessor != nil {
		draft.RecoveredBy = v1alpha1.RecoveredByReceipt
		draft.origin = text.SameReceipt.Report()
		if dec.attempt.Predecessor.Uncompared {
			draft.origin = text.Uncompared.Report()
		}
	} else if draft.RecoveredBy == v1alpha1.RecoveredByReceipt {
		draft.RecoveredBy = ""
	}
}

// setNextAttemptTime schedules the next attempt after the backoff or the agent's Retry-After, whichever is longer.
func (dec *decision) setNextAttemptTime(draft *statusDraft, result *CallResult, policy backoff.Policy) {
	retryAfter := min(result.RetryAfter, maxRetryAfter)
	delay := max(dec.backoff(policy), retryAfter)
	draft.Delivery.NextAttemptTime = stampTimeRoundedUp(result.At.Add(delay))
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
		draft.RecoveredBy = dec.replayOrResend(result.Attempt)
	}

	return draft
}

// replayOrResend names an attempt that has followed one in doubt. A resend may have started a second task.
func (dec *decision) replayOrResend(attempt record.Attempt) v1alpha1.Recovery {
	wasDeduplicated := attempt.Started.Before(attempt.Contract.DeduplicatedUntil) && !attempt.Elsewhere
	if dec.mayRepeatWork() && !wasDeduplicated {
		return v1alpha1.RecoveredByResend
	}
	return v1alpha1.RecoveredByReplay
}

// markAccepted marks the delivery as accepted in the draft.
func (dec *decision) markAccepted(draft *statusDraft) {
	dec.applyAttempt(draft)
	draft.Delivery.State = v1alpha1.DeliveryAccepted
	draft.Delivery.LastError = v1alpha1.DeliveryError{}
	draft.Delivery.NextAttemptTime = nil
	draft.StartTime = dec.startTime()
}

// applyFinalRefusal updates the draft for a message that the agent will never accept. That ends the Delegation, unless
// an earlier attempt is in doubt.
func (dec *decision) applyFinalRefusal(draft *statusDraft, result *CallResult) {
	switch {
	case result.Code == wire.CodeDigestMismatch:
		draft.applyReport(dec.explain(text.OtherBody, "message", dec.envelope.MessageID))
	case draft.Delivery.State == v1alpha1.DeliveryInDoubt:
		draft.Delivery.LastError.Code = wire.CodeReplayRefused
		draft.applyReport(dec.explain(text.ReplayRefused, "error", dec.describeFailure(result)))
	case dec.record.IsReply():
		draft.applyReport(dec.explain(text.ReplyRefused, "detail", result.Detail, "target", dec.spec.Continues.Name))
	case hasOwnContext(dec.Delegation, dec.envelope) && contextWords.MatchString(result.Detail):
		draft.applyReport(dec.explain(text.RefusedInContext, "detail", result.Detail))
	default:
		draft.applyReport(dec.explain(text.Refused, "detail", result.Detail))
	}
}

// contextWords matches a refusal that may be about the contextId. It only selects the advice in the condition. A first
// message refers to no task, so an agent that responds with TaskNotFound must mean the context.
var contextWords = regexp.MustCompile(`(?i)context|session|conversation|TaskNotFound`)
