// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestWithoutPrivateState(t *testing.T) {
	tests := map[string]struct {
		body string
		want string
	}{
		"a brace in a string doesn't end the state": {
			body: `{"adk_actions" : {"a":"}","b":{"adk_actions":{"pin":7}}},"c":1}`,
			want: `{"adk_actions" : {},"c":1}`,
		},
		"truncated state is removed": {
			body: `{"adk_actions":{"token":"s3c`,
			want: `{"adk_actions":{}`,
		},
		"a text may mention a private member": {
			body: `["adk_actions",{"text":"\"adk_actions\":{\"a\":1}"}]`,
			want: `["adk_actions",{"text":"\"adk_actions\":{\"a\":1}"}]`,
		},
		"a result that is a credential stays whole": {
			body: `{"adk_actions":null,"data":{"client_secret":"s3cret"}}`,
			want: `{"adk_actions":null,"data":{"client_secret":"s3cret"}}`,
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			assert.Equal(t, "body", WithoutPrivateState(tc.body), tc.want)
		})
	}
}
