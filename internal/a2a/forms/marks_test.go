// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms_test

import (
	"encoding/json"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestTheAnswerToAFormIsRecognizedWithoutItsQuestion(t *testing.T) {
	tests := map[string]struct {
		message string
		want    bool
	}{
		"ADK's response counts": {
			message: `{"parts":[{"text":"Hello"},{"data":{"id":"a"},"metadata":{"adk_type":"function_response"}}]}`,
			want:    true,
		},
		"ADK's call counts": {
			message: `{"parts":[{"data":{"id":"a"},"metadata":{"adk_type":"function_call"}}]}`,
			want:    true,
		},
		"a part with kagent's mark counts": {
			message: `{"parts":[{"data":{"id":"a"},"metadata":{"kagent_type":"function_response"}}]}`,
			want:    true,
		},
		"kagent's decision counts": {
			message: `{"parts":[{"data":{"decision_type":"batch"}}]}`,
			want:    true,
		},
		"kagent's extension counts": {
			message: `{"parts":[{"text":"Hello"}],"metadata":{"` + forms.HITLExtension + `":{}}}`,
			want:    true,
		},
		"Strands' response counts": {
			message: `{"parts":[{"data":{"interruptResponse":{"interruptId":"i"}}}]}`,
			want:    true,
		},
		"another decision_type is a job's own data": {
			message: `{"parts":[{"data":{"decision_type":"appeal"}}]}`,
		},
		"a resume is a job's own data": {
			message: `{"parts":[{"data":{"resume":"Ten years of Go"}}]}`,
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			var message v1alpha1.MessageTemplate
			assert.Same(t, "error", json.Unmarshal([]byte(tc.message), &message), nil)

			assert.Same(t, "HasAnswer", forms.HasAnswer(message), tc.want)
		})
	}
}
