// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package expect_test

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/expect"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestFindContradiction(t *testing.T) {
	const (
		paymentFailed = "the last call of pay has failed or was declined"
		refusedCall   = "its last call has asked a question, and the reply was no"
		formSaysNo    = `{"messageId":"m-2","role":"user","parts":[{"data":{"id":"1","response":{"result":"no"}}}]}`
		asksApproval  = `{"role":"agent","parts":[{"metadata":{"adk_type":"function_call"},"data":` +
			`{"id":"9","name":"adk_request_confirmation","args":{"originalFunctionCall":{"id":"1","name":"pay"}}}}]}`
	)

	tests := map[string]struct {
		store v1alpha1.OutputStore
		task  string
		want  string
	}{
		"a task without calls has none": {task: history(jobMessage)},
		"a success is none":             {task: history(jobMessage, call("1", "pay", success))},
		"a failure that the model has worked around is none": {
			task: history(jobMessage, call("1", "pay", failure), call("2", "transfer", success)),
		},
		"a failure in the last round is one": {
			task: history(jobMessage, call("1", "look", success), call("2", "pay", failure)),
			want: paymentFailed,
		},
		"so is a status that says no": {
			task: history(jobMessage, call("1", "pay", `{"status":"Declined"}`)),
			want: paymentFailed,
		},
		"so is a status that says it in a sentence": {
			task: history(jobMessage, call("1", "pay", `{"status":"The request is rejected."}`)),
			want: paymentFailed,
		},
		"so is a text that calls itself an error": {
			task: history(jobMessage, call("1", "pay", `"Error: no such account"`)),
			want: paymentFailed,
		},
		"a status that only counts failures is none": {
			task: history(jobMessage, call("1", "test", `{"status":"3 passed, 0 failed"}`)),
		},
		"a no that a tool has waited for is one": {
			task: history(jobMessage, startsCall("1", "pay"), userReplies("No."), reportsCall("1", "pay", success)),
			want: refusedCall,
		},
		"so is a no in place of a long-running call's result": {
			task: history(jobMessage, startsCall("1", "ask_manager"), formSaysNo),
			want: refusedCall,
		},
		"so is feedback in place of LangGraph's acceptance": {
			task: history(jobMessage, startsCall("1", "pay"),
				`{"messageId":"m-2","role":"user","parts":[{"data":{"resume":{"type":"response","args":"Too much"}}}]}`,
				reportsCall("1", "pay", `"Too much"`)),
			want: refusedCall,
		},
		"a no after which the model calls a tool is none": {
			task: history(jobMessage, startsCall("1", "ask_gift_wrap"), formSaysNo, call("2", "pay", success)),
		},
		"a no that no call has waited for is none": {
			task: history(jobMessage, call("1", "pay", success), userReplies("no")),
		},
		"a status that says no before the last round is none": {
			task: history(jobMessage, call("1", "look", `{"status":"failed"}`), call("2", "pay", success)),
		},
		"a call beside the failure doesn't make up for it": {
			task: history(jobMessage, startsCall("1", "pay"), startsCall("2", "look"),
				reportsCall("1", "pay", failure), reportsCall("2", "look", success)),
			want: paymentFailed,
		},
		"nor does ADK's hand-over": {
			task: history(jobMessage, call("1", "pay", failure), call("2", "transfer_to_agent", success)),
			want: paymentFailed,
		},
		"nor does LangChain's structured answer": {
			task: history(jobMessage, call("1", "pay", failure), call("2", "Report", `"Returning structured response: ok"`)),
			want: paymentFailed,
		},
		"nor does the end of ADK's task": {
			task: history(jobMessage, call("1", "pay", failure), call("2", "finish_task", success)),
			want: paymentFailed,
		},
		"nor does a parallel call of the same tool": {
			task: history(jobMessage, startsCall("1", "pay"), startsCall("2", "pay"),
				reportsCall("1", "pay", failure), reportsCall("2", "pay", success)),
			want: "1 of the last 2 calls of pay failed or were declined",
		},
		"nor does a read": {
			task: history(jobMessage, call("1", "pay", failure), reads("2", success)),
			want: "pay has failed or was declined, and only reads followed",
		},
		"a read after a tool that has succeeded earlier is none": {
			task: history(jobMessage, call("1", "pay", success), call("2", "pay", failure), reads("3", success)),
		},
		"an approved call that fails is one, whatever follows": {
			task: history(jobMessage, startsCall("1", "pay"), asksApproval, approval,
				reportsCall("1", "pay", failure), call("2", "mail", success)),
			want: "the approved call of pay has failed or was declined",
		},
		"so is one that is reported only after its approval": {
			task: history(jobMessage, userReplies("approve"), call("1", "pay", failure), call("2", "mail", success)),
			want: "the approved call of pay has failed or was declined",
		},
		"so is one inside a sub-agent": {
			task: history(jobMessage, startsCall("0", "clerk"), call("1", "look", success), userReplies("approve"),
				call("2", "pay", failure), call("3", "mail", success), reportsCall("0", "clerk", success)),
			want: "the approved call of pay has failed or was declined",
		},
		"a failure after an approved call's success is none": {
			task: history(jobMessage, startsCall("1", "pay"), userReplies("approve"), reportsCall("1", "pay", success),
				call("2", "mail", failure), call("3", "text", success)),
		},
		"an approved call that succeeds at the second try is none": {
			task: history(jobMessage, userReplies("approve"), call("1", "pay", failure), call("2", "pay", success)),
		},
		"a reply that is no yes approves nothing": {
			task: history(jobMessage, userReplies("order 17"), call("1", "pay", failure), call("2", "mail", success)),
		},
		"a call that still waits for its approval is one": {
			task: history(jobMessage, startsCall("1", "pay"), asksApproval, approval),
			want: "a call that needed an approval has no result",
		},
		"a name that may be data stays out of it": {
			store: v1alpha1.OutputNone,
			task:  history(jobMessage, call("1", "check_DE89", failure)),
			want:  "the last call of a tool has failed or was declined",
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			response := readResponse(tc.task)
			listed := expect.CountTools(&v1alpha1.JobSpec{Output: v1alpha1.Output{Store: tc.store}}, response)

			assert.Same(t, "the contradiction", expect.FindContradiction(listed, response), tc.want)
		})
	}
}

func TestProceedsAfterRejection(t *testing.T) {
	assert.Same(t, "after a later approval", readResponse(history(jobMessage, rejection, approval)).ProceedsAfterRejection(), true)
	assert.Same(t, "after an earlier approval", readResponse(history(jobMessage, approval, rejection)).ProceedsAfterRejection(), false)
}
