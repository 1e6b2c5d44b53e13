// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"crypto/rand"
	"sync/atomic"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

// Both agents put the current time on each response. After a reply, one asks the same again, and the other works on.
func TestTimestampsCauseFewPollsAndDoNotHideARepeatedQuestion(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agents := map[string]*harness.ScriptedAgent{}
	for name, script := range map[string]string{"repeats": "now ask=Account?|Account?", "works": "hold ask=Go?"} {
		agents[name] = harness.StartScriptedAgent(t, harness.Switches{Stamp: true})
		s.Create(s.RemoteAgent(agents[name].URL).Named(name).Poll(200*time.Millisecond, 5*time.Second).Build(),
			s.Script(name, script).Agent(name).Build())
	}
	s.StartManager()
	agents["works"].Release("works")
	pollsBefore := map[string]int{}
	for name, agent := range agents {
		s.AwaitPhase(name, v1alpha1.PhaseInputRequired)
		s.Create(s.Reply(name+"-reply", name, "4171").Agent(name).Build())
		s.AwaitPhase(name+"-reply", v1alpha1.PhaseCompleted)
		pollsBefore[name] = agent.Ledger().Calls["GetTask"]
	}
	replied := time.Now()
	question := s.AwaitPhase("repeats", v1alpha1.PhaseInputRequired).Status.OpenQuestion()
	if question == nil || question.Number != 2 || !question.Repeated || question.Preview != "Account?" {
		t.Fatalf("the open question is %+v; want the first one again, as number 2", question)
	}
	for name, agent := range agents {
		if polls, elapsed := agent.Ledger().Calls["GetTask"]-pollsBefore[name], time.Since(replied); polls > int(elapsed.Seconds()) {
			t.Errorf("the task of %s was polled %d times in %s; want at most one poll a second", name, polls, elapsed)
		}
	}

	s.Create(s.ReplyTo("correction", "repeats", question.Digest, "4711").Agent("repeats").Build())
	s.AwaitPhase("repeats", v1alpha1.PhaseCompleted)
	if replies := agents["repeats"].Ledger().Replies; len(replies) != 2 || replies[1].Text != "4711" {
		t.Errorf("the agent accepted the replies %+v; want the first one and the correction", replies)
	}
}

// LangGraph's Agent Server shows the question and the result only in its responses to messages. A poll has no artifacts,
// and says the same sentence about each completed task.
func TestJobKeepsTheResultThatOnlyTheResponseToItsReplyHas(t *testing.T) {
	t.Parallel()
	const result = "Invoice 4711 is paid"
	s := cluster.Space(t)
	var messages atomic.Int32
	url := harness.StartRPCAgent(t, func(call harness.RPCCall) harness.RPCResponse {
		status := map[string]any{"state": v1alpha1.TaskStateInputRequired}
		task := map[string]any{"id": "run-1", "contextId": "thread-1", "status": status}
		if call.Method != harness.SendMessage {
			if messages.Load() > 1 {
				status["state"] = v1alpha1.TaskStateCompleted
				status["message"] = map[string]any{
					"messageId": rand.Text(), "role": "ROLE_AGENT", "parts": []any{map[string]any{"text": "The task has succeeded"}},
				}
			}
			return harness.RPCResponse{Result: task}
		}
		part := map[string]any{"data": map[string]any{"value": "Pay invoice 4711?"}}
		if messages.Add(1) > 1 {
			status["state"], part = v1alpha1.TaskStateCompleted, map[string]any{"text": result}
			time.Sleep(time.Second) // so that a poll sees the end before this response arrives
		}
		status["timestamp"] = time.Now().UTC()
		task["artifacts"] = []any{map[string]any{"artifactId": rand.Text(), "parts": []any{part}}}
		return harness.RPCResponse{Result: map[string]any{"task": task}}
	})
	ra := s.RemoteAgent("").Endpoint(url).Poll(200*time.Millisecond, 200*time.Millisecond).Build()
	ra.Spec.Contract.ContextID = "Server"
	s.Create(ra, s.Delegation("pay").Build())
	s.StartManager()
	s.AwaitPhase("pay", v1alpha1.PhaseInputRequired)
	s.Create(s.Reply("approve", "pay", "Yes").Build())
	s.AwaitPhase("approve", v1alpha1.PhaseCompleted)
	requireResult(t, s, "pay", result)
}

func TestPollsWithoutArtifactsKeepTheResultFromTheResponseToAReply(t *testing.T) {
	t.Parallel()
	s, agent, _ := startScripted(t, harness.Switches{ResultOnlyInResponse: true})
	s.Create(s.Script("pay", "hold ask=Pay?").MessageID("m").Build())
	agent.Release("pay")
	s.Create(s.Reply("approve", "pay", "Yes").Build())
	if reply := s.AwaitPhase("approve", v1alpha1.PhaseCompleted); reply.Status.State != v1alpha1.TaskStateWorking {
		t.Fatalf("the response to the reply had the state %s; want a task that works", reply.Status.State)
	}
	agent.Release("pay")
	requireResult(t, s, "pay", "result of m")
}
