// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"encoding/base64"
	"net/http"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestSecretsOfACallAreRedacted(t *testing.T) {
	const password = "correct-horse-battery"

	tests := map[string]struct {
		secret string
		parts  string
		want   string
	}{
		"from a text": {
			secret: password,
			parts:  `{"text":"used ` + password + `"}`,
			want:   "used (redacted)",
		},
		"from data": {
			secret: password,
			parts:  `{"data":{"password":"` + password + `"}}`,
			want:   `{"password":"(redacted)"}`,
		},
		"from a file": {
			secret: password,
			parts:  `{"filename":"log","raw":"` + base64.StdEncoding.EncodeToString([]byte("used "+password)) + `"}`,
			want:   "used *********************",
		},
		"from a text that was streamed in pieces": {
			secret: password,
			parts:  `{"text":"correct-horse"},{"text":"-battery"}`,
			want:   "*********************",
		},
		"from a text that quotes it as JSON": {
			secret: "BEGIN KEY\n\"value\"",
			parts:  `{"text":"install({\"key\": \"BEGIN KEY\\n\\\"value\\\"\"})"}`,
			want:   `install({"key": "(redacted)"})`,
		},
		"from a text that quotes it as Python's JSON does": {
			secret: "sésame-ouvre-toi😀",
			parts:  `{"text":"used s\\u00e9same-ouvre-toi\\ud83d\\ude00"}`,
			want:   "used (redacted)",
		},
		"unless one is so short that it occurs by chance": {
			secret: "1234",
			parts:  `{"text":"order 12345"}`,
			want:   "order 12345",
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			task := `{"id":"t-1","status":{"state":"TASK_STATE_COMPLETED"},"artifacts":[{"parts":[` + tc.parts + `]}]}`
			client := connect(t, serveBody(t, http.StatusOK, rpcResult(task)))

			result := client.With(CallOptions{Secrets: []string{tc.secret}}).GetTask(t.Context(), "t-1")

			assert.Equal(t, "the result", strings.Join(firstArtifactContents(t, requireTask(t, result)), ""), tc.want)
			assert.Same(t, "its mark", result.Parts()[0].Redacted, len(tc.secret) >= minSecret)
		})
	}
}

func TestShortSecretOfACallIsRedactedFromErrors(t *testing.T) {
	client := connect(t, serveBody(t, http.StatusOK, rpcError(`{"code":-32602,"message":"wrong PIN 1234"}`)))

	result := send(t, client.With(CallOptions{Secrets: []string{"1234"}}))

	checkSuffix(t, "the detail", result.Detail, "wrong PIN (redacted)")
}
