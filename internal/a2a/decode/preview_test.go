// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestAPreviewNamesAToolAndNotItsData(t *testing.T) {
	const (
		call   = `{"data":{"name":"refund","args":{"order":"17"}},"metadata":{"adk_type":"function_call","adk_is_long_running":false}}`
		result = `{"data":{"name":"refund","response":{"order":"17"}},"metadata":{"adk_type":"function_response"}}`
	)
	tests := map[string]struct {
		state string
		part  string
		want  string
	}{
		"a call is named": {
			state: "working",
			part:  call,
			want:  "requested refund",
		},
		"a result, which may be a rejection, doesn't say that the tool has run": {
			state: "working",
			part:  result,
			want:  "requested refund",
		},
		"a call that is the question shows in full": {
			state: "input-required",
			part:  call,
			want:  `{"args":{"order":"17"},"name":"refund"}`,
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			task := decodeMembers(t, `"status":{"state":"`+tc.state+`","message":{"parts":[`+tc.part+`]}}`)

			assert.Equal(t, "preview", task.Message, tc.want)
		})
	}
}
