// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package frameworks_test

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect/kagent"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// A question's digest covers its form's request. The manager encodes a reply in words again for each attempt, and can't
// repeat the reply if the result differs from the first attempt's.
func TestStoredRequestsAndReplies(t *testing.T) {
	tests := map[string]struct {
		question      string
		wantRequest   string
		wantApproval  string
		wantRejection string
	}{
		"ADK": {
			question: askWith(`{"metadata":{"adk_type":"function_call"},"data":{"id":"adk-1","name":"adk_request_confirmation",
				"args":{"originalFunctionCall":{"name":"refund","args":{"order":7}}}}}`),
			wantRequest:   "adk-confirmation.json 3f9d8798a88dfb51",
			wantApproval:  "044d1de48106c118",
			wantRejection: "ed4decb900212241",
		},
		"kagent's extension": {
			question: `"status":{"state":"input-required","message":{"parts":[{"text":"Allow?"}],"metadata":{"` + kagent.HITLExtension +
				`":{"type":"tool_approval_request","tools":[{"id":"1","call_id":"c","name":"refund","args":{"order":7}}]}}}}`,
			wantRequest:   "kagent-hitl-v1.json 7e4a4583e002c3c4",
			wantApproval:  "7584f9f0c9807f90",
			wantRejection: "4dc2a944714f884e",
		},
		"kagent with ADK": {
			question:      askAsRecorded(t, "kagent-adk-0.10-approval"),
			wantRequest:   "kagent-confirmation.json 17316fad8060baaa",
			wantApproval:  "8b526ea91de99d3d",
			wantRejection: "c4e751b4901d73e4",
		},
		"kagent with Go": {
			question:      askAsRecorded(t, "kagent-go-0.10-subagent"),
			wantRequest:   "kagent-confirmation.json 19bd48f0e6192d46",
			wantApproval:  "45a87e121d4fb7e8",
			wantRejection: "d612cd8d5cbbadae",
		},
		"kagent with LangGraph": {
			question:      askAsRecorded(t, "kagent-langgraph-0.10-approval"),
			wantRequest:   "kagent-confirmation.json 2eef94b5d1a1174d",
			wantApproval:  "ef92d877037d4dff",
			wantRejection: "e9d405fe5094d18a",
		},
		"LangGraph": {
			question:      askAsRecorded(t, "langgraph-0.16-middleware"),
			wantRequest:   "langgraph-interrupts.json cf64533a290d0368",
			wantApproval:  "fc241eb78609997e",
			wantRejection: "28275338c8c29830",
		},
		"Mastra": {
			question:      askAsRecorded(t, "mastra-1.85-approval"),
			wantRequest:   "mastra-suspension.json d6a56963ac269f54",
			wantApproval:  "ae3f7fa90cb52a60",
			wantRejection: "04dbf0a0db9f0e71",
		},
		"Strands": {
			question:      askAsRecorded(t, "strands-1.72-approval"),
			wantRequest:   "strands-interrupts.json 83eb6506d6a17184",
			wantApproval:  "585a7b161aeaa478",
			wantRejection: "1e08abe84eb7a700",
		},
		"Structured Input": {
			question:      askForAPerson(),
			wantRequest:   "structured-input-v1.json 373280bf6404a80d",
			wantApproval:  "a845e8778f2295fe",
			wantRejection: "29c8d54884a52032",
		},
		"a plain schema": {
			question:      askWith(`{"data":` + approvalSchema + `}`),
			wantRequest:   "input-schema.json 79f2d059262cd9d7",
			wantApproval:  "f1f6e01df24c7dcf",
			wantRejection: "848c16f3f2c02a18",
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			task := readTask(t, tc.question)
			stored := task.MessageParts[0]
			request := storedRequest(t, task)

			assert.Stored(t, "the request", stored.Filename+" "+shortHash(stored.Content), tc.wantRequest)
			assert.Stored(t, "the hash of an approval", hashReply(t, request, "approve"), tc.wantApproval)
			assert.Stored(t, "the hash of a rejection", hashReply(t, request, "reject"), tc.wantRejection)
		})
	}
}

func TestStoredReplyWithAValue(t *testing.T) {
	task := readTask(t, askWith(`{"data":{"type":"object","properties":{"sum":{"type":"number"}},"required":["sum"]}}`))

	assert.Stored(t, "the hash of the reply", hashReply(t, storedRequest(t, task), "42"), "d8cba1c9ddb6cf76")
}

func hashReply(t *testing.T, request *forms.Request, words string) string {
	t.Helper()

	reply, err := request.EncodeWords(v1alpha1.MessageTemplate{Parts: []v1alpha1.Part{{Text: &words}}}, "anna")
	if err != nil {
		t.Fatal(err)
	}

	encoded, err := json.Marshal(reply)
	if err != nil {
		t.Fatal(err)
	}

	t.Logf("%s is encoded as %s", words, encoded)
	return shortHash(encoded)
}

func shortHash(content []byte) string {
	return fmt.Sprintf("%.8x", sha256.Sum256(content))
}
