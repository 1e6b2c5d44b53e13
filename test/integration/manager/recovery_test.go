// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// The manager dies while the message is in transit. The message arrives after the next manager has begun recovery.
func TestCrashBeforeTheMessageArrives(t *testing.T) {
	t.Parallel()
	tests := map[string]struct {
		agentFlags []string
		// consistencyDelay is short if the test waits for it to pass.
		consistencyDelay time.Duration
		wantPhase        v1alpha1.Phase
		wantRecoveredBy  v1alpha1.Recovery
		wantReceived     int
	}{
		"an agent that deduplicates gets a replay": {
			consistencyDelay: time.Minute,
			wantPhase:        v1alpha1.PhaseCompleted,
			wantRecoveredBy:  v1alpha1.RecoveredByReplay,
			wantReceived:     2,
		},
		"the task is looked up at an agent that only keeps history": {
			agentFlags:       []string{"--dedup=false"},
			consistencyDelay: time.Minute,
			wantPhase:        v1alpha1.PhaseCompleted,
			wantRecoveredBy:  v1alpha1.RecoveredByLookup,
			wantReceived:     1,
		},
		"the outcome is unknown without deduplication and history": {
			agentFlags:       []string{"--dedup=false", "--history=false"},
			consistencyDelay: shortConsistencyDelay,
			wantPhase:        v1alpha1.PhaseUnknown,
			wantReceived:     1,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			agent := harness.StartAgent(t, tc.agentFlags...)
			relay := harness.StartRelay(t, agent.URL, nil)
			held := relay.Hold()
			attemptTimeout := harness.Patience
			if tc.wantPhase == v1alpha1.PhaseUnknown { // which follows the end of the attempt, even one that timed out
				attemptTimeout = shortAttempt
			}

			manager := s.StartManager()
			s.Create(
				s.RemoteAgent(relay.URL).AttemptTimeout(attemptTimeout).Lookup(v1alpha1.LookupBestEffort, tc.consistencyDelay).Build(),
				s.Reconciliation("d").MessageID("m-1").ContextID("september").Build(),
			)
			harness.AwaitClosed(t, held.Arrived, "the message to be on the wire")

			manager.Kill()
			agent.Require("m-1", 0, 0)
			s.StartManager()
			s.Await("d", "to get a status from the next manager", func(d *v1alpha1.Delegation) bool { return d.Status.Phase != "" })
			held.Forward(t)

			d := s.AwaitPhase("d", tc.wantPhase)
			requireRecoveredBy(t, d, tc.wantRecoveredBy)
			agent.Require("m-1", tc.wantReceived, 1)
			if tc.wantPhase == v1alpha1.PhaseCompleted {
				requireBoundToTask(t, d, agent.Record("m-1").TaskIDs[0])
			}
		})
	}
}

// The manager dies after the journal write and before the send. The next manager can't know that nothing was sent.
func TestCrashBetweenJournalAndSend(t *testing.T) {
	t.Parallel()
	tests := map[string]struct {
		agentFlags      []string
		lookup          v1alpha1.LookupMode
		wantPhase       v1alpha1.Phase
		wantRecoveredBy v1alpha1.Recovery
		wantSent        int
	}{
		"an agent that deduplicates gets a replay": {
			lookup:          v1alpha1.LookupBestEffort,
			wantPhase:       v1alpha1.PhaseCompleted,
			wantRecoveredBy: v1alpha1.RecoveredByReplay,
			wantSent:        1,
		},
		"the message is sent if an authoritative lookup doesn't find it": {
			agentFlags: []string{"--dedup=false"},
			lookup:     v1alpha1.LookupAuthoritative,
			wantPhase:  v1alpha1.PhaseCompleted,
			wantSent:   1,
		},
		"the outcome is unknown if a best-effort lookup doesn't find it": {
			agentFlags: []string{"--dedup=false"},
			lookup:     v1alpha1.LookupBestEffort,
			wantPhase:  v1alpha1.PhaseUnknown,
		},
		"the outcome is unknown without a lookup": {
			agentFlags: []string{"--dedup=false"},
			lookup:     v1alpha1.LookupNone,
			wantPhase:  v1alpha1.PhaseUnknown,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			agent := harness.StartAgent(t, tc.agentFlags...)
			proxy := s.StartAPIProxy()
			journaled := proxy.KeepBack(harness.AmendDelegation)
			manager := s.StartManagerBehind(proxy)
			s.Create(
				s.RemoteAgent(agent.URL).AttemptTimeout(shortAttempt).Lookup(tc.lookup, shortConsistencyDelay).Build(),
				s.Reconciliation("d").MessageID("m-1").Build(),
			)
			harness.AwaitClosed(t, journaled, "the attempt to be journaled")

			manager.Kill()
			agent.Require("m-1", 0, 0)
			s.AwaitJournal("d")
			patchAttemptTimeout(s, harness.Patience) // only the attempt in the journal has to run out
			s.StartManager()

			requireRecoveredBy(t, s.AwaitPhase("d", tc.wantPhase), tc.wantRecoveredBy)
			if tc.wantPhase == v1alpha1.PhaseUnknown {
				s.Remains("d", quietPeriod, "to stay Unknown", func(d *v1alpha1.Delegation) bool { return d.Status.Phase == tc.wantPhase })
			}
			agent.Require("m-1", tc.wantSent, tc.wantSent)
		})
	}
}

func TestShutdownWaitsForTheResponseAndRecordsIt(t *testing.T) {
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
	manager.AwaitEnd(harness.Patience)

	if code := manager.ExitCode(); code != 0 {
		t.Errorf("exit code after SIGTERM = %d; want 0", code)
	}

	d := s.Get("d")
	if d.Status.TaskID == "" {
		t.Errorf("after the shutdown: %s; want a task", harness.Describe(d))
	}
	requireRecoveredBy(t, d, "")
	requireAttemptCount(t, d, 1)
	agent.Require("m-1", 1, 1)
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

	refusals := map[string]harness.Switches{
		"anonymous": {ListError: harness.UnauthenticatedError},
		"forbidden": {ListStatus: http.StatusForbidden},
	}
	for name, switches := range refusals {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := shared.In(t)
			agent := harness.StartScriptedAgent(t, switches)

			// Jobs that would be looked up first are sent without a lookup.
			s.Create(
				s.RemoteAgent(agent.URL).Named(name).AttemptTimeout(harness.Patience).Build(),
				s.Script(name+"-id", "now").Agent(name).MessageID(name).Build(),
				s.Script(name+"-context", "now").Agent(name).ContextID(name).Build(),
				s.Refinement(name+"-refines", name+"-id", "again now").Agent(name).Build(),
			)
			for _, job := range []string{"-id", "-context", "-refines"} {
				s.AwaitPhase(name+job, v1alpha1.PhaseCompleted)
			}
			awaitAgentDescription(t, s, name, "the job becomes Unknown")

			// A job whose response is lost becomes Unknown at the end of its attempt.
			changeAttemptTimeout(t, s, name, shortAttempt)
			switches.DropResponses = true
			agent.Set(switches)
			s.Create(s.Script(name+"-lost", "now").Agent(name).MessageID(name + "-lost").Build())
			s.AwaitReason(name+"-lost", v1alpha1.ReasonOutcomeUnknown, "refuses to list its tasks", "spec.authentication")
			agent.RequireTasks(name+"-lost", name+"-lost")

			// The operator notices when the agent lists its tasks again.
			agent.Set(harness.Switches{})
			s.Create(s.Script(name+"-later", "now").Agent(name).MessageID(name + "-later").Build())
			awaitAgentDescription(t, s, name, "tries to look the task up")
		})
	}
}

// Credentials that are wrong for every call say nothing about lookups, however the agent words its refusal.
func TestMessageIsLookedUpWhenTheCredentialsAreAcceptedAgain(t *testing.T) {
	t.Parallel()
	shared := cluster.Space(t)
	shared.StartManager()

	refusals := map[string]harness.Switches{
		"unauthorized":    {ListStatus: http.StatusUnauthorized, SendStatus: http.StatusUnauthorized},
		"forbidden":       {ListStatus: http.StatusForbidden, SendStatus: http.StatusForbidden},
		"unauthenticated": {ListError: harness.UnauthenticatedError, SendStatus: http.StatusUnauthorized},
	}
	for name, switches := range refusals {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := shared.In(t)
			agent := harness.StartScriptedAgent(t, harness.Switches{})
			job := s.Script(name, "now").Agent(name).MessageID(name)
			s.Create(
				s.Secret(name, map[string]string{"token": "old-token"}),
				s.RemoteAgent(agent.URL).Named(name).Bearer(name, "token").Build(),
				job.Build(),
			)
			earlier := s.AwaitPhase(name, v1alpha1.PhaseCompleted)
			s.DeleteWithoutTrace(earlier)

			agent.Set(switches)
			s.Create(job.Build())
			s.AwaitReason(name, v1alpha1.ReasonAuthenticationFailed)

			agent.Set(harness.Switches{SendStatus: switches.SendStatus}) // no send may slip in between a refused lookup and this
			s.Kubectl("patch", "secret", name, "--type=merge", "-p", `{"stringData":{"token":"new-token"}}`)

			requireBoundToTask(t, s.AwaitPhase(name, v1alpha1.PhaseCompleted), earlier.Status.TaskID)
		})
	}
}

// After the agent's restart, a task id belongs to another caller's task. The operator neither shows nor cancels it.
func TestRecycledTaskID(t *testing.T) {
	t.Parallel()
	const patience = 2 * time.Minute
	s := cluster.Space(t)
	agent := &countingAgent{}
	url := harness.StartRPCAgent(t, agent.respond)
	s.StartManager()
	s.Create(s.RemoteAgent(url).Endpoint(url).Build())
	for _, name := range []string{"followed", "canceled", "deleted"} {
		s.Create(s.Delegation(name).Build())
		s.AwaitPhase(name, v1alpha1.PhaseWorking)
	}

	agent.restart()
	s.Kubectl("patch", "delegation", "canceled", "--type=merge", "--patch", `{"spec":{"cancel":true}}`)
	deleted := s.Get("deleted")
	s.Delete(deleted)

	for _, name := range []string{"followed", "canceled"} {
		d := s.AwaitWithin(patience, name, "to end", func(d *v1alpha1.Delegation) bool {
			if strings.Contains(harness.Describe(d), "salaries") || len(d.Status.Artifacts) > 0 {
				t.Fatalf("%s has %s; want nothing of the other caller's task", name, harness.Describe(d))
			}
			return d.Status.Phase.Finished()
		})

		if d.Status.Phase != v1alpha1.PhaseFailed {
			t.Errorf("%s has the phase %s; want Failed", name, d.Status.Phase)
		}
		requireReadyReason(t, d, v1alpha1.ReasonTaskNotFound, "another task")
	}

	s.AwaitGoneWithin(patience, deleted)
	if canceled := agent.canceledTasks(); len(canceled) > 0 {
		t.Errorf("the tasks %q of the other caller were canceled; want none", canceled)
	}
}

func TestProxyRejectsAReusedMessageIDWithAnotherBody(t *testing.T) {
	t.Parallel()
	agent := harness.StartAgent(t, "--dedup=false")
	s, _ := startBehindDedupProxy(t, agent, harness.Patience)
	first := s.Reconciliation("d").MessageID("m-1").Build()
	s.Create(first)
	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	s.DeleteWithoutTrace(first)

	s.Create(s.Reconciliation("other").MessageID("m-1").Text("Leave out bank fees").Build())

	requireReadyReason(t, s.AwaitPhase("other", v1alpha1.PhaseRejected), v1alpha1.ReasonMessageIDInUse, "different content")
	agent.Require("m-1", 1, 1)
}

func TestUnknownOutcomeAtTheProxyIsNotResent(t *testing.T) {
	t.Parallel()
	repeatUntilAttemptFits(t, func(attemptTimeout time.Duration) bool {
		agent := harness.StartAgent(t, "--dedup=false", "--lose-responses=1")
		s, manager := startBehindDedupProxy(t, agent, attemptTimeout)

		if !createAndFailInTime(s, s.Reconciliation("d").MessageID("m-1").Build(), attemptTimeout) {
			manager.Kill()
			return false
		}

		d := s.AwaitWithin(attemptTimeout+harness.Patience, "d", "to finish or become Unknown", isFinishedOrUnknown)
		if d.Status.Phase != v1alpha1.PhaseUnknown {
			t.Errorf("phase = %s; want Unknown", d.Status.Phase)
		}
		requireAttemptCount(t, d, 1)
		agent.Require("m-1", 1, 1)
		return true
	})
}

// The agent promises to deduplicate and doesn't. The operator cancels the duplicate and reports the broken contract.
func TestDuplicateTaskIsCanceledAndReported(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--lose-responses=1", "--duplicate-tasks", "--delay=10m")
	s.StartManager()

	s.Create(s.RemoteAgent(agent.URL).Build(), s.Reconciliation("d").MessageID("m-1").Build())

	d := s.Await("d", "to have a canceled duplicate", func(d *v1alpha1.Delegation) bool {
		duplicates := d.Status.Delivery.Duplicates
		return len(duplicates) == 1 && duplicates[0].Cancellation == v1alpha1.CancellationAccepted
	})
	requireCanceledAtAgent(t, agent, d.Status.Delivery.Duplicates[0].TaskID)
	if state := agent.TaskState(d.Status.TaskID); v1alpha1.TaskState(state).Terminal() {
		t.Errorf("the task that was bound is in state %s; want it to continue", state)
	}

	s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionContractHonored, v1alpha1.ReasonDuplicateTasks)
	awaitEventsToContain(t, s, "{.items[*].reason}", "DuplicateTask")
}

// The agent promises to deduplicate and doesn't. Its first task has done the work before the operator learns of it.
func TestDuplicateTaskThatHasCompletedIsReportedAsCompleted(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--lose-responses=1", "--duplicate-tasks", "--delay=0s")
	s.StartManager()

	s.Create(s.RemoteAgent(agent.URL).Build(), s.Reconciliation("d").Build())

	d := s.Await("d", "to have a duplicate that it has asked to cancel", func(d *v1alpha1.Delegation) bool {
		duplicates := d.Status.Delivery.Duplicates
		return len(duplicates) == 1 && duplicates[0].Cancellation != ""
	})
	duplicate := d.Status.Delivery.Duplicates[0]
	if duplicate.Cancellation != v1alpha1.CancellationRefused {
		t.Errorf("the duplicate's cancellation is %s; want Refused", duplicate.Cancellation)
	}
	if duplicate.State != v1alpha1.TaskStateCompleted {
		t.Errorf("the duplicate's state is %s, and %s at the agent; want it completed", duplicate.State, agent.TaskState(duplicate.TaskID))
	}
}

func requireRecoveredBy(t *testing.T, d *v1alpha1.Delegation, want v1alpha1.Recovery) {
	t.Helper()
	if got := d.Status.RecoveredBy; got != want {
		t.Errorf("%s was recovered by %q; want %q", d.Name, got, want)
	}
}

func requireBoundToTask(t *testing.T, d *v1alpha1.Delegation, want string) {
	t.Helper()
	if got := d.Status.TaskID; got != want {
		t.Errorf("%s has the task %q; want %q", d.Name, got, want)
	}
}

func requireAttemptCount(t *testing.T, d *v1alpha1.Delegation, want int32) {
	t.Helper()
	if got := d.Status.Attempts; got != want {
		t.Errorf("%s has %d attempts; want %d: %s", d.Name, got, want, harness.Describe(d))
	}
}

// repeatUntilAttemptFits runs a scenario that needs a response within its attempt, and then waits for the attempt to end.
// The timeout starts short. It is doubled whenever the scenario reports that the machine was too slow for it.
func repeatUntilAttemptFits(t *testing.T, scenario func(attemptTimeout time.Duration) (inTime bool)) {
	t.Helper()
	for timeout := shortAttempt; timeout < harness.Patience; timeout *= 2 {
		if scenario(timeout) {
			return
		}
		t.Logf("the attempt didn't fit into %s", timeout)
	}
	t.Fatal("the attempt ran out of time with every timeout")
}

// createAndFailInTime creates a Delegation and waits for its first error. It reports whether that came too soon to be
// the attempt's timeout.
func createAndFailInTime(s *harness.Space, d *v1alpha1.Delegation, attemptTimeout time.Duration) bool {
	created := time.Now()
	s.Create(d)
	s.Await(d.Name, "to have an error", func(d *v1alpha1.Delegation) bool {
		return d.Status.Delivery.LastError.Code != "" || isFinishedOrUnknown(d)
	})
	return time.Since(created) < attemptTimeout
}

// patchAttemptTimeout changes the timeout of later attempts at the default RemoteAgent, while no manager runs.
func patchAttemptTimeout(s *harness.Space, timeout time.Duration) {
	s.Kubectl("patch", "remoteagent", harness.AgentName, "--type=merge", "--patch", attemptTimeoutPatch(timeout))
}

// changeAttemptTimeout changes the timeout of later attempts, and waits until the manager has seen that.
func changeAttemptTimeout(t *testing.T, s *harness.Space, agentName string, timeout time.Duration) {
	t.Helper()
	s.Kubectl("patch", "remoteagent", agentName, "--type=merge", "--patch", attemptTimeoutPatch(timeout))

	harness.Eventually(t, harness.Patience, "the manager to see the new attemptTimeout", func(ctx context.Context) (bool, string) {
		remoteAgent := &v1alpha1.RemoteAgent{}
		if err := s.Client.Get(ctx, client.ObjectKey{Namespace: s.Namespace, Name: agentName}, remoteAgent); err != nil {
			return false, err.Error()
		}

		observed := remoteAgent.Status.ObservedGeneration
		return observed == remoteAgent.Generation, fmt.Sprintf("generation %d of %d", observed, remoteAgent.Generation)
	})
}

func attemptTimeoutPatch(timeout time.Duration) string {
	return fmt.Sprintf(`{"spec":{"delivery":{"attemptTimeout":%q}}}`, timeout)
}

func pointAgentAt(s *harness.Space, agent *harness.ScriptedAgent) {
	s.Kubectl("patch", "remoteagent", harness.AgentName, "--type=merge", "-p", fmt.Sprintf(`{"spec":{"cardURL":%q}}`, agent.URL))
}

func awaitAgentDescription(t *testing.T, s *harness.Space, agentName, text string) {
	t.Helper()
	harness.Eventually(t, harness.Patience, "agent describe to say: "+text, func(context.Context) (bool, string) {
		output := s.Plugin("", "agent", "describe", agentName).Output
		return strings.Contains(output, text), output
	})
}

// startBehindDedupProxy starts a manager that sends through a deduplicating proxy. Neither of them looks tasks up.
func startBehindDedupProxy(t *testing.T, agent *harness.Agent, attemptTimeout time.Duration) (*harness.Space, *harness.Process) {
	t.Helper()
	s := cluster.Space(t)
	proxy := harness.StartDedupProxy(t, agent.URL, "--store=memory", "--lookup=none")
	manager := s.StartManager()

	s.Create(s.RemoteAgent(proxy.URL).AttemptTimeout(attemptTimeout).Lookup(v1alpha1.LookupNone, time.Minute).Build())
	s.AwaitAgentReady(harness.AgentName)
	return s, manager
}

// countingAgent numbers its tasks, and begins again at 1 after a restart. The ids then belong to another caller.
type countingAgent struct {
	mu sync.Mutex
	// messages has the messageId of each task.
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
		return taskResponseTo(call, a.task(len(a.messages)))
	case "CancelTask":
		a.canceled = append(a.canceled, call.Params.ID)
		fallthrough
	case "GetTask":
		number, _ := strconv.Atoi(call.Params.ID) // the operator asks only for ids that this agent has made
		return taskResponseTo(call, a.task(number))
	default:
		return noSuchMethodResponse
	}
}

func (a *countingAgent) task(number int) map[string]any {
	id := strconv.Itoa(number)
	if !a.restarted {
		return map[string]any{
			"id":        id,
			"contextId": "agent-" + id,
			"history":   []any{map[string]any{"messageId": a.messages[number-1], "role": "ROLE_USER"}},
			"status":    map[string]any{"state": "TASK_STATE_WORKING"},
		}
	}

	salaries := []any{map[string]any{"text": "salaries"}}
	return map[string]any{
		"id":        id,
		"contextId": "payroll-" + id,
		"history":   []any{map[string]any{"messageId": "payroll", "role": "ROLE_USER"}},
		"status":    map[string]any{"state": "TASK_STATE_COMPLETED", "message": map[string]any{"messageId": "p", "parts": salaries}},
		"artifacts": []any{map[string]any{"artifactId": "a", "parts": salaries}},
	}
}

func (a *countingAgent) restart() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.restarted = true
}

func (a *countingAgent) canceledTasks() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.canceled)
}

var noSuchMethodResponse = harness.RPCResponse{Error: map[string]any{"code": -32601, "message": "no such method"}}
