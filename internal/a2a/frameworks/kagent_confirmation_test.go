// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package frameworks_test

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
)

func TestKagentConfirmationForm(t *testing.T) {
	const (
		confirmed = `{"confirmed":true}`
		refused   = `{"confirmed":false}`
		red       = `{"confirmed":true,"payload":{"answers":[{"answer":["red"]}]}}`

		mixedPreview  = `Approve refund {"order":"8"}?` + "\nWhich color?"
		mixedQuestion = "adk-6f9febaf-5924-44f8-80bc-af59d907afea"
		mixedCall     = "adk-7d326ee4-aa07-443b-8503-491e3b19274b"
	)

	runReplyCases(t, map[string]replyCase{
		"an approval names its call": {
			question:    askAsRecorded(t, "kagent-adk-0.10-approval"),
			wantPreview: `Approve refund {"order":"7"}?`,
			answer:      approve,
			wantParts:   kagentResponse("adk-15e9a46c-d144-4b1b-a285-10caa6a9c4e8", confirmed),
		},
		"a rejection names its call, and has its reason": {
			question:    askAsRecorded(t, "kagent-adk-0.10-approval"),
			wantPreview: `Approve refund {"order":"7"}?`,
			answer:      reject,
			wantParts: kagentResponse("adk-15e9a46c-d144-4b1b-a285-10caa6a9c4e8",
				`{"confirmed":false,"payload":{"rejection_reason":"Too late"}}`),
		},
		"an approval for kagent-langgraph is a decision_type": {
			question:    askAsRecorded(t, "kagent-langgraph-0.10-approval"),
			wantPreview: `Approve refund {"order":"7"}?`,
			answer:      approve,
			wantParts:   `{"data":{"decision_type":"approve"}}`,
		},
		"a rejection for kagent-langgraph has its reason": {
			question:    askAsRecorded(t, "kagent-langgraph-0.10-approval"),
			wantPreview: `Approve refund {"order":"7"}?`,
			answer:      reject,
			wantParts:   `{"data":{"decision_type":"reject","rejection_reason":"Too late"}}`,
		},
		"the approver sees a subagent's own call": {
			question:    askAsRecorded(t, "kagent-adk-0.10-subagent"),
			wantPreview: `Approve refund {"order":"7"}?` + "\nRemote agent 'clerk' requires approval for tool(s): refund",
			answer:      approve,
			wantParts: kagentResponse("adk-15d0ced6-3d05-45bf-84b3-0c9cf521c822", `{"confirmed":true,"payload":{
				"task_id":"7a41b126-6df3-4fec-b18c-b29e72840fc0","context_id":"dcfe1e5d-304a-4d03-9adf-765883b9e900"}}`),
		},
		"ask_user is a question that takes words": {
			question:    askAsRecorded(t, "kagent-adk-0.10-ask-user"),
			wantPreview: "Which color?",
			answer:      forms.Answer{Text: "red"},
			wantParts:   kagentResponse("adk-4ace36c8-c0be-4b7f-b814-08dea470bcba", red),
		},
		"ask_user takes words that aren't among its choices": {
			question:    askAsRecorded(t, "kagent-adk-0.10-ask-user"),
			wantPreview: "Which color?",
			answer:      forms.Answer{Text: "green"},
			wantParts: kagentResponse("adk-4ace36c8-c0be-4b7f-b814-08dea470bcba",
				`{"confirmed":true,"payload":{"answers":[{"answer":["green"]}]}}`),
		},
		"a subagent's ask_user is a question too": {
			question:    askAsRecorded(t, "kagent-adk-0.10-subagent-ask-user"),
			wantPreview: "Which color?",
			answer:      forms.Answer{Text: "red"},
			wantParts: kagentResponse("adk-4215051f-0802-445c-84cc-45309853d419", `{"confirmed":true,"payload":{
				"answers":[{"answer":["red"]}],
				"task_id":"f821f66c-0829-4cd6-ac7f-b8858e8bc182","context_id":"e324b4c3-8c70-47dd-9535-8b4b9c5f836d"}}`),
		},
		"the Go runtime's ask_user is a question": {
			question:    askAsRecorded(t, "kagent-go-0.10-ask-user"),
			wantPreview: "Which color?",
			answer:      forms.Answer{Text: "red"},
			wantParts:   kagentResponse("adk-d4b1224b-e18b-4d66-b9c6-76f6750a7015", red),
		},
		"the Go runtime's subagent can be approved": {
			question: askAsRecorded(t, "kagent-go-0.10-subagent"),
			wantPreview: `Approve refund {"order":"boss-approve-plugin-1221"}?` +
				"\nRemote agent 'kagent__NS__go' requires approval for tool(s): refund",
			answer: approve,
			wantParts: kagentResponse("adk-1f91c806-5cc0-4747-888b-d3175cc6b31b", `{"confirmed":true,"payload":{
				"task_id":"01a2dbe8-d7f5-71ad-a2fe-86af6e6aa391","context_id":"01a2dbe7-5461-7170-9ec6-1d333447bdf6"}}`),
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
			wantParts:   kagentResponse(mixedQuestion, red) + "," + kagentResponse(mixedCall, confirmed),
		},
		"a rejection drops the answer, which would approve the call": {
			question:    askAsRecorded(t, "kagent-adk-0.10-mixed"),
			wantPreview: mixedPreview,
			answer:      forms.Answer{Decision: forms.Reject, Values: map[string][]string{"1": {"red"}}},
			wantParts:   kagentResponse(mixedQuestion, refused) + "," + kagentResponse(mixedCall, refused),
		},
	})
}

func kagentResponse(id, response string) string {
	return `{"metadata":{"kagent_type":"function_response"},
		"data":{"id":"` + id + `","name":"adk_request_confirmation","response":` + response + `}}`
}

func TestKagentConfirmationFormCannotAnswerTwoCallsOfAskUser(t *testing.T) {
	const askUser = `{"metadata":{"kagent_type":"function_call"},"data":{"name":"adk_request_confirmation",
		"args":{"originalFunctionCall":{"name":"ask_user","args":{"questions":[{"question":"Which color?"}]}}}}}`

	request := storedRequest(t, readTask(t, askWith(askUser, askUser)))

	if !request.HandwrittenOnly {
		t.Errorf("got a form with the fields %v, want one that takes only a handwritten reply", request.Fields)
	}
}
