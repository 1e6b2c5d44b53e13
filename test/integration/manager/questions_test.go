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

	"github.com/google/go-cmp/cmp"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestEachQuestionOfAnAgentWithoutTimestampsGetsOneReply(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := &questionnaireAgent{questions: []string{"Which ledger?", "Which currency?"}}
	url := harness.StartRPCAgent(t, agent.respond)
	s.StartManager()
	s.Create(s.RemoteAgent(url).Endpoint(url).Build(), s.Delegation("d").Build())

	awaitQuestionText(t, s, "d", 1, "Which ledger?")
	requirePluginSucceeds(t, s, "reply", "d", "main")
	awaitQuestionText(t, s, "d", 2, "Which currency?")
	requirePluginSucceeds(t, s, "reply", "d", "EUR")

	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	if diff := cmp.Diff([]string{"main", "EUR"}, agent.receivedReplies()); diff != "" {
		t.Errorf("unexpected replies at the agent (-want +got):\n%s", diff)
	}
}

// The operator stores a long question with all its parts and artifacts.
func TestQuestions(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := startResultAgent(t, func() string {
		parts := textPart(20<<10) + `,{"text":" Book them?"},{"data":{"callId":"c-81"}}`
		return `"status":{"state":"TASK_STATE_INPUT_REQUIRED","message":{"messageId":"m","role":"ROLE_AGENT","parts":[` + parts + `]}},` +
			`"artifacts":[{"artifactId":"draft","name":"draft.csv","parts":[{"text":"1,2"}]}]`
	})
	s.StartManager()
	s.Create(s.RemoteAgent(agent.url).Endpoint(agent.url).Build(), s.Delegation("d").Build())
	s.AwaitPhase("d", v1alpha1.PhaseWorking)

	agent.finish()

	preview := s.AwaitPhase("d", v1alpha1.PhaseInputRequired).Status.Question
	if !strings.Contains(preview, "bytes left out") {
		t.Errorf("status.question = %q; want it to say that bytes are left out", preview)
	}
	if wantEnd := "Book them?\n" + `{"callId":"c-81"}`; !strings.HasSuffix(preview, wantEnd) {
		t.Errorf("status.question = %q; want it to end with %q", preview, wantEnd)
	}

	wantEnds := map[string]string{
		"question-1-message.txt":  "Book them?",
		"question-1-message.json": `{"callId":"c-81"}`,
		"question-1-draft.csv":    "1,2",
	}
	for artifact, wantEnd := range wantEnds {
		shown := requirePluginSucceeds(t, s, "artifacts", "d", "--show", artifact)
		if !strings.HasSuffix(shown, wantEnd) {
			t.Errorf("%s is %.500q; want it to end with %q", artifact, shown, wantEnd)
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
		s.Create(
			s.RemoteAgent(agents[name].URL).Named(name).Poll(200*time.Millisecond, 5*time.Second).Build(),
			s.Script(name, script).Agent(name).Build(),
		)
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
	if question == nil {
		t.Fatal("no question is open; want the first one again")
	}
	if question.Number != 2 || question.Preview != "Account?" {
		t.Fatalf("the open question is %q, number %d; want the first one again, as number 2", question.Preview, question.Number)
	}
	if !question.Repeated {
		t.Error("repeated is false; want true")
	}

	for name, agent := range agents {
		polls := agent.Ledger().Calls["GetTask"] - pollsBefore[name]
		if elapsed := time.Since(replied); polls > int(elapsed.Seconds()) {
			t.Errorf("the task of %s was polled %d times in %s; want at most one poll a second", name, polls, elapsed)
		}
	}

	s.Create(s.ReplyTo("correction", "repeats", question.Digest, "4711").Agent("repeats").Build())

	s.AwaitPhase("repeats", v1alpha1.PhaseCompleted)
	if replies := agents["repeats"].Ledger().Replies; len(replies) != 2 || replies[1].Text != "4711" {
		t.Errorf("the agent accepted the replies %+v; want the first one and the correction", replies)
	}
}

// Everybody has read the question "Pay 100?". No other amount may be approved, and this one only once.
func TestOneReplyPerQuestion(t *testing.T) {
	t.Parallel()

	t.Run("one of two simultaneous replies is rejected", func(t *testing.T) {
		t.Parallel()
		s, agent, approvalBy := startPaymentQuestion(t)

		s.Create(approvalBy("anna"), approvalBy("ben"))

		winner := s.Await("d", "to ask again", asksAgain).Status.Questions[0].Reply.Name
		loser := "anna"
		if winner == "anna" {
			loser = "ben"
		}
		requireReplyLostTo(t, s, loser, winner)
		agent.requireApproved(t, 100)
	})

	t.Run("a reply from a stale page is rejected", func(t *testing.T) {
		t.Parallel()
		s, agent, approvalBy := startPaymentQuestion(t)
		s.Create(approvalBy("anna"))
		s.Await("d", "to ask again", asksAgain)

		s.Create(approvalBy("ben"))

		requireReplyLostTo(t, s, "ben", "anna")
		agent.requireApproved(t, 100)
	})

	t.Run("a reply isn't sent if the question has changed without a new timestamp", func(t *testing.T) {
		t.Parallel()
		s, agent, approvalBy := startPaymentQuestion(t)
		agent.askFor(9000)

		s.Create(approvalBy("anna"))

		requireQuestionReplacedBy(t, s, "anna", "Pay 9000?")
		s.Await("d", "to show the new question", func(d *v1alpha1.Delegation) bool { return d.Status.Question == "Pay 9000?" })
		agent.requireApproved(t)
	})

	t.Run("a refused reply isn't sent again if the question has changed", func(t *testing.T) {
		t.Parallel()
		s, agent, approvalBy := startPaymentQuestion(t)
		agent.failNextReply(paymentReplyFault{status: http.StatusTooManyRequests, nextAmount: 9000})

		s.Create(approvalBy("anna"))

		requireQuestionReplacedBy(t, s, "anna", "Pay 9000?")
		agent.requireApproved(t)
	})

	t.Run("a reply whose response is lost counts once", func(t *testing.T) {
		t.Parallel()
		s, agent, approvalBy := startPaymentQuestion(t)
		agent.failNextReply(paymentReplyFault{status: http.StatusBadGateway, accepted: true})

		s.Create(approvalBy("anna"))

		s.AwaitPhase("anna", v1alpha1.PhaseCompleted)
		agent.requireApproved(t, 100)
	})

	t.Run("a lost reply becomes Unknown if the question has changed", func(t *testing.T) {
		t.Parallel()
		s, agent, approvalBy := startPaymentQuestion(t)
		agent.failNextReply(paymentReplyFault{status: http.StatusBadGateway, nextAmount: 9000})

		s.Create(approvalBy("anna"))

		s.AwaitPhase("anna", v1alpha1.PhaseUnknown)
		agent.requireApproved(t)
	})
}

// asksAgain reports whether the job's task has asked its second question.
func asksAgain(d *v1alpha1.Delegation) bool { return len(d.Status.Questions) == 2 }

func awaitQuestionText(t *testing.T, s *harness.Space, name string, number int32, text string) {
	t.Helper()
	s.Await(name, fmt.Sprintf("to ask %q as question %d", text, number), func(d *v1alpha1.Delegation) bool {
		return d.Status.Question == text && d.Status.LatestQuestion().Number == number
	})
}

// requireReplyLostTo waits until a reply is rejected, and checks that it names the reply that was sent instead.
func requireReplyLostTo(t *testing.T, s *harness.Space, reply, winner string) {
	t.Helper()
	d := s.AwaitPhase(reply, v1alpha1.PhaseRejected)
	requireNamed(t, v1alpha1.ConditionReady, harness.Ready(d).Message, []string{winner})
}

// requireQuestionReplacedBy waits until a reply reports that its question is closed, and checks that it quotes the new one.
func requireQuestionReplacedBy(t *testing.T, s *harness.Space, reply, question string) {
	t.Helper()
	d := s.AwaitReason(reply, v1alpha1.ReasonQuestionClosed)
	requireNamed(t, v1alpha1.ConditionReady, harness.Ready(d).Message, []string{question})
}

// inputRequiredStatus returns the status of a task that asks a question. Its message always has the same id.
func inputRequiredStatus(question string) map[string]any {
	return map[string]any{
		"state": v1alpha1.TaskStateInputRequired,
		"message": map[string]any{
			"messageId": "q",
			"role":      "ROLE_AGENT",
			"parts":     []any{map[string]any{"text": question}},
		},
	}
}

// questionnaireAgent has one task, which asks its questions in turn and then completes. It sends no timestamps.
type questionnaireAgent struct {
	questions []string

	mu      sync.Mutex
	replies []string
}

func (a *questionnaireAgent) respond(call harness.RPCCall) harness.RPCResponse {
	a.mu.Lock()
	defer a.mu.Unlock()
	if call.Method != harness.SendMessage && call.Method != "GetTask" {
		return harness.RPCResponse{Error: map[string]any{"code": -32601, "message": "no such method"}}
	}

	if message := call.Params.Message; message.TaskID != "" {
		a.replies = append(a.replies, message.Parts[0].Text)
	}

	status := map[string]any{"state": v1alpha1.TaskStateCompleted}
	if answered := len(a.replies); answered < len(a.questions) {
		status = inputRequiredStatus(a.questions[answered])
	}
	return taskResponseTo(call, map[string]any{"id": "t-1", "contextId": "c-1", "status": status})
}

func (a *questionnaireAgent) receivedReplies() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.replies)
}

// startPaymentQuestion runs the job "d" until it asks "Pay 100?". No poll is due after that. approvalBy builds a reply
// to this question.
func startPaymentQuestion(t *testing.T) (s *harness.Space, agent *paymentAgent, approvalBy func(name string) *v1alpha1.Delegation) {
	t.Helper()
	s = cluster.Space(t)
	agent = &paymentAgent{amount: 100}
	url := harness.StartRPCAgent(t, agent.respond)
	s.StartManager()

	s.Create(
		s.RemoteAgent(url).Endpoint(url).Deduplicates().Poll(pollIntervalBeyondTest, pollIntervalBeyondTest).Build(),
		s.Delegation("d").Build(),
	)
	question := s.AwaitPhase("d", v1alpha1.PhaseInputRequired).Status.Questions[0]

	return s, agent, func(name string) *v1alpha1.Delegation {
		return s.ReplyTo(name, "d", question.Digest, "approve").Build()
	}
}

// paymentAgent has one task, which asks for twice the amount after each reply. Its timestamp never changes.
type paymentAgent struct {
	mu      sync.Mutex
	amount  int
	history []any
	// approved are the amounts that got a reply.
	approved  []int
	nextFault *paymentReplyFault
}

// paymentReplyFault is what goes wrong with one reply.
type paymentReplyFault struct {
	// status is the HTTP status that takes the place of the response.
	status int
	// accepted is true if the agent accepts the reply despite the error. Otherwise it asks for nextAmount.
	accepted   bool
	nextAmount int
}

func (a *paymentAgent) respond(call harness.RPCCall) harness.RPCResponse {
	a.mu.Lock()
	defer a.mu.Unlock()

	isReply := call.Params.Message.TaskID != ""
	if isReply && a.nextFault != nil {
		return a.fail(call)
	}
	if isReply {
		a.accept(call)
	}

	status := inputRequiredStatus(fmt.Sprintf("Pay %d?", a.amount))
	status["timestamp"] = "2026-01-01T00:00:00Z"
	return taskResponseTo(call, map[string]any{"id": "t-1", "contextId": "c-1", "history": slices.Clone(a.history), "status": status})
}

func (a *paymentAgent) accept(reply harness.RPCCall) {
	a.history = append(a.history, map[string]any{"messageId": reply.Params.Message.MessageID, "role": "ROLE_USER"})
	a.approved = append(a.approved, a.amount)
	a.amount *= 2
}

func (a *paymentAgent) fail(reply harness.RPCCall) harness.RPCResponse {
	fault := a.nextFault
	a.nextFault = nil

	if fault.accepted {
		a.accept(reply)
	} else {
		a.amount = fault.nextAmount
	}
	return harness.RPCResponse{Status: fault.status}
}

func (a *paymentAgent) askFor(amount int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.amount = amount
}

func (a *paymentAgent) failNextReply(fault paymentReplyFault) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.nextFault = &fault
}

func (a *paymentAgent) requireApproved(t *testing.T, want ...int) {
	t.Helper()
	a.mu.Lock()
	defer a.mu.Unlock()
	if !slices.Equal(a.approved, want) {
		t.Errorf("the agent got approvals of %v; want %v", a.approved, want)
	}
}
