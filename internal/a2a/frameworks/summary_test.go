// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package frameworks_test

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/internal/a2a/frameworks"
)

func TestOnlyAPlainConfirmationIsDescribedInWords(t *testing.T) {
	const (
		start     = `{"id":"a","name":"adk_request_confirmation","response":{"confirmed":`
		approval  = start + "true}}"
		rejection = start + "false}}"
		resume    = `{"resume":{"0123456789abcdef0123456789abcdef":`
	)

	tests := map[string]struct {
		data string
		want string
	}{
		"an approval has a summary":           {data: approval, want: "approved"},
		"two rejections have a summary":       {data: rejection + " " + rejection, want: "rejected"},
		"mixed decisions have none":           {data: rejection + " " + approval},
		"a reply that is cut off has none":    {data: rejection + " " + start},
		"an approval with a payload has none": {data: start + `true,"payload":{"amount":900}}}`},
		"an empty reply has none":             {data: ""},

		"a subagent's approval has a summary": {
			data: start + `true,"payload":{"context_id":"c","task_id":"t"}}}`,
			want: "approved",
		},
		"a rejection keeps the reason in its payload": {
			data: start + `false,"payload":{"rejection_reason":"Too late"}}} ` +
				start + `false,"payload":{"rejection_reason":"Too late"}}}`,
			want: "rejected: Too late",
		},

		"LangGraph's approvals have a summary": {
			data: resume + `{"decisions":[{"type":"approve"},{"type":"approve"}]}}}`,
			want: "approved",
		},
		"LangGraph's rejection of one call keeps its reason": {
			data: resume + `{"message":"Too late","type":"reject"}}}`,
			want: "rejected: Too late",
		},
		"LangGraph's mixed decisions have none": {data: resume + `{"decisions":[{"type":"approve"},{"type":"reject"}]}}}`},
		"LangGraph's edit of a call has none":   {data: resume + `{"decisions":[{"edited_action":{},"type":"edit"}]}}}`},

		"kagent's approval has a summary":  {data: `{"decision_type":"approve"}`, want: "approved"},
		"kagent's rejection has a summary": {data: `{"decision_type":"reject"}`, want: "rejected"},
		"kagent's rejection keeps its reason": {
			data: `{"decision_type":"reject","rejection_reason":"It is \"too late\""}`,
			want: `rejected: It is "too late"`,
		},
		"a rejection with answers has none, because kagent takes it for an approval": {
			data: `{"ask_user_answers":[],"decision_type":"reject"}`,
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			if got := frameworks.ConfirmationSummary(tc.data); got != tc.want {
				t.Errorf("got the summary %q, want %q", got, tc.want)
			}
		})
	}
}
