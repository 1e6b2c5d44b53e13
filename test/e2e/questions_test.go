// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"slices"
	"sync"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

// An agent without timestamps asks one question after the other. Each gets one reply, the second too.
func TestQuestionsWithoutTimestamps(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	questions := []string{"Which ledger?", "Which currency?"}
	var mu sync.Mutex
	var replies []string
	url := harness.StartRPCAgent(t, func(call harness.RPCCall) harness.RPCResponse {
		mu.Lock()
		defer mu.Unlock()
		if call.Method == harness.SendMessage && call.Params.Message.TaskID != "" {
			replies = append(replies, call.Params.Message.Parts[0].Text)
		}
		status := map[string]any{"state": "TASK_STATE_COMPLETED"}
		if n := len(replies); n < len(questions) {
			status = map[string]any{"state": "TASK_STATE_INPUT_REQUIRED", "message": map[string]any{
				"messageId": "q", "role": "ROLE_AGENT", "parts": []any{map[string]any{"text": questions[n]}},
			}}
		}
		task := map[string]any{"id": "t-1", "contextId": "c-1", "status": status}
		switch call.Method {
		case harness.SendMessage:
			return harness.RPCResponse{Result: map[string]any{"task": task}}
		case "GetTask":
			return harness.RPCResponse{Result: task}
		}
		return harness.RPCResponse{Error: map[string]any{"code": -32601, "message": "no such method"}}
	})
	s.StartManager()
	s.Create(s.RemoteAgent(url).Endpoint(url).Build(), s.Delegation("d").Build())
	asks := func(question string, n int32) {
		t.Helper()
		s.Await("d", "to ask "+question, func(d *v1alpha1.Delegation) bool {
			return d.Status.Question == question && d.Status.LatestQuestion().Number == n
		})
	}
	reply := func(text string) {
		t.Helper()
		if ran := s.Plugin("", "reply", "d", text); ran.Code != 0 {
			t.Fatal(ran.Output)
		}
	}
	asks(questions[0], 1)
	reply("main")
	asks(questions[1], 2)
	reply("EUR")
	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	mu.Lock()
	defer mu.Unlock()
	if want := []string{"main", "EUR"}; !slices.Equal(replies, want) {
		t.Errorf("the agent got %q; want %q", replies, want)
	}
}
