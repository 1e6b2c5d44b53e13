// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// fakeAgent accepts each message with the task "task-1", and records the calls.
type fakeAgent struct {
	*httptest.Server

	mu    sync.Mutex
	calls []agentCall
}

// startAgent starts an agent whose task is in progress.
func startAgent(t *testing.T) *fakeAgent {
	t.Helper()
	return startAgentIn(t, v1alpha1.TaskStateWorking, nil)
}

// startAgentIn starts an agent whose task is in the given state. It calls beforeResponse, if set, for each call.
func startAgentIn(t *testing.T, state v1alpha1.TaskState, beforeResponse func(agentCall)) *fakeAgent {
	t.Helper()

	agent := &fakeAgent{}
	agent.Server = serveCalls(t, func(call agentCall) string {
		agent.mu.Lock()
		agent.calls = append(agent.calls, call)
		agent.mu.Unlock()

		if beforeResponse != nil {
			beforeResponse(call)
		}

		task := `{"id":"task-1","contextId":"context-1","status":{"state":"` + string(state) + `"},` + doneArtifacts + `}`
		if call.Method == "SendMessage" {
			return `{"task":` + task + `}`
		}
		return task
	})
	return agent
}

// received returns the calls of a method.
func (a *fakeAgent) received(method string) []agentCall {
	a.mu.Lock()
	defer a.mu.Unlock()

	var calls []agentCall
	for _, call := range a.calls {
		if call.Method == method {
			calls = append(calls, call)
		}
	}
	return calls
}

// expectCalls checks how often a method has been called.
func (a *fakeAgent) expectCalls(t *testing.T, method string, want int) {
	t.Helper()

	if got := len(a.received(method)); got != want {
		t.Errorf("the agent received %d calls of %s, want %d", got, method, want)
	}
}

// agentCall is a JSON-RPC call to an agent.
type agentCall struct {
	Method string
	ID     json.RawMessage
	Params struct{ ID string }

	// The remaining fields describe the HTTP request.
	Path          string `json:"-"`
	Authorization string `json:"-"`
	ContentLength int64  `json:"-"`
}

// serveCalls starts a JSON-RPC server that responds to each call with the result that handle returns.
func serveCalls(t *testing.T, handle func(agentCall) string) *httptest.Server {
	t.Helper()

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		call := agentCall{Path: r.URL.Path, Authorization: r.Header.Get("Authorization"), ContentLength: r.ContentLength}
		if err := json.NewDecoder(r.Body).Decode(&call); err != nil {
			t.Errorf("decoding a call to the agent: %v", err)
			return
		}
		if call.Params.ID == agentclient.PingTaskID {
			call.Method = string(wire.Ping)
		}

		w.Header().Set("Content-Type", "application/json")
		_, _ = fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"result":%s}`, call.ID, handle(call))
	}))
	t.Cleanup(server.Close)
	return server
}
