// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// narrator is an agent with one task, whose conversation the test continues.
type narrator struct {
	mu      sync.Mutex
	state   string
	history []any
	isGone  bool
}

func startNarrator(t *testing.T, s *harness.Space) *narrator {
	t.Helper()

	n := &narrator{state: "TASK_STATE_WORKING"}
	s.Create(s.RemoteAgent("").Endpoint(harness.StartRPCAgent(t, n.respond)).Build())
	s.StartManager()
	return n
}

func (n *narrator) respond(call harness.RPCCall) harness.RPCResponse {
	n.mu.Lock()
	defer n.mu.Unlock()

	if n.isGone {
		return harness.RPCResponse{Error: map[string]any{"code": -32001, "message": "no such task"}}
	}

	if sent := call.Params.Message; call.Method == "SendMessage" {
		var parts []any
		for _, part := range sent.Parts {
			parts = append(parts, map[string]any{"text": part.Text})
		}
		n.history = append(n.history, map[string]any{"messageId": sent.MessageID, "role": "ROLE_USER", "parts": parts})
	}

	usage := map[string]any{"inputTokens": 2000, "outputTokens": 200, "totalTokens": 2200}
	task := map[string]any{
		"id":       "task-1",
		"status":   map[string]any{"state": n.state},
		"history":  slices.Clone(n.history),
		"metadata": map[string]any{v1alpha1.TokenUsageMetadataKey: usage},
	}
	if call.Method == "SendMessage" {
		return harness.RPCResponse{Result: map[string]any{"task": task}}
	}
	return harness.RPCResponse{Result: task}
}

func (n *narrator) change(do func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	do()
}

func (n *narrator) add(part string) {
	n.change(func() {
		message := fmt.Sprintf(`{"messageId": "m-%d", "role": "ROLE_AGENT", "parts": [%s]}`, len(n.history), part)
		n.history = append(n.history, json.RawMessage(message))
	})
}

func (n *narrator) say(text string) {
	quoted, _ := json.Marshal(text)
	n.add(fmt.Sprintf(`{"text": %s}`, quoted))
}

func (n *narrator) call(tool, args string) {
	n.add(fmt.Sprintf(`{"data": {"id": %[1]q, "name": %[1]q, "args": %s}, "metadata": {"type": "tool_call"}}`, tool, args))
}

func (n *narrator) finishCall(tool, result string) {
	n.add(fmt.Sprintf(`{"data": {"id": %[1]q, "name": %[1]q, "response": %s}, "metadata": {"type": "tool_result"}}`, tool, result))
}

func (n *narrator) end(state string) { n.change(func() { n.state = state }) }

func TestLogsShowWhyAJobHasFailed(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := startNarrator(t, s)
	s.Create(s.Message("refund", "Refund order 17").Build())
	s.AwaitPhase("refund", v1alpha1.PhaseWorking)

	agent.call("track", `{"order": 17}`)
	agent.finishCall("track", `"`+strings.Repeat("lost ", 400)+`at depot 7"`)
	agent.say("It is lost.\ncall   pay \x1b[2J")
	agent.call("refund", `{"order": 17}`)
	agent.finishCall("refund", `{"error": "no funds"}`)
	agent.call("email", `{}`)
	agent.end("TASK_STATE_FAILED")
	s.AwaitPhase("refund", v1alpha1.PhaseFailed)

	t.Run("describe suggests the command, and shows the tokens", func(t *testing.T) {
		expectOutput(t, s.In(t), "describe refund", exitSuccess, "kubectl delegation logs refund", "tokens 2200 (2000 in, 200 out)")
		expectOutput(t, s.In(t), "get --newer-than 7d -o wide", exitSuccess, "TOKENS", " 2200 ")
	})

	t.Run("the conversation is in order, and the agent's text can't imitate a call", func(t *testing.T) {
		ran := expectOutput(t, s.In(t), "logs refund --yes", exitSuccess,
			`user Refund order 17 call track {"order":17} succeeded: lost lost`,
			`more; see --full) agent It is lost. | call pay`,
			`call refund {"order":17} failed: {"error":"no funds"} call email {} open`)

		expectCount(t, ran.Stdout, "\x1b", 0)
		expectCount(t, ran.Stdout, "depot 7", 0)
	})

	t.Run("long values are whole on request", func(t *testing.T) {
		expectOutput(t, s.In(t), "logs refund --yes --full", exitSuccess, "at depot 7")
		expectOutput(t, s.In(t), "logs refund --yes -o json", exitSuccess, "at depot 7",
			`{"type":"call","id":"refund","tool":"refund","arguments":{"order":17},"outcome":"failed","result":{"error":"no funds"}}`)
	})

	t.Run("a forgotten task is named as such", func(t *testing.T) {
		agent.change(func() { agent.isGone = true })

		expectOutput(t, s.In(t), "logs refund --yes", exitError, "the agent no longer has task task-1")
	})
}

func TestLogsFollowATaskAndPrintEachStepOnce(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := startNarrator(t, s)
	s.Create(s.Message("refund", "Refund order 17").Build())
	logs := s.StartPlugin("logs", "refund", "--follow", "--yes")
	s.AwaitPhase("refund", v1alpha1.PhaseWorking)

	agent.call("refund", `{}`)
	harness.Eventually(t, harness.Patience, "the open call to show", func(context.Context) (bool, string) {
		return strings.Contains(logs.Output(), "open"), logs.Output()
	})
	agent.finishCall("refund", `"paid"`)
	agent.say("It is")
	agent.say(" done.")
	agent.end("TASK_STATE_COMPLETED")

	expectProcessExit(t, logs, exitSuccess)
	assert.Contains(t, "the output", collapseSpaces(logs.Output()),
		"user Refund order 17 call refund {} open call refund {} succeeded: paid agent It is done. The task is in")
}

func TestLogsHideTheSecretsOfAConversation(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := startNarrator(t, s)
	s.Create(s.Secret("bank", map[string]string{"pin": "hunter2\n"}))
	requireOutput(t, s, "create pay --agent finance --text Pay --from-secret bank/pin", exitSuccess)
	s.AwaitPhase("pay", v1alpha1.PhaseWorking)

	agent.say("Using hunt")
	agent.say("er2")
	agent.call("pay", `{"id": "hunter2"}`)
	agent.finishCall("pay", `"accepted hunter2"`)

	t.Run("a user who may read the Secret sees the rest", func(t *testing.T) {
		ran := expectOutput(t, s.In(t), "logs pay --yes", exitSuccess, `call pay {"id":"(redacted)"} succeeded: accepted (redacted)`)

		expectCount(t, ran.Output, "hunt", 0)
	})

	t.Run("any other user sees only names and outcomes", func(t *testing.T) {
		s := s.In(t)
		s.Kubectl("create", "role", "viewer", "--verb=get,list,create", "--resource=delegations,remoteagents")
		s.Kubectl("create", "rolebinding", "viewer", "--role=viewer", "--user=viewer")
		awaitPermission(t, s, "viewer", "delegations")

		ran := expectOutput(t, s, "logs pay --yes --as viewer", exitSuccess, "only the names and outcomes")

		assert.Equal(t, "the output", collapseSpaces(ran.Stdout), "call pay succeeded")
	})

	t.Run("so does everybody once the Secret has changed", func(t *testing.T) {
		s := s.In(t)
		harness.Eventually(t, harness.Patience, "a later second than that of the send", func(context.Context) (bool, string) {
			return time.Since(s.Get("pay").Status.StartTime.Time) > time.Second, ""
		})
		s.Kubectl("patch", "secret", "bank", "-p", `{"stringData": {"pin": "correct horse"}}`)

		ran := expectOutput(t, s, "logs pay --yes", exitSuccess, `secret "bank" has changed`)

		assert.Equal(t, "the output", collapseSpaces(ran.Stdout), "call pay succeeded")
	})
}

func TestLogsHideTheSecretOfADeletedJobOfTheConversation(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := startNarrator(t, s)
	s.Create(s.Secret("bank", map[string]string{"pin": "hunter2", "user": "anna"}))
	requireOutput(t, s, "create pay --agent finance --text Pay --from-secret bank/pin", exitSuccess)
	s.AwaitPhase("pay", v1alpha1.PhaseWorking)
	agent.say("Paid with hunter2")
	agent.end("TASK_STATE_COMPLETED")
	s.AwaitPhase("pay", v1alpha1.PhaseCompleted)

	agent.end("TASK_STATE_WORKING")
	requireOutput(t, s, "refine pay --name again --text Again", exitSuccess)
	s.AwaitPhase("again", v1alpha1.PhaseWorking)
	s.Kubectl("delete", "delegation", "pay")

	ran := expectOutput(t, s, "logs again --yes", exitSuccess, "Paid with (redacted)")
	expectCount(t, ran.Output, "hunter2", 0)

	s.Kubectl("patch", "secret", "bank", "-p", `{"data": {"pin": null}}`)
	ran = expectOutput(t, s, "logs again --yes", exitSuccess, `secret "bank" has changed`)
	expectCount(t, ran.Output, "hunter2", 0)
}

func TestLogsHideTheTextsIfAReplyThatMayHaveUsedASecretIsGone(t *testing.T) {
	t.Parallel()

	// replied returns the reply's name once the agent has accepted it, called a tool, and completed the task.
	replied := func(t *testing.T, content string) (s *harness.Space, agent *narrator, reply string) {
		s = cluster.Space(t)
		agent = startNarrator(t, s)
		agent.end("TASK_STATE_INPUT_REQUIRED")
		s.Create(s.Secret("bank", map[string]string{"pin": "hunter2"}))
		s.Create(s.Message("pay", "Pay").Build())
		s.AwaitPhase("pay", v1alpha1.PhaseInputRequired)

		requireOutput(t, s, "reply pay "+content, exitSuccess)
		harness.Eventually(t, harness.Patience, "the agent to accept the reply", func(context.Context) (bool, string) {
			return s.Get("pay").Status.Questions[0].IsReplied(), ""
		})
		agent.call("pay", `{}`)
		agent.finishCall("pay", `"paid"`)
		agent.end("TASK_STATE_COMPLETED")
		s.AwaitPhase("pay", v1alpha1.PhaseCompleted)

		return s, agent, s.Get("pay").Status.Questions[0].Reply.Name
	}

	t.Run("a reply from a Secret", func(t *testing.T) {
		t.Parallel()
		s, _, reply := replied(t, "--from-secret bank/pin")
		expectOutput(t, s, "logs pay --yes", exitSuccess, "user (redacted)")

		s.Kubectl("delete", "delegation", reply)

		ran := expectOutput(t, s, "logs pay --yes", exitSuccess, "the reply "+reply+" was deleted")
		assert.Equal(t, "the output", collapseSpaces(ran.Stdout), "call pay succeeded")
	})

	t.Run("a reply that the job's status doesn't list", func(t *testing.T) {
		t.Parallel()
		s, agent, _ := replied(t, `--data {"pin":1234}`)

		agent.change(func() {
			agent.history = append(agent.history, json.RawMessage(`{"messageId": "r", "role": "ROLE_USER", "parts": [{"text": "hunter2"}]}`))
		})

		ran := expectOutput(t, s, "logs pay --yes", exitSuccess, "a reply that the cluster doesn't know")
		assert.Equal(t, "the output", collapseSpaces(ran.Stdout), "call pay succeeded")
	})

	t.Run("but not a reply whose content was in its spec", func(t *testing.T) {
		t.Parallel()
		s, _, reply := replied(t, `--data {"pin":1234}`)

		s.Kubectl("delete", "delegation", reply)

		expectOutput(t, s, "logs pay --yes", exitSuccess, "user Pay call pay {} succeeded: paid")
	})
}
