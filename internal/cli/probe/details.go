// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"fmt"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
)

// Details returns the table of findings, and advice on the settings outside the contract that they concern.
func (v *Verdict) Details() string {
	e := v.evidence
	text := screen.Table([][]string{
		assessDeduplication(e).row("deduplicates by messageId"),
		e.replies.row("deduplicates replies"),
		assessHistory(e).row("keeps the history"),
		assessContext(e).row("takes the client's contextId"),
		assessLookup(e).row("lists the message"),
		assessResponse(e).row("responds before it is done"),
	})

	if e.isListingRefused() {
		text += "\nIf the agent lists tasks only to known callers, set spec.authentication and probe again.\n"
	}
	if assessResponse(e).answer == no {
		text += "\n" + adviseResponseTime(v.agent) + "\n"
	}
	return text
}

// row returns the finding as a table row.
func (f finding) row(question string) []string {
	return []string{question, f.answer, f.why}
}

// adviseResponseTime tells how long the work may take at an agent that responds only when it is done.
func adviseResponseTime(ra *v1alpha1.RemoteAgent) string {
	attemptTimeout := ra.EffectiveDelivery().AttemptTimeout.Duration

	if timeout := ra.ResponseTimeout(); timeout > 0 {
		return fmt.Sprintf("The operator waits up to %s for a response, unless the agent deduplicates or "+
			"spec.delivery.attemptTimeout is set. A manager that stops waits only %s.", timeout, attemptTimeout)
	}

	return fmt.Sprintf("The operator waits %s for a response. If the agent's work can take longer, "+
		"raise spec.delivery.attemptTimeout.", attemptTimeout)
}
