// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms_test

import (
	"fmt"
	"testing"

	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
)

func TestADKForm(t *testing.T) {
	const (
		defaultHint  = "Please approve or reject the tool call refund() by responding with a FunctionResponse."
		refundFromGo = `{"data":{"args":{"originalFunctionCall":{"args":{"order":7},"id":"inner","name":"refund"},
			"toolConfirmation":{"confirmed":false,"hint":"` + defaultHint + `","payload":null}},"id":"a","name":"adk_request_confirmation"},
			"metadata":{"adk_is_long_running":true,"adk_type":"function_call"}}`
	)
	refund := adkConfirmation("a", "refund", `{"order":7}`, defaultHint)

	runReplyCases(t, map[string]replyCase{
		"a call from ADK for Python or JavaScript is approved": {
			question:    askWith(refund),
			wantPreview: refundPreview,
			answer:      approve,
			wantParts:   adkApproval("a"),
		},
		"a call from ADK for Go is approved": {
			question:    askWith(refundFromGo),
			wantPreview: refundPreview,
			answer:      approve,
			wantParts:   adkApproval("a"),
		},
		"the reason for a rejection is a comment, not a text part": {
			question:    askWith(refund),
			wantPreview: refundPreview,
			answer:      reject,
			wantParts: `{"data":{"id":"a","name":"adk_request_confirmation","response":{"confirmed":false}},
				"metadata":{"adk_type":"function_response"}}`,
			wantComment: "Too late",
		},
		"text is no decision": {
			question:    askWith(refund),
			wantPreview: refundPreview,
			answer:      forms.Answer{Text: "yes"},
			wantErr:     "approve or reject",
		},
		"one decision answers several calls": {
			question:    askWith(refund, adkConfirmation("b", "mail", `{}`, "Tell the customer?")),
			wantPreview: "Approve 2 calls: refund {\"order\":7}, mail {}?\nTell the customer?",
			answer:      approve,
			wantParts:   adkApproval("a") + "," + adkApproval("b"),
		},
		"a repeated question shows why the last reply failed": {
			question:    askWith(refundFromGo, `{"text":"no input provided","metadata":{"validation_error":true}}`),
			wantPreview: refundPreview + "\nno input provided",
			answer:      approve,
			wantParts:   adkApproval("a"),
		},
		"a call is shown on one line and hides nothing": {
			question:    askWith(adkConfirmation("a", "ls {}\nrm", `{"path":"a\u202eb"}`, "")),
			wantPreview: `Approve "ls {}\nrm" {"path":"a\u202eb"}?`,
			answer:      approve,
			wantParts:   adkApproval("a"),
		},
	})
}

// adkConfirmation returns the part with which ADK asks to confirm a tool call.
func adkConfirmation(id, tool, arguments, hint string) string {
	return fmt.Sprintf(`{"kind":"data","metadata":{"adk_type":"function_call"},"data":{"id":%q,"name":"adk_request_confirmation","args":{
		"originalFunctionCall":{"name":%q,"args":%s,"id":"inner"},
		"toolConfirmation":{"hint":%q,"confirmed":false}}}}`, id, tool, arguments, hint)
}

// adkApproval returns the part that confirms a tool call.
func adkApproval(id string) string {
	return fmt.Sprintf(`{"data":{"id":%q,"name":"adk_request_confirmation","response":{"confirmed":true}},
		"metadata":{"adk_type":"function_response"}}`, id)
}
