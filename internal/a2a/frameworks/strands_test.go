// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package frameworks_test

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
)

func TestStrandsForm(t *testing.T) {
	const (
		interruptID = "v1:before_tool_call:call_8bc53bef:b9e6f0f7-048e-5f43-a7b0-2b41b64a57ec"
		preview     = `Approve refund {"order":"7"}?` + "\nAgent requires input:\n" +
			`- strands:human-in-the-loop: Approve "refund"?` + "\n" + `  Input: {"order": "7"}`
	)

	runReplyCases(t, map[string]replyCase{
		"an approval is true": {
			question:    askAsRecorded(t, "strands-1.72-approval"),
			wantPreview: preview,
			answer:      approve,
			wantParts:   `{"data":{"interruptResponse":{"interruptId":"` + interruptID + `","response":true}}}`,
		},
		"the reason for a rejection is a comment, not a text part": {
			question:    askAsRecorded(t, "strands-1.72-approval"),
			wantPreview: preview,
			answer:      reject,
			wantParts:   `{"data":{"interruptResponse":{"interruptId":"` + interruptID + `","response":false}}}`,
			wantComment: "Too late",
		},
		"a custom interrupt takes a value": {
			question:    askWith(`{"data":{"interrupts":[{"interruptId":"i-1","name":"limit","reason":{"max":5}}]}}`),
			wantPreview: `limit: {"max":5}`,
			answer:      forms.Answer{Text: "y", Explicit: true},
			wantParts:   `{"data":{"interruptResponse":{"interruptId":"i-1","response":"y"}}}`,
		},
	})
}
