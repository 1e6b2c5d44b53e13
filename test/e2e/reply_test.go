// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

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
		"message": map[string]any{"messageId": "q", "role": "ROLE_AGENT", "parts": []any{map[string]any{"text": fmt.Sprintf("Pay %d?", a.amount)}}},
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
		agent *askingAgent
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
		{name: "two people reply at the same time", approved: []int{100}, play: func(t *testing.T, s scene) {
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
			c.play(t, scene{s, agent, func(name string) *v1alpha1.Delegation {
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
