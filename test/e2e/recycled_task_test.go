// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

// countingAgent counts its tasks, and begins again at 1 after a restart.
type countingAgent struct {
	mu sync.Mutex
	// messages has the messageId of each task. After a restart the task ids belong to another caller.
	messages  []string
	restarted bool
	canceled  []string
}

func (a *countingAgent) respond(call harness.RPCCall) harness.RPCResponse {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch call.Method {
	case harness.SendMessage:
		a.messages = append(a.messages, call.Params.Message.MessageID)
		return harness.RPCResponse{Result: map[string]any{"task": a.task(len(a.messages))}}
	case "CancelTask":
		a.canceled = append(a.canceled, call.Params.ID)
	case "GetTask":
	default:
		return harness.RPCResponse{Error: map[string]any{"code": -32601, "message": "no such method"}}
	}
	n, _ := strconv.Atoi(call.Params.ID)
	return harness.RPCResponse{Result: a.task(n)}
}

func (a *countingAgent) task(n int) map[string]any {
	id := strconv.Itoa(n)
	if a.restarted {
		salaries := []any{map[string]any{"text": "salaries"}}
		return map[string]any{
			"id": id, "contextId": "payroll-" + id, "history": []any{map[string]any{"messageId": "payroll", "role": "ROLE_USER"}},
			"status":    map[string]any{"state": "TASK_STATE_COMPLETED", "message": map[string]any{"messageId": "p", "parts": salaries}},
			"artifacts": []any{map[string]any{"artifactId": "a", "parts": salaries}},
		}
	}
	return map[string]any{
		"id": id, "contextId": "agent-" + id, "history": []any{map[string]any{"messageId": a.messages[n-1], "role": "ROLE_USER"}},
		"status": map[string]any{"state": "TASK_STATE_WORKING"},
	}
}

// After the agent's restart, a task id belongs to another caller's task. The operator neither shows nor cancels it.
func TestRecycledTaskID(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := &countingAgent{}
	url := harness.StartRPCAgent(t, agent.respond)
	s.StartManager()
	s.Create(s.RemoteAgent(url).Endpoint(url).Build())
	for _, name := range []string{"followed", "canceled", "deleted"} {
		s.Create(s.Delegation(name).Build())
		s.AwaitPhase(name, v1alpha1.PhaseWorking)
	}
	agent.mu.Lock()
	agent.restarted = true
	agent.mu.Unlock()
	s.Kubectl("patch", "delegation", "canceled", "--type=merge", "--patch", `{"spec":{"cancel":true}}`)
	deleted := s.Get("deleted")
	s.Delete(deleted)

	for _, name := range []string{"followed", "canceled"} {
		d := s.AwaitWithin(2*time.Minute, name, "to end", func(d *v1alpha1.Delegation) bool {
			if strings.Contains(harness.Describe(d), "salaries") || len(d.Status.Artifacts) > 0 {
				t.Fatalf("it shows another task: %s", harness.Describe(d))
			}
			return d.Status.Phase.Finished()
		})
		ready := harness.Ready(d)
		lost := d.Status.Phase == v1alpha1.PhaseFailed && d.Status.Reason() == v1alpha1.ReasonTaskNotFound
		if !lost || !strings.Contains(ready.Message, "another task") {
			t.Errorf("unexpected status: %s", harness.Describe(d))
		}
	}
	s.AwaitGoneWithin(2*time.Minute, deleted)
	agent.mu.Lock()
	defer agent.mu.Unlock()
	if len(agent.canceled) > 0 {
		t.Errorf("tasks %q of others were canceled", agent.canceled)
	}
}
