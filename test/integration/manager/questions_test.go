// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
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

// The operator stores a long question with all its parts and artifacts.
func TestQuestions(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := startResultAgent(t, func() string {
		return `"status":{"state":"TASK_STATE_INPUT_REQUIRED","message":{"messageId":"m","role":"ROLE_AGENT","parts":[` + textPart(20<<10) +
			`,{"text":" Book them?"},{"data":{"callId":"c-81"}}]}},"artifacts":[{"artifactId":"draft","name":"draft.csv","parts":[{"text":"1,2"}]}]`
	})
	s.StartManager()
	s.Create(s.RemoteAgent(agent.url).Endpoint(agent.url).Build(), s.Delegation("d").Build())
	s.AwaitPhase("d", v1alpha1.PhaseWorking)
	agent.finish()
	d := s.AwaitPhase("d", v1alpha1.PhaseInputRequired)
	if q := d.Status.Question; !strings.Contains(q, "bytes left out") || !strings.HasSuffix(q, "Book them?\n"+`{"callId":"c-81"}`) {
		t.Errorf("the preview is %q", q)
	}
	for name, end := range map[string]string{
		"question-1-message.txt":  "Book them?",
		"question-1-message.json": `{"callId":"c-81"}`,
		"question-1-draft.csv":    "1,2",
	} {
		if shown := s.Plugin("", "artifacts", "d", "--show", name); !strings.HasSuffix(shown.Stdout, end) {
			t.Errorf("%s: %.500s", name, shown.Output)
		}
	}
}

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

// asksAgain reports whether the job's task has asked its second question.
func asksAgain(d *v1alpha1.Delegation) bool { return len(d.Status.Questions) == 2 }

// askingAgent has one task, which asks for twice the amount after each reply. Its timestamp never changes.
type askingAgent struct {
	mu      sync.Mutex
	amount  int
	history []any
	// approved are the amounts that got a reply.
	approved []int
	// onReply may change the agent, and returns the HTTP status that takes the place of the first reply's response.
	onReply func(accept func()) int
}

func (a *askingAgent) respond(call harness.RPCCall) harness.RPCResponse {
	a.mu.Lock()
	defer a.mu.Unlock()
	accept := func() {
		a.history = append(a.history, map[string]any{"messageId": call.Params.Message.MessageID, "role": "ROLE_USER"})
		a.approved, a.amount = append(a.approved, a.amount), 2*a.amount
	}
	if fault := a.onReply; call.Params.Message.TaskID != "" && fault != nil {
		a.onReply = nil
		return harness.RPCResponse{Status: fault(accept)}
	} else if call.Params.Message.TaskID != "" {
		accept()
	}
	task := map[string]any{"id": "t-1", "contextId": "c-1", "history": slices.Clone(a.history), "status": map[string]any{
		"state": v1alpha1.TaskStateInputRequired, "timestamp": "2026-01-01T00:00:00Z",
		"message": map[string]any{
			"messageId": "q",
			"role":      "ROLE_AGENT",
			"parts":     []any{map[string]any{"text": fmt.Sprintf("Pay %d?", a.amount)}},
		},
	}}
	if call.Method == harness.SendMessage {
		return harness.RPCResponse{Result: map[string]any{"task": task}}
	}
	return harness.RPCResponse{Result: task}
}

// Everybody has read the question "Pay 100?". No other amount may be approved, and this one only once.
func TestOneReplyPerQuestion(t *testing.T) {
	t.Parallel()
	type scene struct {
		*harness.Space
		reply func(name string) *v1alpha1.Delegation
	}
	requireClosed := func(t *testing.T, s scene, name, open string) {
		t.Helper()
		if d := s.AwaitReason(name, v1alpha1.ReasonQuestionClosed); !strings.Contains(harness.Ready(d).Message, open) {
			t.Errorf("%s; want it to show %q", harness.Describe(d), open)
		}
	}
	requireLost := func(t *testing.T, s scene, name, winner string) {
		t.Helper()
		if d := s.AwaitPhase(name, v1alpha1.PhaseRejected); !strings.Contains(harness.Ready(d).Message, winner) {
			t.Errorf("%s; want it to name the reply %s", harness.Describe(d), winner)
		}
	}
	for _, c := range []struct {
		name     string
		prepare  func(*askingAgent)
		play     func(*testing.T, scene)
		approved []int
	}{
		{name: "two users reply at the same time", approved: []int{100}, play: func(t *testing.T, s scene) {
			s.Create(s.reply("anna"), s.reply("ben"))
			d := s.Await("d", "to ask again", asksAgain)
			winner := d.Status.Questions[0].Reply.Name
			requireLost(t, s, map[string]string{"anna": "ben", "ben": "anna"}[winner], winner)
		}},
		{name: "a stale page replies", approved: []int{100}, play: func(t *testing.T, s scene) {
			s.Create(s.reply("anna"))
			s.Await("d", "to ask again", asksAgain)
			s.Create(s.reply("ben"))
			requireLost(t, s, "ben", "anna")
		}},
		{name: "the agent changes its question without a new timestamp", prepare: func(a *askingAgent) { a.amount = 9000 },
			play: func(t *testing.T, s scene) {
				s.Create(s.reply("anna"))
				requireClosed(t, s, "anna", "Pay 9000?")
				s.Await("d", "to show the new question", func(d *v1alpha1.Delegation) bool { return d.Status.Question == "Pay 9000?" })
			}},
		{name: "the question changes between two attempts",
			prepare: func(a *askingAgent) {
				a.onReply = func(func()) int { a.amount = 9000; return http.StatusTooManyRequests }
			},
			play: func(t *testing.T, s scene) {
				s.Create(s.reply("anna"))
				requireClosed(t, s, "anna", "Pay 9000?")
			}},
		{name: "the response to a reply is lost", approved: []int{100},
			prepare: func(a *askingAgent) { a.onReply = func(accept func()) int { accept(); return http.StatusBadGateway } },
			play: func(_ *testing.T, s scene) {
				s.Create(s.reply("anna"))
				s.AwaitPhase("anna", v1alpha1.PhaseCompleted)
			}},
		{name: "a reply is lost and the question changes",
			prepare: func(a *askingAgent) { a.onReply = func(func()) int { a.amount = 9000; return http.StatusBadGateway } },
			play: func(_ *testing.T, s scene) {
				s.Create(s.reply("anna"))
				s.AwaitPhase("anna", v1alpha1.PhaseUnknown)
			}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s, agent := cluster.Space(t), &askingAgent{amount: 100}
			url := harness.StartRPCAgent(t, agent.respond)
			s.StartManager()
			s.Create(s.RemoteAgent(url).Endpoint(url).Deduplicates().Poll(10*time.Minute, 10*time.Minute).Build(), s.Delegation("d").Build())
			read := s.AwaitPhase("d", v1alpha1.PhaseInputRequired).Status.Questions[0]
			if c.prepare != nil {
				agent.mu.Lock()
				c.prepare(agent)
				agent.mu.Unlock()
			}
			c.play(t, scene{s, func(name string) *v1alpha1.Delegation {
				return s.ReplyTo(name, "d", read.Digest, "approve").Build()
			}})
			agent.mu.Lock()
			defer agent.mu.Unlock()
			if !slices.Equal(agent.approved, c.approved) {
				t.Errorf("the agent got approvals of %v; want %v", agent.approved, c.approved)
			}
		})
	}
}
