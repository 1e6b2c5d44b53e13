// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms_test

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
)

func TestKagentPythonForm(t *testing.T) {
	const (
		approval  = `{"data":{"decision_type":"approve"}}`
		rejection = `{"data":{"decision_type":"reject","rejection_reason":"Too late"}}`
		red       = `{"data":{"decision_type":"approve","ask_user_answers":[{"answer":["red"]}]}}`

		mixedPreview = `Approve refund {"order":"8"}?` + "\nWhich color?"
	)

	runReplyCases(t, map[string]replyCase{
		"an approval is a decision_type": {
			question:    askAsRecorded(t, "kagent-adk-0.10-approval"),
			wantPreview: `Approve refund {"order":"7"}?`,
			answer:      approve,
			wantParts:   approval,
		},
		"a rejection has its reason": {
			question:    askAsRecorded(t, "kagent-langgraph-0.10-approval"),
			wantPreview: `Approve refund {"order":"7"}?`,
			answer:      reject,
			wantParts:   rejection,
		},
		"the approver sees a subagent's own call": {
			question:    askAsRecorded(t, "kagent-adk-0.10-subagent"),
			wantPreview: `Approve refund {"order":"7"}?` + "\nRemote agent 'clerk' requires approval for tool(s): refund",
			answer:      approve,
			wantParts:   approval,
		},
		"ask_user is a question that takes words": {
			question:    askAsRecorded(t, "kagent-adk-0.10-ask-user"),
			wantPreview: "Which color?",
			answer:      forms.Answer{Text: "red"},
			wantParts:   red,
		},
		"ask_user takes words that aren't among its choices": {
			question:    askAsRecorded(t, "kagent-adk-0.10-ask-user"),
			wantPreview: "Which color?",
			answer:      forms.Answer{Text: "green"},
			wantParts:   `{"data":{"decision_type":"approve","ask_user_answers":[{"answer":["green"]}]}}`,
		},
		"a subagent's ask_user is a question too": {
			question:    askAsRecorded(t, "kagent-adk-0.10-subagent-ask-user"),
			wantPreview: "Which color?",
			answer:      forms.Answer{Text: "red"},
			wantParts:   red,
		},
		"the Go runtime's ask_user is a question": {
			question:    askAsRecorded(t, "kagent-go-0.10-ask-user"),
			wantPreview: "Which color?",
			answer:      forms.Answer{Text: "red"},
			wantParts:   red,
		},
		"the Go runtime's subagent can be approved": {
			question: askAsRecorded(t, "kagent-go-0.10-subagent"),
			wantPreview: `Approve refund {"order":"boss-approve-plugin-1221"}?` +
				"\nRemote agent 'kagent__NS__go' requires approval for tool(s): refund",
			answer:    approve,
			wantParts: approval,
		},
		"an answer doesn't approve a call beside the question": {
			question:    askAsRecorded(t, "kagent-adk-0.10-mixed"),
			wantPreview: mixedPreview,
			answer:      forms.Answer{Text: "red"},
			wantErr:     "the agent asks for approval",
		},
		"an approval carries the answer to a question beside the call": {
			question:    askAsRecorded(t, "kagent-adk-0.10-mixed"),
			wantPreview: mixedPreview,
			answer:      forms.Answer{Decision: forms.Approve, Values: map[string][]string{"1": {"red"}}},
			wantParts:   red,
		},
		"a rejection drops the answer, which would approve the call": {
			question:    askAsRecorded(t, "kagent-adk-0.10-mixed"),
			wantPreview: mixedPreview,
			answer:      forms.Answer{Decision: forms.Reject, Values: map[string][]string{"1": {"red"}}},
			wantParts:   `{"data":{"decision_type":"reject"}}`,
		},
	})
}

func TestKagentPythonFormCannotAnswerTwoCallsOfAskUser(t *testing.T) {
	const askUser = `{"metadata":{"kagent_type":"function_call"},"data":{"name":"adk_request_confirmation",
		"args":{"originalFunctionCall":{"name":"ask_user","args":{"questions":[{"question":"Which color?"}]}}}}}`

	request := storedRequest(t, readTask(t, askWith(askUser, askUser)))

	if !request.HandwrittenOnly {
		t.Errorf("got a form with the fields %v, want one that takes only a handwritten reply", request.Fields)
	}
}
