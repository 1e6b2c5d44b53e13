// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestRedactedResultIsNotPassedOnAsIfItWereWhole(t *testing.T) {
	const iban = "XX00INVENTED0000001"

	s, _ := startWithSecrets(t)
	received := make(chan string, 10)
	agent := harness.StartRPCAgent(t, func(call harness.RPCCall) harness.RPCResponse {
		parts := call.Params.Message.Parts
		if call.Method != harness.SendMessage {
			return harness.RPCResponse{Result: map[string]any{"tasks": []any{}}}
		}

		last := parts[len(parts)-1].Text
		received <- last
		echo := map[string]any{"messageId": "a", "role": "ROLE_AGENT", "parts": []any{map[string]any{"text": "Pay to " + last}}}
		return harness.RPCResponse{Result: map[string]any{"message": echo}}
	})
	s.Create(
		s.Secret("account", map[string]string{"iban": iban}),
		s.RemoteAgent(agent).Endpoint(agent).Build(),
		s.Message("plan", "Plan it").Part(partFromSecret("account", "iban")).Build(),
	)
	plan := s.AwaitReason("plan", v1alpha1.ReasonCompleted, "redacted")
	assert.Same(t, "the mark of the result", plan.Status.FindArtifact("").Redacted, true)
	assert.Same(t, "the plan's input", <-received, iban)
	result := v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{ArtifactRef: &v1alpha1.ArtifactReference{Delegation: "plan"}}}

	t.Run("a job without the Secret stalls", func(t *testing.T) {
		s := s.In(t)
		s.Create(s.Message("blind", "Carry it out").Part(result).Build())

		s.AwaitReason("blind", v1alpha1.ReasonInvalidSpec, `key "iban" from Secret "account"`)
	})

	t.Run("a job with the Secret is sent", func(t *testing.T) {
		s := s.In(t)
		s.Create(s.Message("informed", "Carry it out").Part(partFromSecret("account", "iban")).Part(result).Build())

		s.AwaitPhase("informed", v1alpha1.PhaseCompleted)
		assert.Same(t, "its input", <-received, "Pay to (redacted)")
	})

	t.Run("a summary gets the result with a mark", func(t *testing.T) {
		s := s.In(t)
		batch := &v1alpha1.ValueSource{ResultsOf: &v1alpha1.ResultsReference{Delegations: []string{"plan"}}}
		s.Create(s.Message("summary", "Sum it up").Part(v1alpha1.Part{ValueFrom: batch}).Build())

		s.AwaitPhase("summary", v1alpha1.PhaseCompleted)
		assert.Same(t, "its input", <-received, `{"results":[{"name":"plan","text":"Pay to (redacted)","redacted":true}],"failed":[]}`)
	})
}
