// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestValueFromASecretIsRedactedInTheWordsBeforeAQuestion(t *testing.T) {
	const secret = "correct-horse-battery"

	tests := map[string]struct {
		messages []string
		want     string
	}{
		"in one message": {
			messages: []string{"I used correct-horse-battery to sign in."},
			want:     "I used (redacted) to sign in.",
		},
		"in the fragments of a stream": {
			messages: []string{"With", " correct-", "horse", "-battery"},
			want:     "With *********************",
		},
		"if it begins in an earlier message": {
			messages: []string{"I used correct-", "horse-battery to sign in."},
			want:     "************* to sign in.",
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			var history []string
			for _, text := range tc.messages {
				history = append(history, fmt.Sprintf(`{"role":"agent","parts":[{"text":%q}]}`, text))
			}
			task := `{"id":"t-1","status":{"state":"input-required","message":"Restart?"},"history":[` + strings.Join(history, ",") + `]}`
			client := connect(t, serveBody(t, http.StatusOK, rpcResult(task))).With(CallOptions{Secrets: []string{secret}})

			got := requireTask(t, client.GetTask(t.Context(), "t-1"))

			assert.Same(t, "the last words", got.LastWords, tc.want)
			assert.Same(t, "the text before them", got.TextBeforeLastWords, "")
		})
	}
}
