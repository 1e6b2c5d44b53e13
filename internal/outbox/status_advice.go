// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"strings"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file appends the user's next step to the message of a Delegation that has failed or is stuck.

// messageWithAdvice returns the report's message, followed by the commands that retry or end the Delegation if they
// apply. The draft's phase and waitsFor value must already be set.
func (s *statusDraft) messageWithAdvice(report record.Report) string {
	message := report.Message

	if report.Reason.Class() == v1alpha1.ClassFailed && s.Phase.Finished() {
		if advice := s.retryAdvice(); advice != "" {
			message = appendSentence(message, advice)
		}
	}

	if record.NeedsIntervention(report.Reason) {
		// A message that was carried over from the old status already has the advice.
		advice := s.resolutionAdvice()
		if !strings.Contains(message, advice) {
			message = appendSentence(message, advice)
		}
	}
	return message
}

// retryAdvice tells the user how to retry a failed Delegation. It returns "" if a retry can't help.
func (s *statusDraft) retryAdvice() string {
	// A retry has the same spec and, without a task, the same messageId. So it is futile if the operator has rejected
	// the spec, or if the agent knows that ID with different content.
	specRejected := s.Phase == v1alpha1.PhaseRejected && s.Delivery.State == ""
	if specRejected || s.Delivery.LastError.Code == wire.CodeDigestMismatch {
		return ""
	}

	failed := *s.decision.Delegation
	failed.Status = s.DelegationStatus
	if !record.CanRetry(&failed) {
		return ""
	}

	return s.decision.fill(retryAdviceTemplate(record.NeedsForce(&failed)))
}

// retryAdviceTemplate returns the template for the retry advice, with a warning if a retry may repeat the work.
func retryAdviceTemplate(needsForce bool) string {
	if needsForce {
		return "The work may have been done. To run it again anyway: " + retryCommand + " --force"
	}
	return "To run it again: " + retryCommand
}

// resolutionAdvice tells the user how to end an unfinished Delegation.
func (s *statusDraft) resolutionAdvice() string {
	mayHaveArrived := s.Delivery.State == v1alpha1.DeliveryInDoubt || s.Delivery.State == v1alpha1.DeliveryAccepted
	if !mayHaveArrived {
		return s.decision.fill("To cancel it: " + cancelCommand)
	}

	advice := "If you have checked that the work was done: " + resolveCommand + "--done. " +
		"To abandon it: " + resolveCommand + "--abandon"
	if rec := s.decision.record; rec.IsReply() && rec.IsIDUnresolved() {
		advice += ". Then reply again"
	} else if s.Phase == v1alpha1.PhaseUnknown && !s.decision.kind.isWithdrawn() {
		advice = "To resend the message, which may repeat the work: " + resolveCommand + "--resend. " + advice
	}

	return s.decision.fill(advice)
}

// appendSentence appends a sentence to a message that may or may not end with a period.
func appendSentence(message, sentence string) string {
	return strings.TrimSuffix(message, ".") + ". " + sentence
}
