// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package frameworks_test

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
)

func TestOnlyAnApprovalNeedsTheRequiredProperties(t *testing.T) {
	question := askWith(`{"text":"Pay?"}`, `{"data":{"type":"object","required":["approved","amount"],
		"properties":{"approved":{"type":"boolean"},"amount":{"type":"number"}}}}`)

	runReplyCases(t, map[string]replyCase{
		"a rejection is sent without them": {
			question:    question,
			wantPreview: "Pay?",
			answer:      forms.Answer{Decision: forms.Reject},
			wantParts:   `{"text":"reject"},{"data":{"approved":false}}`,
		},
		"an approval is refused without them": {
			question:    question,
			wantPreview: "Pay?",
			answer:      approve,
			wantErr:     "field amount: it is required",
		},
	})
}
