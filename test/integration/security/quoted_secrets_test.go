// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

const (
	quotedPassword = "correct-horse-battery"
	quotedCode     = "one-time-code-815"
)

func TestValueFromASecretIsRedacted(t *testing.T) {
	t.Run("from a result, and from the reason for a failure", func(t *testing.T) {
		s, manager, agent := startQuotingAgent(t)

		agent.setState("COMPLETED")
		s.Create(jobWithPassword(s, "good"))
		done := s.AwaitPhase("good", v1alpha1.PhaseCompleted)
		agent.setState("FAILED")
		s.Create(jobWithPassword(s, "bad"))
		awaitEventNotes(t, s, v1alpha1.ReasonFailed)

		assert.Contains(t, "the status", toJSON(t, done.Status), "(redacted)")
		checkHidden(t, s, manager, quotedPassword)
	})

	t.Run("after the Secret is deleted", func(t *testing.T) {
		s, manager, agent := startQuotingAgent(t)
		s.Create(jobWithPassword(s, "job"))
		s.AwaitPhase("job", v1alpha1.PhaseWorking)

		s.Kubectl("delete", "secret", "login")
		agent.setState("COMPLETED")
		s.AwaitPhase("job", v1alpha1.PhaseCompleted)

		checkHidden(t, s, manager, quotedPassword)
	})

	t.Run("after a restart, also if a finished reply has sent it", func(t *testing.T) {
		s, manager, agent := startQuotingAgent(t)
		agent.setState("INPUT_REQUIRED")
		s.Create(jobWithPassword(s, "job"))
		s.AwaitQuestion("job", 1)
		s.Create(s.Reply("code", "job", "Here it is.").Part(partFromSecret("login", "code")).Build())
		s.AwaitPhase("code", v1alpha1.PhaseCompleted)

		manager.Kill()
		agent.setState("COMPLETED")
		manager = s.StartManager("--log-level=debug-6")
		done := s.AwaitPhase("job", v1alpha1.PhaseCompleted)

		assert.Contains(t, "the status", toJSON(t, done.Status), "Here it is. (redacted)")
		checkHidden(t, s, manager, quotedPassword)
		checkHidden(t, s, manager, quotedCode)
	})

	t.Run("from the later jobs of a conversation", func(t *testing.T) {
		s, manager, agent := startQuotingAgent(t)
		agent.setState("COMPLETED")
		s.Create(s.Message("first", "Sign in.").ContextID("support").Part(partFromSecret("login", "password")).Build())
		s.AwaitPhase("first", v1alpha1.PhaseCompleted)

		s.Create(s.Message("second", "Say it again.").ContextID("support").Build(), s.Refinement("third", "first", "Shorter.").Build())

		for _, name := range []string{"second", "third"} {
			assert.Contains(t, "the status", toJSON(t, s.AwaitPhase(name, v1alpha1.PhaseCompleted).Status), "(redacted)")
		}
		checkHidden(t, s, manager, quotedPassword)
	})
}

func TestQuestionThatShowsTheValueOfItsReplyCanBeAnswered(t *testing.T) {
	s, _, agent := startQuotingAgent(t)
	agent.setState("INPUT_REQUIRED")
	s.Create(s.Message("job", "Ask for "+quotedCode).Build())
	s.AwaitQuestion("job", 1)

	s.Create(s.Reply("code", "job", "Here it is.").Part(partFromSecret("login", "code")).Build())

	s.AwaitPhase("code", v1alpha1.PhaseCompleted)
}

// The agent's history has no digests, so only the redacted text can show that the task belongs to the message.
func TestRedactedHistoryStillMatchesItsMessage(t *testing.T) {
	s, _, agent := startQuotingAgent(t)
	agent.setState("COMPLETED")
	agent.accept(gjson.Parse(`{"messageId":"m-1","contextId":"c-1","parts":[{"text":"Sign in."},{"text":"` + quotedPassword + `"}]}`))

	s.Create(s.Message("job", "Sign in.").MessageID("m-1").ContextID("c-1").Part(partFromSecret("login", "password")).Build())

	assert.Equal(t, "attempts", s.AwaitPhase("job", v1alpha1.PhaseCompleted).Status.Attempts, 0)
}

func jobWithPassword(s *harness.Space, name string) *v1alpha1.Delegation {
	return s.Message(name, "Sign in.").Part(partFromSecret("login", "password")).Build()
}

// quotingAgent quotes all that it has ever received in each task. It drops the metadata of messages.
type quotingAgent struct {
	mu sync.Mutex
	// state is that of all tasks.
	state    string
	received []string
	tasks    map[string]*quotingTask
}

type quotingTask struct {
	contextID string
	history   []any
}

// startQuotingAgent also registers the agent, starts a manager and creates the Secret login.
func startQuotingAgent(t *testing.T) (*harness.Space, *harness.Process, *quotingAgent) {
	t.Helper()

	agent := &quotingAgent{state: "WORKING", tasks: map[string]*quotingTask{}}
	server := httptest.NewServer(agent)
	t.Cleanup(server.Close)

	s, manager := startWithSecrets(t)
	s.Create(
		s.Secret("login", map[string]string{"password": quotedPassword + "\n", "code": quotedCode}),
		s.RemoteAgent("").Endpoint(server.URL).Build(),
	)
	return s, manager, agent
}

func (a *quotingAgent) setState(state string) {
	a.mu.Lock()
	defer a.mu.Unlock()

	a.state = state
}

// ServeHTTP implements http.Handler.
func (a *quotingAgent) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var body json.RawMessage
	_ = json.NewDecoder(r.Body).Decode(&body)
	call := gjson.ParseBytes(body)

	var result any
	switch call.Get("method").Str {
	case "SendMessage":
		result = map[string]any{"task": a.describe(a.accept(call.Get("params.message")))}
	case "ListTasks":
		result = map[string]any{"tasks": a.list(call.Get("params.contextId").Str)}
	default:
		result = a.describe(call.Get("params.id").Str)
	}

	response := map[string]any{"jsonrpc": "2.0", "id": call.Get("id").Str, "result": result}
	if result == nil {
		delete(response, "result")
		response["error"] = map[string]any{"code": -32001, "message": "no such task"}
	}
	_ = json.NewEncoder(w).Encode(response)
}

// accept returns the id of the message's task. After a reply, the tasks are working.
func (a *quotingAgent) accept(message gjson.Result) string {
	a.mu.Lock()
	defer a.mu.Unlock()

	id := message.Get("taskId").Str
	if id == "" {
		id = fmt.Sprint("t-", len(a.tasks)+1)
		a.tasks[id] = &quotingTask{contextID: message.Get("contextId").Str}
	} else {
		a.state = "WORKING"
	}

	for _, text := range message.Get("parts.#.text").Array() {
		a.received = append(a.received, strings.TrimSpace(text.Str))
	}
	entry := map[string]any{"messageId": message.Get("messageId").Str, "role": "ROLE_USER", "parts": message.Get("parts").Value()}
	a.tasks[id].history = append(a.tasks[id].history, entry)

	return id
}

func (a *quotingAgent) list(contextID string) []any {
	a.mu.Lock()
	defer a.mu.Unlock()

	tasks := []any{}
	for id, task := range a.tasks {
		if task.contextID == contextID {
			tasks = append(tasks, a.describeLocked(id))
		}
	}
	return tasks
}

// describe returns a task, or nil if there is none with the id.
func (a *quotingAgent) describe(id string) any {
	a.mu.Lock()
	defer a.mu.Unlock()

	if a.tasks[id] == nil {
		return nil
	}
	return a.describeLocked(id)
}

func (a *quotingAgent) describeLocked(id string) any {
	parts := []any{map[string]any{"text": "You said: " + strings.Join(a.received, " ")}}

	return map[string]any{
		"id":        id,
		"contextId": a.tasks[id].contextID,
		"status":    map[string]any{"state": "TASK_STATE_" + a.state, "message": map[string]any{"role": "ROLE_AGENT", "parts": parts}},
		"artifacts": []any{map[string]any{"artifactId": "a-1", "parts": parts}},
		"history":   a.tasks[id].history,
	}
}
