// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package frameworks_test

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

func TestADKFormAnswersAnyPausedCall(t *testing.T) {
	const (
		question = `{"data":{"id":"q","name":"ask","args":{"message":"Which month?"}},"metadata":{"adk_type":"function_call"}}`
		response = `{"data":{"id":"q","name":"ask","response":{"result":"May"}},"metadata":{"adk_type":"function_response"}}`
	)

	runReplyCases(t, map[string]replyCase{
		"words become the call's result": {
			question:    askWith(question),
			wantPreview: "Which month?",
			answer:      forms.Answer{Text: "May"},
			wantParts:   response,
		},
		"arguments other than a message are shown": {
			question:    askWith(`{"data":{"id":"q","name":"ask","args":{"year":2026}},"metadata":{"adk_type":"function_call"}}`),
			wantPreview: "Input for ask {\"year\":2026}:\nAnswer to ask (call q)",
			answer:      forms.Answer{Text: "May"},
			wantParts:   response,
		},
		"a decision is no result": {
			question:    askWith(question),
			wantPreview: "Which month?",
			answer:      reject,
			wantErr:     "doesn't ask for approval",
		},
		"a confirmation and a question each get their response": {
			question:    askWith(adkConfirmation("a", "refund", `{"order":7}`, ""), question),
			wantPreview: refundPreview + "\nWhich month?",
			answer:      forms.Answer{Decision: forms.Approve, Values: map[string][]string{"2": {"May"}}},
			wantParts:   adkApproval("a") + "," + response,
		},
	})
}

func TestADKConfirmationWithAPayload(t *testing.T) {
	const preview = "Approve refund_part {\"order\":\"1\"}?\nHow many cents may be refunded?\n{\"cents\":0.0}"
	response := func(content string) string {
		return `{"data":{"id":"adk-6af0fee2-8830-4962-8d74-4a720873e636","name":"adk_request_confirmation",
			"response":` + content + `},"metadata":{"adk_type":"function_response"}}`
	}

	runReplyCases(t, map[string]replyCase{
		"an approval has the payload": {
			question:    askAsRecorded(t, "adk-2.17-payload"),
			wantPreview: preview,
			answer:      forms.Answer{Decision: forms.Approve, Values: map[string][]string{"1": {`{"cents":5}`}}},
			wantParts:   response(`{"confirmed":true,"payload":{"cents":5}}`),
		},
		"an approval without it is refused": {
			question:    askAsRecorded(t, "adk-2.17-payload"),
			wantPreview: preview,
			answer:      approve,
			wantErr:     "needs the tool's payload",
		},
		"a rejection drops it": {
			question:    askAsRecorded(t, "adk-2.17-payload"),
			wantPreview: preview,
			answer:      forms.Answer{Decision: forms.Reject, Values: map[string][]string{"1": {`{"cents":5}`}}},
			wantParts:   response(`{"confirmed":false}`),
		},
	})
}

func TestADKFormIgnoresACallThatIsNotPaused(t *testing.T) {
	const part = `{"data":{"id":"a","name":"find"},"metadata":{"adk_type":"function_call","adk_is_long_running":false}}`

	if got := readTask(t, askWith(part)).MessageParts[0].Filename; got != "" {
		t.Errorf("got the form %s, want none", got)
	}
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
