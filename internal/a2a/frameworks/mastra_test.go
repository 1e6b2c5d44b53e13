// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package frameworks_test

import (
	"fmt"
	"testing"

	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
)

func TestMastraForm(t *testing.T) {
	const schemaWithoutReason = `{"properties":{"approved":{"type":"boolean"},"account":{"type":"string"}}}`
	const preview = `Approve refund {"order":"7"}?` + "\nAdditional input is required to continue this task."

	runReplyCases(t, map[string]replyCase{
		"an approval follows the schema": {
			question:    askAsRecorded(t, "mastra-1.85-approval"),
			wantPreview: preview,
			answer:      approve,
			wantParts:   `{"data":{"approved":true}}`,
		},
		"the reason for a rejection is data": {
			question:    askAsRecorded(t, "mastra-1.85-approval"),
			wantPreview: preview,
			answer:      reject,
			wantParts:   `{"data":{"approved":false,"reason":"Too late"}}`,
		},
		"a reason doesn't become the value of another field": {
			question:    askWith(mastraSuspension(schemaWithoutReason, `"args":{"order":7}`)),
			wantPreview: refundPreview + "\naccount",
			answer:      reject,
			wantParts:   `{"data":{"approved":false}}`,
			wantComment: "Too late",
		},
		"text is the value of the only field": {
			question:    askWith(mastraSuspension(`{"properties":{"amount":{"type":"number"}}}`, `"args":{},"suspendPayload":{"max":5}`)),
			wantPreview: "Input for refund {}:\n{\"max\":5}",
			answer:      forms.Answer{Text: "3"},
			wantParts:   `{"data":{"amount":3}}`,
		},
		"a workflow keeps a member that is bookkeeping only in a tool call": {
			question:    askWith(`{"data":{"suspendPayload":{"usage":"10 GB"}}}`),
			wantPreview: `{"usage":"10 GB"}`,
			answer:      approve,
			wantErr:     "doesn't say how to approve",
		},
		"a decision isn't guessed without a schema": {
			question:    askWith(`{"data":{"suspendPayload":{"toolName":"refund","args":{},"suspendPayload":"Why?"}}}`),
			wantPreview: "Input for refund {}:\nWhy?",
			answer:      approve,
			wantErr:     "doesn't say how to approve",
		},
	})
}

// mastraSuspension returns the part for a suspended call of refund. members is JSON that is added to its suspendPayload.
func mastraSuspension(schema, members string) string {
	return fmt.Sprintf(`{"kind":"data","data":{"suspendPayload":{"toolCallId":"c-1","toolName":"refund","resumeSchema":%q,%s},`+
		`"resumeSchema":%[1]q}}`, schema, members)
}
