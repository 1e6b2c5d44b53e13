// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package expect_test

import (
	"fmt"
	"os"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/decode"
	"github.com/delegation-dev/delegation-operator/internal/expect"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// The Python package refuses to repeat a call that has failed, and its tests read the same cases.
func TestWhetherACallHasFailed(t *testing.T) {
	cases, err := os.ReadFile("testdata/call-outcomes.json")
	if err != nil {
		t.Fatal(err)
	}

	for _, tc := range gjson.ParseBytes(cases).Array() {
		t.Run(tc.Get("name").Str, func(t *testing.T) {
			response := readResponse(history(jobMessage, call("1", "pay", tc.Get("response").Raw)))

			assert.Same(t, "failed", !response.HasSuccessfulCall(), tc.Get("failed").Bool())
		})
	}
}

func TestAnUnsentCall(t *testing.T) {
	const asksForApproval = `{"role":"agent","parts":[{"metadata":{"adk_type":"function_call"},` +
		`"data":{"id":"q","name":"adk_request_confirmation","args":{"originalFunctionCall":{"id":"1","name":"pay"}}}}]}`

	tests := map[string]struct {
		state    string
		messages []string
		want     []v1alpha1.ToolStatus
	}{
		"is no work": {
			state:    "failed",
			messages: []string{startsCall("1", "pay"), withdrawsCall("1", "pay")},
		},
		"is no work after its approval": {
			state:    "failed",
			messages: []string{startsCall("1", "pay"), asksForApproval, userReplies("approve"), withdrawsCall("1", "pay")},
		},
		"is in doubt once it starts again": {
			state:    "failed",
			messages: []string{startsCall("1", "pay"), withdrawsCall("1", "pay"), startsCall("1", "pay")},
			want:     []v1alpha1.ToolStatus{{Name: "pay", InDoubt: 1}},
		},
		"counts once if it succeeds later": {
			state:    "completed",
			messages: []string{startsCall("1", "pay"), withdrawsCall("1", "pay"), call("1", "pay", success)},
			want:     []v1alpha1.ToolStatus{{Name: "pay", Succeeded: 1}},
		},
		"leaves a run from before a crash in doubt": {
			state:    "failed",
			messages: []string{startsCall("1", "pay"), startsCall("1", "pay"), withdrawsCall("1", "pay")},
			want:     []v1alpha1.ToolStatus{{Name: "pay", InDoubt: 1}},
		},
		"doesn't undo a call that has returned": {
			state:    "failed",
			messages: []string{call("1", "pay", success), userReplies("yes"), withdrawsCall("1", "pay")},
			want:     []v1alpha1.ToolStatus{{Name: "pay", Succeeded: 1}},
		},
		"has failed if the agent reports success": {
			state:    "completed",
			messages: []string{startsCall("1", "pay"), withdrawsCall("1", "pay")},
			want:     []v1alpha1.ToolStatus{{Name: "pay", Failed: 1}},
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			messages := history(append([]string{jobMessage}, tc.messages...)...)
			result := decode.TaskResult(gjson.Parse(fmt.Sprintf(`{"id":"t-1","status":{"state":%q},%s}`, tc.state, messages)), "")

			tools := expect.CountTools(&v1alpha1.JobSpec{}, expect.NewResponse(&result, "m-1"))

			assert.Equal(t, "tools", tools, tc.want)
		})
	}
}

func withdrawsCall(id, name string) string {
	return fmt.Sprintf(`{"role":"agent","parts":[{"metadata":{"type":"tool_result","unsent":true},`+
		`"data":{"id":%q,"name":%q,"response":{}}}]}`, id, name)
}
