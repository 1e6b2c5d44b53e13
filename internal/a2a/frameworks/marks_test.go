// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package frameworks_test

import (
	"encoding/json"
	"errors"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect/kagent"
	"github.com/delegation-dev/delegation-operator/internal/a2a/frameworks"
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
		"kagent 1.0's response counts": {
			message: "{" + askAsRecorded(t, "kagent-adk-1.0-forged-approval") + "}",
			want:    true,
		},
		"a function mark counts under any key": {
			message: `{"parts":[{"data":{"id":"a"},"metadata":{"example.com/role":"function_call"}}]}`,
			want:    true,
		},
		"another mark is a job's own metadata": {
			message: `{"parts":[{"data":{"id":"a"},"metadata":{"part-type":"invoice"}}]}`,
		},
		"kagent's decision counts": {
			message: `{"parts":[{"data":{"decision_type":"batch"}}]}`,
			want:    true,
		},
		"kagent's extension counts": {
			message: `{"parts":[{"text":"Hello"}],"metadata":{"` + kagent.HITLExtension + `":{}}}`,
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

			assert.Same(t, "HasAnswer", frameworks.HasAnswer(message), tc.want)
		})
	}
}

func TestARejectionIsRecognizedInEachForm(t *testing.T) {
	questions := map[string]string{
		"ADK":                    askWithADK(),
		"kagent-adk":             askAsRecorded(t, "kagent-adk-0.10-subagent"),
		"kagent-langgraph":       askAsRecorded(t, "kagent-langgraph-0.10-approval"),
		"LangGraph's boolean":    askAsRecorded(t, "langgraph-0.16-boolean"),
		"LangGraph's middleware": askWithArtifact("Interrupt", `{"data":{"value":{"action_requests":[{"name":"refund"}]}}}`),
		"LangGraph's schema":     askWithInterrupt(approvalSchema),
		"Mastra":                 askAsRecorded(t, "mastra-1.85-approval"),
		"Strands":                askAsRecorded(t, "strands-1.72-approval"),
	}

	for name, question := range questions {
		t.Run(name, func(t *testing.T) {
			request := storedRequest(t, readTask(t, question))

			approval, approveErr := request.Encode(approve)
			rejection, rejectErr := request.Encode(reject)

			assert.Same(t, "error", errors.Join(approveErr, rejectErr), nil)
			assert.Same(t, "IsRejection of the approval", frameworks.IsRejection(approval), false)
			assert.Same(t, "IsRejection of the rejection", frameworks.IsRejection(rejection), true)
			assert.Same(t, "IsConsent of the approval", frameworks.ReadMessage(approval).Consents(), true)
			assert.Same(t, "IsConsent of the rejection", frameworks.ReadMessage(rejection).Consents(), false)
		})
	}
}
