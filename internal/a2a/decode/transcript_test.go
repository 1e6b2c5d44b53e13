// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"fmt"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// outline returns one line for each entry of a task's transcript.
func outline(task string) (lines []string) {
	for _, entry := range TaskWithTranscript(gjson.Parse(task), "").Task.Transcript {
		switch call := entry.Call; {
		case call != nil:
			lines = append(lines, strings.TrimSpace(fmt.Sprintf("%s%s %s", call.Name, call.Arguments, call.Result)))
		case entry.FromUser:
			lines = append(lines, "user: "+entry.Text)
		default:
			lines = append(lines, entry.Text)
		}
	}
	return lines
}

func TestTranscriptsOfRecordedTasks(t *testing.T) {
	cases := map[string][]string{
		"adk-js-2.0-tool": {
			"user: Ship order 9", "Let me ship it.", `ship{"order":"9"} {"order":"9","state":"shipped"}`, "Order 9 is shipped.",
		},
		"langgraph-0.16-completed": {
			"user: Ship order 1", "Let me ship it.", `ship "{\"order\": \"1\", \"state\": \"shipped\"}"`, "Order 1 is shipped.",
		},
		"adk-2.17-loop":              {"user: 1", "First draft.", "Shorter, please.", "Final text.", "exit_loop{} null"},
		"adk-2.17-parallel-streamed": {"user: 1", "Leeds has three pallets.", "York has five pallets."},
		"adk-js-2.0-thought":         {"user: think", "It is 42."},
		"gemini-cli-0.25.2-answer":   {"user: Say hello", "Hello from the shop."},
	}
	for name, want := range cases {
		t.Run(name, func(t *testing.T) {
			assert.Equal(t, "the transcript", outline(recording(t, name)), want)
		})
	}
}

func TestOutcomeOfAnApprovedCallFollowsItsApproval(t *testing.T) {
	const call = `{"id": "1", "name": "refund", "args": {"order": 17}}`
	task := `{"id": "t", "status": {"state": "working"}, "history": [
		{"messageId": "a", "role": "user", "parts": [{"text": "Refund"}]},
		{"role": "agent", "parts": [{"data": ` + call + `, "metadata": {"adk_type": "function_call"}}]},
		{"role": "agent", "parts": [{"metadata": {"adk_type": "function_call"},
			"data": {"id": "2", "name": "adk_request_confirmation", "args": {"originalFunctionCall": ` + call + `}}}]},
		{"messageId": "b", "role": "user",
			"parts": [{"data": {"id": "2", "name": "adk_request_confirmation", "response": {"confirmed": true}}}]},
		{"role": "agent", "parts": [{"metadata": {"adk_type": "function_response"},
			"data": {"id": "1", "name": "refund", "response": {"state": "refunded"}}}]}]}`

	assert.Equal(t, "the transcript", outline(task),
		[]string{"user: Refund", `refund{"order":17}`, "user: approved", `refund{"order":17} {"state": "refunded"}`})
}

func TestTokensAreReadOnlyIfAllCountsAreValid(t *testing.T) {
	cases := map[string]struct {
		usage string
		want  v1alpha1.TokenUsage
	}{
		"protobuf's floats are counts": {
			usage: `{"inputTokens": 2000.0, "outputTokens": 200.0, "totalTokens": 2200.0}`,
			want:  v1alpha1.TokenUsage{Input: 2000, Output: 200, Total: 2200},
		},
		"a missing total isn't computed":              {usage: `{"inputTokens": 2, "outputTokens": 1}`},
		"a negative number is no count":               {usage: `{"inputTokens": -2, "outputTokens": 3, "totalTokens": 1}`},
		"a string is no count":                        {usage: `{"inputTokens": "2", "outputTokens": 1, "totalTokens": 3}`},
		"a number beyond the API's limit is no count": {usage: `{"inputTokens": 1e300, "outputTokens": 1, "totalTokens": 3}`},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			task := fmt.Sprintf(`{"id": "t", "status": {"state": "completed"}, "metadata": {%q: %s}}`,
				v1alpha1.TokenUsageMetadataKey, tc.usage)

			assert.Equal(t, "the tokens", TaskResult(gjson.Parse(task), "t").Task.Tokens, tc.want)
		})
	}
}
