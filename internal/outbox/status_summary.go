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

// setSummary updates status.summary, and must follow every change to the Ready condition. The summary only quotes other
// status fields, so it never needs a write of its own and reveals nothing that they don't.
func setSummary(status *v1alpha1.DelegationStatus) {
	text := summaryText(status)
	if status.RecoveredBy == v1alpha1.RecoveredByReceipt {
		sent := status.Delivery.FirstAttemptTime.UTC().Format(time.RFC3339)
		text = strings.TrimSuffix("sent by a deleted job at "+sent+": "+text, ": ")
	}

	status.Summary = conditions.Shorten(text)
}

// summaryText returns the cause, which is the first sentence of the Ready message. If that only announces a question or
// repeats the phase, it returns the agent's own words instead, which may be empty.
func summaryText(status *v1alpha1.DelegationStatus) string {
	cause := conditions.Cause(status.Message())

	if strings.HasPrefix(cause, questionPrefix) && status.Question != "" {
		return questionSummary(status.Question)
	}

	phrase, known := stateWords[status.State]
	repeatsPhase := known && strings.HasPrefix(cause+":", "the task "+phrase+":")
	if !repeatsPhase {
		return cause
	}

	if status.Phase == v1alpha1.PhaseCompleted {
		// The final message is a result, which doesn't belong in a list and may have to expire.
		return ""
	}
	if status.Phase == v1alpha1.PhaseFailed || status.Phase == v1alpha1.PhaseRejected {
		// These phases have other causes too, so the cause is worth showing even if the agent is silent.
		return cmp.Or(status.StateMessage, cause)
	}
	return status.StateMessage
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
