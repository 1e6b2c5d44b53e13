// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
)

// setSummary updates status.cause and status.summary, and must follow every change to the Ready condition. Both derive
// from other status fields, so they never need a write of their own and reveal nothing that those don't.
func setSummary(status *v1alpha1.DelegationStatus) {
	cause, summary := causeAndSummary(status)
	if status.RecoveredBy == v1alpha1.RecoveredByReceipt {
		sent := status.Delivery.FirstAttemptTime.UTC().Format(time.RFC3339)
		summary = strings.TrimSuffix("sent by a deleted job at "+sent+": "+summary, ": ")
	}

	status.Cause = conditions.Shorten(cause, conditions.MaxCauseBytes)
	status.Summary = conditions.Shorten(summary, conditions.MaxSummaryBytes)
}

// causeAndSummary quotes the Ready message. If that only announces a question or repeats the phase, it quotes the
// agent instead.
func causeAndSummary(status *v1alpha1.DelegationStatus) (cause, summary string) {
	sentence := conditions.FirstSentence(status.Message())

	if strings.HasPrefix(sentence, questionPrefix) {
		return questionCause(status.State), cmp.Or(questionSummary(status.Question), sentence)
	}

	phrase, known := stateWords[status.State]
	repeatsPhase := known && strings.HasPrefix(sentence+":", "the task "+phrase+":")
	if !repeatsPhase {
		return conditions.Cause(status.Conditions), sentence
	}

	switch {
	case status.Phase == v1alpha1.PhaseCompleted:
		// The final message is a result, which doesn't belong in a list and may have to expire.
		return "", ""
	case status.Phase == v1alpha1.PhaseFailed, status.Phase == v1alpha1.PhaseRejected:
		// These phases have other causes too, so the task is worth naming even if the agent is silent.
		failure := cmp.Or(status.StateMessage, sentence)
		return failure, failure
	case status.Reason() == v1alpha1.ReasonCanceledByAgent:
		return "canceled by the agent", status.StateMessage
	default:
		return "", status.StateMessage
	}
}

func questionCause(state v1alpha1.TaskState) string {
	if state == v1alpha1.TaskStateAuthRequired {
		return "needs credentials"
	}
	return "needs a reply"
}

// questionSummary returns the last line of a long question if that line is what the agent asks, and otherwise the whole
// question. Models tend to put their findings first.
func questionSummary(question string) string {
	question = strings.TrimSpace(question)
	lastBreak := strings.LastIndexByte(question, '\n')

	if len(question) <= conditions.MaxSummaryBytes || lastBreak < 0 || !strings.HasSuffix(question, "?") {
		return question
	}
	return "… " + question[lastBreak+1:]
}
