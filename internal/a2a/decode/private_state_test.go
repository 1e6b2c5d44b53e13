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
		"ADK's credentials keep only their type and the sign-in link": {
			body: `{"rawAuthCredential":{"authType":"apiKey","apiKey":"s3cret"},` +
				`"exchangedAuthCredential":{"oauth2":{"authUri":"https://login.example.com","clientSecret":"s3cret"}}}`,
			want: `{"rawAuthCredential":{"authType":"apiKey"},"exchangedAuthCredential":{"oauth2":{"authUri":"https://login.example.com"}}}`,
		},
		"ADK's credentials are also known in snake case": {
			body: `{"raw_auth_credential":{"api_key":"s3cret"},"exchanged_auth_credential":{"api_key":"s3cret"}}`,
			want: `{"raw_auth_credential":{},"exchanged_auth_credential":{}}`,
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
