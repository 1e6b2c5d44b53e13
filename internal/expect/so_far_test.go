// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package expect_test

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/decode"
	"github.com/delegation-dev/delegation-operator/internal/expect"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestToolsSoFarLeaveOutWaitingAndRejectedCalls(t *testing.T) {
	read := v1alpha1.ToolStatus{Name: "read", Succeeded: 1}

	tests := map[string]struct {
		// messages follow a successful call of the tool "read".
		messages []string
		// question is the status message. The default is a text.
		question string
		want     []v1alpha1.ToolStatus
	}{
		"a call that asks from inside its tool": {
			messages: []string{startsCall("c-1", "pay")},
			want:     []v1alpha1.ToolStatus{read},
		},
		"a call with ADK's placeholder": {
			messages: []string{startsCall("c-1", "pay"), reportsCall("c-1", "pay", `{"error":"This tool call requires confirmation"}`)},
			want:     []v1alpha1.ToolStatus{read},
		},
		"a call with its own placeholder, which only the question names": {
			messages: []string{startsCall("c-1", "pay"), payReturns("pending")},
			question: requestsFor("adk_request_confirmation", `{"originalFunctionCall":{"id":"c-1","name":"pay"}}`),
			want:     []v1alpha1.ToolStatus{read},
		},
		"a call that waits for a sign-in": {
			messages: []string{startsCall("c-1", "pay"), payReturns("Please sign in")},
			question: requestsFor("adk_request_credential", `{"functionCallId":"c-1"}`),
			want:     []v1alpha1.ToolStatus{read},
		},
		"a long-running call that the question repeats": {
			messages: []string{startsCall("c-1", "pay"), payReturns("pending")},
			question: startsCall("c-1", "pay"),
			want:     []v1alpha1.ToolStatus{read},
		},
		"a call that was open during a rejection": {
			messages: []string{startsCall("c-1", "pay"), userReplies("reject"), payReturns("not paid")},
			want:     []v1alpha1.ToolStatus{read},
		},
		"but not an approved call": {
			messages: []string{startsCall("c-1", "pay"), userReplies("approve"), payReturns("paid")},
			want:     []v1alpha1.ToolStatus{read, {Name: "pay", Succeeded: 1}},
		},
		"nor an approved call whose id the waiting one shares": {
			messages: []string{startsCall("c-1", "pay"), userReplies("approve"), payReturns("paid"), startsCall("c-1", "pay")},
			want:     []v1alpha1.ToolStatus{read, {Name: "pay", Succeeded: 1}},
		},
		"nor a call that began after a rejection": {
			messages: []string{userReplies("reject"), startsCall("c-1", "pay"), payReturns("paid")},
			want:     []v1alpha1.ToolStatus{read, {Name: "pay", Succeeded: 1}},
		},
		"nor a call that has failed": {
			messages: []string{reportsCall("c-1", "pay", `{"error":"timeout"}`)},
			want:     []v1alpha1.ToolStatus{read, {Name: "pay", Failed: 1}},
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			messages := slices.Concat([]string{reportsCall("c-0", "read", `{}`)}, tc.messages)
			response := readQuestion("t-1", cmp.Or(tc.question, `"Pay?"`), messages...)

			assert.Equal(t, "the tools", expect.CountToolsSoFar(&v1alpha1.JobSpec{}, response), tc.want)
		})
	}
}

func TestNoToolsSoFarAfterARejectionThatTheHistoryHides(t *testing.T) {
	response := readQuestion("c:run", `"Pay?"`, `{"role":"agent","parts":[{"data":{"tool_results":[{"name":"pay","content":"no"}]}}]}`)
	assert.Same(t, "the tools without a rejection", len(expect.CountToolsSoFar(&v1alpha1.JobSpec{}, response)), 1)

	response.Questions = []v1alpha1.Question{{Reply: &v1alpha1.Reply{Rejection: true}}}

	assert.Same(t, "the tools after one", len(expect.CountToolsSoFar(&v1alpha1.JobSpec{}, response)), 0)
}

// readQuestion decodes a task that asks. Its history has the job's message, and then the given ones.
func readQuestion(taskID, question string, messages ...string) expect.Response {
	messages = slices.Concat([]string{`{"role":"user","messageId":"m-1","parts":["Go"]}`}, messages)
	status := `{"state":"input-required","message":` + question + `}`
	task := fmt.Sprintf(`{"id":%q,"contextId":"c","status":%s,%s}`, taskID, status, history(messages...))

	result := decode.TaskResult(gjson.Parse(task), "")
	return expect.NewResponse(&result, "m-1")
}

func requestsFor(function, args string) string {
	data := fmt.Sprintf(`{"id":"adk-1","name":%q,"args":%s}`, function, args)
	return `{"role":"agent","parts":[{"metadata":{"adk_type":"function_call"},"data":` + data + `}]}`
}
