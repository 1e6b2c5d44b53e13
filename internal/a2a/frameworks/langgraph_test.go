// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package frameworks_test

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
)

func TestLangGraphForm(t *testing.T) {
	const interrupt = `{"data":{"id":"i-1","value":"Refund order 7?"}}`

	runReplyCases(t, map[string]replyCase{
		"text that is valid JSON is sent as a value": {
			question:    askWithArtifact("Interrupt", interrupt),
			wantPreview: "Refund order 7?",
			answer:      forms.Answer{Text: "false"},
			wantParts:   `{"data":{"resume":false}}`,
		},
		"an approval is true": {
			question:    askWithArtifact("Interrupt", interrupt),
			wantPreview: "Refund order 7?",
			answer:      approve,
			wantParts:   `{"data":{"resume":true}}`,
		},
		"each tool call gets a decision": {
			question:    askAsRecorded(t, "langgraph-0.16-middleware"),
			wantPreview: `Approve refund {"order":"7"}?` + "\nTool execution requires approval\n\nTool: refund\nArgs: {'order': '7'}",
			answer:      reject,
			wantParts:   `{"data":{"resume":{"7684eba09bf36907aa13fd4c36100718":{"decisions":[{"type":"reject","message":"Too late"}]}}}}`,
		},
		"a decision follows the response schema": {
			question:    askWithArtifact("Interrupt", `{"data":{"id":"i-1","value":"Refund?","response_schema":`+approvalSchema+`}}`),
			wantPreview: "Refund?",
			answer:      reject,
			wantParts:   `{"data":{"resume":{"approved":false,"reason":"Too late"}}}`,
		},
		"two interrupts are answered by their ids": {
			question:    askWithArtifact("Interrupt", interrupt, `{"data":{"id":"i-2","value":"Account?"}}`),
			wantPreview: "Refund order 7?\nAccount?",
			answer:      forms.Answer{Values: map[string][]string{"i-1": {"true"}, "i-2": {"main"}}, Explicit: true},
			wantParts:   `{"data":{"resume":{"i-1":true,"i-2":"main"}}}`,
		},
	})
}
