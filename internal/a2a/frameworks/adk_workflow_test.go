// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package frameworks_test

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestTheInputOfAnADKWorkflowShowsItsQuestionOnce(t *testing.T) {
	askCalling := func(name, args string) string {
		return askWith(`{"data":{"id":"i","name":"` + name + `","args":` + args + `},"metadata":{"adk_type":"function_call"}}`)
	}

	tests := map[string]struct {
		question    string
		wantPreview string
	}{
		"an untyped input is only its message": {
			question:    askAsRecorded(t, "adk-2.17-untyped-input"),
			wantPreview: "Refund 1?",
		},
		"a plain type is left to the field": {
			question:    askAsRecorded(t, "adk-2.17-boolean-input"),
			wantPreview: "Refund 1?",
		},
		"a payload follows the message": {
			question:    askCalling("adk_request_input", `{"interruptId":"i","message":"Refund?","payload":{"order":7}}`),
			wantPreview: "Refund?\n" + `{"order":7}`,
		},
		"a schema with more than a type follows the message": {
			question: askCalling("adk_request_input",
				`{"interruptId":"i","message":"How much?","response_schema":{"maximum":5,"type":"integer"}}`),
			wantPreview: "How much?\n" + `The answer's schema: {"maximum":5,"type":"integer"}`,
		},
		"an unknown argument shows the whole call": {
			question:    askCalling("adk_request_input", `{"amount":9,"interruptId":"i","message":"Refund?"}`),
			wantPreview: `Input for adk_request_input {"amount":9,"interruptId":"i","message":"Refund?"}:` + "\nRefund?",
		},
		"another tool shows its call": {
			question:    askCalling("pay", `{"interruptId":"i","message":"Refund?"}`),
			wantPreview: `Input for pay {"interruptId":"i","message":"Refund?"}:` + "\nRefund?",
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			assert.Same(t, "preview", readTask(t, tc.question).Message, tc.wantPreview)
		})
	}
}

func TestAnApprovalOfAnUntypedADKInputIsRefusedWithTheWordToSend(t *testing.T) {
	request := storedRequest(t, readTask(t, askAsRecorded(t, "adk-2.17-untyped-input")))

	_, err := request.Encode(approve)

	if err == nil {
		t.Fatal("the approval was encoded; want an error")
	}
	assert.Contains(t, "error", err.Error(), "reply with the text approve")
}
