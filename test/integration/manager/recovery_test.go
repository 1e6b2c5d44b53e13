// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// contract is an agent's behavior, and the expected outcome of a message whose first response is lost.
type contract struct {
	name  string
	flags []string
	phase v1alpha1.Phase
	by    v1alpha1.Recovery
	// received is how often the agent gets the message: once, unless it deduplicates.
	received int
	// consistencyDelay is short if the test waits for it to pass.
	consistencyDelay time.Duration
}

var contracts = []contract{
	{name: "deduplication", consistencyDelay: time.Minute,
		phase: v1alpha1.PhaseCompleted, by: v1alpha1.RecoveredByReplay, received: 2},
	{name: "history only", flags: []string{"--dedup=false"}, consistencyDelay: time.Minute,
		phase: v1alpha1.PhaseCompleted, by: v1alpha1.RecoveredByLookup, received: 1},
	{name: "neither deduplication nor history", flags: []string{"--dedup=false", "--history=false"}, consistencyDelay: shortConsistencyDelay,
		phase: v1alpha1.PhaseUnknown, received: 1},
}

// remoteAgent builds the RemoteAgent. The card declares deduplication.
func (c contract) remoteAgent(s *harness.Space, url string) *v1alpha1.RemoteAgent {
	return s.RemoteAgent(url).AttemptTimeout(shortAttempt).Lookup(v1alpha1.LookupBestEffort, c.consistencyDelay).Build()
}

// requireRecovered waits for the expected outcome and compares it with the agent's ledger.
func (c contract) requireRecovered(t *testing.T, s *harness.Space, agent *harness.Agent, name, messageID string) {
	t.Helper()
	d := s.AwaitPhase(name, c.phase)
	if d.Status.RecoveredBy != c.by {
		t.Errorf("recoveredBy = %q; want %q", d.Status.RecoveredBy, c.by)
	}
	agent.Require(messageID, c.received, 1)
	if c.phase == v1alpha1.PhaseCompleted {
		if made := agent.Record(messageID).TaskIDs[0]; d.Status.TaskID != made {
			t.Errorf("taskId = %q; the agent made %q", d.Status.TaskID, made)
		}
	}
}

// The manager dies while the message is in transit. The message arrives after the next manager has begun recovery.
func TestCrashBeforeTheMessageArrives(t *testing.T) {
	t.Parallel()
	for _, c := range contracts {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			agent := harness.StartAgent(t, c.flags...)
			relay := harness.StartRelay(t, agent.URL, nil)
			held := relay.Hold()
			manager := s.StartManager()
			s.Create(c.remoteAgent(s, relay.URL), s.Reconciliation("d").MessageID("m-1").ContextID("september").Build())
			harness.AwaitClosed(t, held.Arrived, "the message to be on the wire")
			manager.Kill()
			agent.Require("m-1", 0, 0)
			s.StartManager()
			s.Await("d", "to get a status from the next manager", func(d *v1alpha1.Delegation) bool { return d.Status.Phase != "" })
			held.Forward(t)
			c.requireRecovered(t, s, agent, "d", "m-1")
		})
	}
}

// The manager dies after the journal write and before the send. The next manager can't know that nothing was sent.
func TestCrashBetweenJournalAndSend(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name   string
		flags  []string
		lookup v1alpha1.LookupMode
		phase  v1alpha1.Phase
		by     v1alpha1.Recovery
		sent   int
	}{
		{name: "deduplication: sent again", lookup: v1alpha1.LookupBestEffort,
			phase: v1alpha1.PhaseCompleted, by: v1alpha1.RecoveredByReplay, sent: 1},
		{name: "authoritative lookup: not found, so sent", flags: []string{"--dedup=false"}, lookup: v1alpha1.LookupAuthoritative,
			phase: v1alpha1.PhaseCompleted, sent: 1},
		{name: "best-effort lookup: unknown", flags: []string{"--dedup=false"}, lookup: v1alpha1.LookupBestEffort,
			phase: v1alpha1.PhaseUnknown},
		{name: "no lookup: unknown", flags: []string{"--dedup=false"}, lookup: v1alpha1.LookupNone,
			phase: v1alpha1.PhaseUnknown},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			agent := harness.StartAgent(t, c.flags...)
			proxy := s.StartAPIProxy()
			journalled := proxy.KeepBack(harness.AmendDelegation)
			manager := s.StartManagerBehind(proxy)
			s.Create(s.RemoteAgent(agent.URL).AttemptTimeout(shortAttempt).Lookup(c.lookup, shortConsistencyDelay).Build())
			s.Create(s.Reconciliation("d").MessageID("m-1").Build())
			harness.AwaitClosed(t, journalled, "the attempt to be journalled")
			manager.Kill()
			agent.Require("m-1", 0, 0)
			s.AwaitJournal("d")
			s.StartManager()
			if d := s.AwaitPhase("d", c.phase); d.Status.RecoveredBy != c.by {
				t.Errorf("recoveredBy = %q; want %q", d.Status.RecoveredBy, c.by)
			}
			if c.phase == v1alpha1.PhaseUnknown {
				s.Remains("d", 2*time.Second, "to stay Unknown", func(d *v1alpha1.Delegation) bool { return d.Status.Phase == c.phase })
			}
			agent.Require("m-1", c.sent, c.sent)
		})
	}
}

// After SIGTERM the manager waits for the response and records it.
func TestShutdownWhileAMessageIsOut(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--dedup=false")
	relay := harness.StartRelay(t, agent.URL, nil)
	held := relay.Hold()
	manager := s.StartManager()
	s.Create(s.RemoteAgent(relay.URL).AttemptTimeout(harness.Patience).Build(), s.Reconciliation("d").MessageID("m-1").Build())
	harness.AwaitClosed(t, held.Arrived, "the message to be on the wire")
	manager.Signal(syscall.SIGTERM)
	manager.AwaitOutput("Shutdown signal received")
	held.Forward(t)
	if manager.AwaitEnd(harness.Patience); manager.ExitCode() != 0 {
		t.Errorf("exit code %d after SIGTERM", manager.ExitCode())
	}
	d := s.Get("d")
	if d.Status.TaskID == "" || d.Status.RecoveredBy != "" || d.Status.Attempts != 1 {
		t.Errorf("after the shutdown: %s; want it bound by its first attempt", harness.Describe(d))
	}
	agent.Require("m-1", 1, 1)
}

func pointAgentAt(s *harness.Space, agent *harness.ScriptedAgent) {
	s.Kubectl("patch", "remoteagent", harness.AgentName, "--type=merge", "-p", fmt.Sprintf(`{"spec":{"cardURL":%q}}`, agent.URL))
}

// Both instances deduplicate and list their tasks, but neither knows the other's messages.
func TestAnotherEndpointGetsNoReplayAndFailsNoTask(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	blue := harness.StartScriptedAgent(t, harness.Switches{Deduplicate: true})
	green := harness.StartScriptedAgent(t, harness.Switches{Deduplicate: true})
	s.Create(provingAgent(s, blue).Deduplicates().Build(), s.Script("accepted", "hold").Build())
	s.StartManager()
	s.AwaitPhase("accepted", v1alpha1.PhaseWorking)
	blue.Set(harness.Switches{Deduplicate: true, DropResponses: true})
	s.Create(s.Script("open", "hold").MessageID("m").Build())
	s.AwaitReason("open", v1alpha1.ReasonRecovering)

	pointAgentAt(s, green)
	s.AwaitReason("open", v1alpha1.ReasonOutcomeUnknown, "another endpoint")
	s.AwaitReason("accepted", v1alpha1.ReasonWrongEndpoint)
	blue.RequireTasks("open", "m")
	green.RequireTasks("open")

	pointAgentAt(s, blue)
	blue.Release("accepted")
	s.AwaitPhase("accepted", v1alpha1.PhaseCompleted)
}

func TestAgentThatRefusesToListTasksHoldsNothingBack(t *testing.T) {
	t.Parallel()
	shared := cluster.Space(t)
	shared.StartManager()
	for name, switches := range map[string]harness.Switches{
		"anonymous": {ListError: harness.UnauthenticatedError},
		"forbidden": {ListStatus: http.StatusForbidden},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, agent := shared.In(t), harness.StartScriptedAgent(t, switches)
			awaitDescription := func(text string) {
				t.Helper()
				harness.Eventually(t, harness.Patience, "agent describe to say: "+text, func(context.Context) (bool, string) {
					out := s.Plugin("", "agent", "describe", name).Output
					return strings.Contains(out, text), out
				})
			}
			s.Create(s.RemoteAgent(agent.URL).Named(name).AttemptTimeout(5*time.Second).Build(),
				s.Script(name+"-id", "now").Agent(name).MessageID(name).Build(),
				s.Script(name+"-context", "now").Agent(name).ContextID(name).Build(),
				s.Refinement(name+"-refines", name+"-id", "again now").Agent(name).Build())
			for _, job := range []string{"-id", "-context", "-refines"} {
				s.AwaitPhase(name+job, v1alpha1.PhaseCompleted)
			}
			awaitDescription("the job becomes Unknown")

			switches.DropResponses = true
			agent.Set(switches)
			s.Create(s.Script(name+"-lost", "now").Agent(name).MessageID(name + "-lost").Build())
			s.AwaitReason(name+"-lost", v1alpha1.ReasonOutcomeUnknown, "refuses to list its tasks", "spec.authentication")
			agent.RequireTasks(name+"-lost", name+"-lost")

			agent.Set(harness.Switches{})
			s.Create(s.Script(name+"-later", "now").Agent(name).MessageID(name + "-later").Build())
			awaitDescription("tries to look the task up")
		})
	}
}

// Credentials that are wrong for every call say nothing about lookups, however the agent words its refusal.
func TestMessageIsLookedUpWhenTheCredentialsAreAcceptedAgain(t *testing.T) {
	t.Parallel()
	shared := cluster.Space(t)
	shared.StartManager()
	for name, switches := range map[string]harness.Switches{
		"unauthorized":    {ListStatus: http.StatusUnauthorized, SendStatus: http.StatusUnauthorized},
		"forbidden":       {ListStatus: http.StatusForbidden, SendStatus: http.StatusForbidden},
		"unauthenticated": {ListError: harness.UnauthenticatedError, SendStatus: http.StatusUnauthorized},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, agent := shared.In(t), harness.StartScriptedAgent(t, harness.Switches{})
			job := s.Script(name, "now").Agent(name).MessageID(name)
			s.Create(s.Secret(name, map[string]string{"token": "old-token"}),
				s.RemoteAgent(agent.URL).Named(name).Bearer(name, "token").Build(), job.Build())
			earlier := s.AwaitPhase(name, v1alpha1.PhaseCompleted)
			s.DeleteWithoutTrace(earlier)

			agent.Set(switches)
			s.Create(job.Build())
			s.AwaitReason(name, v1alpha1.ReasonAuthenticationFailed)
			agent.Set(harness.Switches{SendStatus: switches.SendStatus}) // no send may slip in between a refused lookup and this
			s.Kubectl("patch", "secret", name, "--type=merge", "-p", `{"stringData":{"token":"new-token"}}`)
			if d := s.AwaitPhase(name, v1alpha1.PhaseCompleted); d.Status.TaskID != earlier.Status.TaskID {
				t.Errorf("%s; want task %s", harness.Describe(d), earlier.Status.TaskID)
			}
		})
	}
}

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

// behindProxy starts a manager that sends through a deduplicating proxy. Neither of them looks tasks up.
func behindProxy(t *testing.T, agent *harness.Agent) *harness.Space {
	t.Helper()
	s := cluster.Space(t)
	proxy := harness.StartDedupProxy(t, agent.URL, "--store=memory", "--lookup=none")
	s.StartManager()
	s.Create(s.RemoteAgent(proxy.URL).AttemptTimeout(shortAttempt).Lookup(v1alpha1.LookupNone, time.Minute).Build())
	s.AwaitAgentReady(harness.AgentName)
	return s
}

// The proxy refuses a known messageId with a different body.
func TestProxyRejectsAReusedMessageID(t *testing.T) {
	t.Parallel()
	agent := harness.StartAgent(t, "--dedup=false")
	s := behindProxy(t, agent)
	first := s.Reconciliation("d").MessageID("m-1").Build()
	s.Create(first)
	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	s.DeleteWithoutTrace(first)
	other := s.Reconciliation("other").MessageID("m-1").Build()
	other.Spec.Message.Parts = append(other.Spec.Message.Parts, v1alpha1.Part{Text: ptr.To("Leave out bank fees")})
	s.Create(other)
	if d := s.AwaitPhase("other", v1alpha1.PhaseRejected); !harness.HasReason(d, v1alpha1.ReasonMessageIDInUse, "different content") {
		t.Errorf("unexpected status: %s", harness.Describe(d))
	}
	agent.Require("m-1", 1, 1)
}

// The operator doesn't resend a message whose outcome the proxy reports as unknown.
func TestUnknownOutcomeAtTheProxyIsNotResent(t *testing.T) {
	t.Parallel()
	agent := harness.StartAgent(t, "--dedup=false", "--lose-responses=1")
	s := behindProxy(t, agent)
	s.Create(s.Reconciliation("d").MessageID("m-1").Build())
	if d := s.AwaitPhase("d", v1alpha1.PhaseUnknown); d.Status.Attempts != 1 {
		t.Errorf("%s; want one attempt", harness.Describe(d))
	}
	agent.Require("m-1", 1, 1)
}

// The agent promises to deduplicate and doesn't. The operator cancels the duplicate and reports the broken contract.
func TestDuplicateTaskIsCanceledAndReported(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--lose-responses=1", "--duplicate-tasks", "--delay=10m")
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Reconciliation("d").MessageID("m-1").Build())
	d := s.Await("d", "to have a canceled duplicate", func(d *v1alpha1.Delegation) bool {
		return len(d.Status.Delivery.Duplicates) == 1 && d.Status.Delivery.Duplicates[0].Cancellation == v1alpha1.CancellationAccepted
	})
	if state := agent.TaskState(d.Status.Delivery.Duplicates[0].TaskID); state != string(v1alpha1.TaskStateCanceled) {
		t.Errorf("the duplicate is in state %s", state)
	}
	if state := agent.TaskState(d.Status.TaskID); v1alpha1.TaskState(state).Terminal() {
		t.Errorf("the task that was bound is in state %s", state)
	}
	s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionContractHonored, v1alpha1.ReasonDuplicateTasks)
	harness.Eventually(t, harness.Patience, "an Event about the duplicate", func(context.Context) (bool, string) {
		events := s.Kubectl("get", "events.events.k8s.io", "--output=jsonpath={.items[*].reason}")
		return strings.Contains(events, "DuplicateTask"), events
	})
}

// The agent promises to deduplicate and doesn't. Its first task has done the work before the operator learns of it.
func TestDuplicateTaskThatHasCompletedIsReportedAsCompleted(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--lose-responses=1", "--duplicate-tasks", "--delay=0s")
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Reconciliation("d").Build())
	duplicate := s.Await("d", "to have a duplicate that it has asked to cancel", func(d *v1alpha1.Delegation) bool {
		return len(d.Status.Delivery.Duplicates) == 1 && d.Status.Delivery.Duplicates[0].Cancellation != ""
	}).Status.Delivery.Duplicates[0]
	if duplicate.Cancellation != v1alpha1.CancellationRefused || duplicate.State != v1alpha1.TaskStateCompleted {
		t.Errorf("the duplicate is reported as %+v, and the agent has it in state %s", duplicate, agent.TaskState(duplicate.TaskID))
	}
}
