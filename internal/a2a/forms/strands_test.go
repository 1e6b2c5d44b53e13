// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms_test

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
)

func TestStrandsForm(t *testing.T) {
	const refund = `{"data":{"interrupts":[{"interruptId":"i-1","name":"strands:human-in-the-loop",
		"reason":"Approve \"refund\"?\n  Input: {\"order\": 7}"}]}}`

	runReplyCases(t, map[string]replyCase{
		"an approval is true": {
			question:    askWith(refund),
			wantPreview: refundPreview,
			answer:      approve,
			wantParts:   `{"data":{"interruptResponse":{"interruptId":"i-1","response":true}}}`,
		},
		"the reason for a rejection is a comment, not a text part": {
			question:    askWith(refund),
			wantPreview: refundPreview,
			answer:      reject,
			wantParts:   `{"data":{"interruptResponse":{"interruptId":"i-1","response":false}}}`,
			wantComment: "Too late",
		},
		"a custom interrupt takes a value": {
			question:    askWith(`{"data":{"interrupts":[{"interruptId":"i-1","name":"limit","reason":{"max":5}}]}}`),
			wantPreview: `limit: {"max":5}`,
			answer:      forms.Answer{Text: "y"},
			wantParts:   `{"data":{"interruptResponse":{"interruptId":"i-1","response":"y"}}}`,
		},
	})
}
