// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package expect_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/decode"
	"github.com/delegation-dev/delegation-operator/internal/expect"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

var listsPay = []v1alpha1.ToolStatus{{Name: "pay"}}

func TestARejectedCallThatHasSucceeded(t *testing.T) {
	const (
		withheld = `{"error":"This tool call requires confirmation, please approve or reject."}`
		rejected = `{"error":"This tool call is rejected."}`
		paid     = `{"status":"paid"}`
	)
	asks := func(id, placeholder string) string {
		request := requestsFor("adk_request_confirmation", `{"originalFunctionCall":{"id":"`+id+`","name":"pay"}}`)
		return strings.Join([]string{startsCall(id, "pay"), reportsCall(id, "pay", placeholder), request}, ",")
	}
	decides := func(id string, confirmed ...bool) string {
		var parts []string
		for _, decision := range confirmed {
			parts = append(parts, fmt.Sprintf(`{"data":{"name":"adk_request_confirmation","response":{"confirmed":%t}}}`, decision))
		}
		return `{"role":"user","messageId":"` + id + `","parts":[` + strings.Join(parts, ",") + `]}`
	}

	tests := map[string]struct {
		messages []string
		want     string
	}{
		"is found": {
			messages: []string{asks("c-1", withheld), decides("r-1", false), reportsCall("c-1", "pay", paid)},
			want:     "pay",
		},
		"is found beside one that the framework has stopped": {
			messages: []string{asks("c-1", withheld), asks("c-2", withheld), decides("r-1", false, false),
				reportsCall("c-1", "pay", rejected), reportsCall("c-2", "pay", paid)},
			want: "pay",
		},
		"isn't an approved call beside a rejected one": {
			messages: []string{asks("c-1", withheld), asks("c-2", withheld), decides("r-1", false, true),
				reportsCall("c-1", "pay", rejected), reportsCall("c-2", "pay", paid)},
		},
		"isn't a call that was approved after a rejection": {
			messages: []string{asks("c-1", withheld), decides("r-1", false), reportsCall("c-1", "pay", rejected),
				asks("c-2", withheld), decides("r-2", true), reportsCall("c-2", "pay", paid)},
		},
		"isn't a tool that asks by itself, and returns after a no": {
			messages: []string{asks("c-1", `{"status":"pending"}`), decides("r-1", false), reportsCall("c-1", "pay", `"Not paid"`)},
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			response := readResponse(history(append([]string{orderToPay}, tc.messages...)...))

			assert.Same(t, "the tool", expect.FindRejectedSuccess(listsPay, response), tc.want)
		})
	}
}

func TestARecordedRejectionIsFoundOnlyIfItsCallSucceeds(t *testing.T) {
	recorded, err := os.ReadFile("testdata/adk-2.17-rejected.json")
	if err != nil {
		t.Fatal(err)
	}
	find := func(task string) string {
		result := decode.TaskResult(gjson.Parse(task), "")
		return expect.FindRejectedSuccess(nil, expect.NewResponse(&result, gjson.Get(task, "history.0.messageId").Str))
	}

	assert.Same(t, "the tool as recorded", find(string(recorded)), "")
	assert.Same(t, "the tool without ADK's error", find(strings.ReplaceAll(string(recorded), "This tool call is rejected.", "")), "a tool")
}
