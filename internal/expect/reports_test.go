// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package expect_test

import (
	"os"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/decode"
	"github.com/delegation-dev/delegation-operator/internal/expect"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestTheResultsOfKagentsGoRuntimeMatchWithoutTheirWrapper(t *testing.T) {
	tests := map[string]struct {
		recording string
		expect    string
	}{
		"structured content is the response": {
			recording: "structured",
			expect:    `{"tools":[{"name":"ship","response":{"state":"shipped"}}]}`,
		},
		"JSON text is parsed": {
			recording: "json-text",
			expect:    `{"tools":[{"name":"pack","response":{"state":"packed"}}]}`,
		},
		"any other text is the tool's text": {
			recording: "prose",
			expect:    `{"tools":[{"name":"label","text":"labeled"}]}`,
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			failure := expect.Check(parseExpectation(t, tc.expect), readKagentRecording(t, tc.recording))

			if failure != nil {
				t.Errorf("got the cause %q; want the expectation to be met", failure.Cause)
			}
		})
	}
}

func TestErrorsAndRejectionsAtKagentsGoRuntimeAreFailedCalls(t *testing.T) {
	for recording, tool := range map[string]string{"error": "ship", "rejection": "refund"} {
		t.Run(recording, func(t *testing.T) {
			count := expect.CountTools(&v1alpha1.JobSpec{}, readKagentRecording(t, recording))

			assert.Equal(t, "tools", count.Tools, []v1alpha1.ToolStatus{{Name: tool, Failed: 1}})
		})
	}
}

func TestTheMemberOutputIsAWrapperOnlyIfItIsAlone(t *testing.T) {
	runCheckCases(t, map[string]checkCase{
		"an error inside the wrapper is an error": {
			expect:    `{"tools":[{"name":"refund"}]}`,
			task:      history(reports("refund", `{"output":{"error":"card declined"}}`)),
			wantCause: "no call of the tool refund has succeeded",
		},
		"a result with further members stays whole": {
			expect: `{"tools":[{"name":"run","response":{"output":"done","exitCode":0}}]}`,
			task:   history(reports("run", `{"output":"done","exitCode":0}`)),
		},
	})
}

// readKagentRecording returns a task of the Go runtime of kagent 0.10, trimmed to the user messages and tool results.
func readKagentRecording(t *testing.T, name string) expect.Response {
	t.Helper()

	recorded, err := os.ReadFile("testdata/kagent-go-0.10-" + name + ".json")
	if err != nil {
		t.Fatal(err)
	}

	task := gjson.ParseBytes(recorded)
	result := decode.TaskResult(task, "")
	return expect.Response{Result: &result, MessageID: task.Get("history.0.messageId").Str}
}
