// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// Receipt describes what a deleted job has left behind.
func Receipt(r *v1alpha1.DelegationReceipt, now time.Time) string {
	outcome := string(r.Spec.Phase)
	if reason := string(r.Spec.Reason); reason != "" && reason != outcome {
		outcome += " (" + reason + ")"
	}

	facts := formatFacts([]Fact{
		{"Receipt", r.Name},
		{"Created", Time(r.CreationTimestamp.Time, now)},
		{"Deleted job", r.Spec.Delegation},
		{"Agent", qualifiedAgentName(r.Spec.AgentRef, r.Namespace)},
		{"Message ID", r.Spec.MessageID},
		{"Task", r.Spec.TaskID},
		{"Outcome", outcome},
	})

	return facts + "\nA job with this messageId continues from the receipt, unless it is for another agent.\n" +
		"For new work, use a new messageId.\n"
}
