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
		})
	}
}

func TestShortSecretOfACallIsRedactedFromErrors(t *testing.T) {
	client := connect(t, serveBody(t, http.StatusOK, rpcError(`{"code":-32602,"message":"wrong PIN 1234"}`)))

	result := send(t, client.With(CallOptions{Secrets: []string{"1234"}}))

	checkSuffix(t, "the detail", result.Detail, "wrong PIN (redacted)")
}
