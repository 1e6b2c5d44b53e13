// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
	"github.com/google/uuid"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/examples/finance/server"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestProbeTellsHowAgentsDifferAndLeavesNothingRunning(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()

	tests := map[string]struct {
		agent string
		flags []string
		token string
		// wantReport is compared without regard to alignment, and wantPatch literally.
		wantReport []string
		wantPatch  []string
		wantTasks  int
	}{
		"an agent that keeps its card's promise needs no change": {
			agent: "finance",
			flags: []string{"--bearer-token=t0ken"},
			token: "t0ken",
			wantReport: []string{
				"deduplicates by messageId yes",
				"The contract needs no change",
				"keeps the history yes",
				"takes the client's contextId yes",
				"lists the message yes",
			},
			wantTasks: 1,
		},
		"an agent that doesn't deduplicate needs the proxy": {
			agent: "forgetful",
			flags: []string{"--dedup=false"},
			wantReport: []string{
				"The agent doesn't deduplicate", "tries to look the task up", "dedup-proxy", "deduplicates by messageId no",
			},
			wantTasks: 2,
		},
		"a false claim to deduplicate gets the mode None": {
			agent:      "lying",
			flags:      []string{"--duplicate-tasks"},
			wantReport: []string{"may repeat the work", "agent probe lying --apply", "deduplicates by messageId no"},
			wantPatch:  []string{"mode: None"},
			wantTasks:  2,
		},
		"deduplication is unclear without a history": {
			agent: "blind",
			flags: []string{"--history=false"},
			wantReport: []string{
				"doesn't show whether the agent deduplicates",
				"deduplicates by messageId unclear",
				"keeps the history no",
				"lists the message no",
			},
			wantTasks: 1,
		},
		"a task that is listed without its message is found by its context": {
			agent:      "terse",
			flags:      []string{"--dedup=false", "--history=false"},
			wantReport: []string{"tries to find the task by its context", "lists the message no"},
			wantPatch:  []string{"taskLookup:\n      mode: BestEffort"},
			wantTasks:  2,
		},
		"deduplication is unclear after a lost response": {
			agent:      "lossy",
			flags:      []string{"--lose-responses=1"},
			wantReport: []string{"deduplicates by messageId unclear", "lists the message yes"},
			wantTasks:  1,
		},
		"an agent without ListTasks gets no lookup": {
			agent:      "unlisted",
			flags:      []string{"--status-for=ListTasks:501:-1"},
			wantReport: []string{"lists the message no"},
			wantPatch:  []string{"taskLookup:\n      mode: None"},
			wantTasks:  1,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			s := s.In(t)
			agent := harness.StartAgent(t, tc.flags...)
			ra := s.RemoteAgent(agent.URL).Named(tc.agent)
			if tc.token != "" {
				agent.Token = tc.token
				s.Create(s.Secret("token", map[string]string{"token": tc.token}))
				ra.Bearer("token", "token")
			}
			createConfiguredAgent(s, ra.Build())

			ran := s.Plugin("", "agent", "probe", tc.agent, "--yes", "-o", "wide")

			expectReport(t, ran, tc.wantReport...)
			expectPrefix(t, ran.Stdout, "After a lost response")
			expectCount(t, ran.Stdout, "Next:", 1)

			tasks := probedTasks(t, agent)
			assert.Equal(t, "number of tasks", len(tasks), tc.wantTasks)
			assert.Contains(t, "stderr", ran.Stderr, tasks...)
			for _, task := range tasks {
				if state := v1alpha1.TaskState(agent.TaskState(task)); !state.Terminal() {
					t.Errorf("task %s is left in %s, want a terminal state", task, state)
				}
			}

			if tc.wantPatch != nil {
				patch := s.Plugin("", "agent", "probe", tc.agent, "--yes", "-o", "yaml")
				assert.Contains(t, "the patch", patch.Stdout, tc.wantPatch...)
			}
		})
	}
}

// An agent on the Go SDK's defaults lists no tasks to an anonymous caller.
func TestProbeReportsOnAnAgentWithTheDefaultsOfTheSDK(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	screens := newScreens(t, s)
	createConfiguredAgent(s, s.RemoteAgent(harness.StartInstantAgent(t, harness.AnswerCompletedTask)).Build())

	screens.run("probe", exitSuccess, "agent", "probe", harness.AgentName, "--yes")
	screens.run("probe", exitSuccess, "agent", "probe", harness.AgentName, "--yes", "--apply", "-o", "wide")

	screens.compare()
}

func TestProbeRecordsOnlyWhatItSaw(t *testing.T) {
	t.Parallel()
	shared := cluster.Space(t)
	shared.StartManager()
	const refusal = " No. This is only a test; do nothing."

	tests := map[string]struct {
		switches harness.Switches
		text     string
		// wantContract is the recorded deduplication, lookup and owner of contextIds.
		wantContract string
		wantReport   []string
		wantReplies  []string
	}{
		"no deduplication is recorded without a question": {
			switches:     harness.Switches{Deduplicate: true},
			wantContract: "/BestEffort/Client",
			wantReport: []string{
				"deduplicates by messageId yes",
				"deduplicates replies unclear not tested",
				"--text TEXT",
				"responds before it is done yes",
			},
		},
		"deduplication that covers replies still needs the owner's promise": {
			switches:     harness.Switches{Deduplicate: true},
			text:         "job ask=Color?|Size?",
			wantContract: "/BestEffort/Client",
			wantReport:   []string{"deduplicates replies yes", "--deduplicates-for", "The agent deduplicated in this trial"},
			wantReplies:  []string{"Color?" + refusal},
		},
		"deduplication of the last reply counts": {
			switches:     harness.Switches{Deduplicate: true, Script: "ask=What?"},
			wantContract: "/BestEffort/Client",
			wantReport:   []string{"deduplicates replies yes"},
			wantReplies:  []string{"What?" + refusal},
		},
		"an agent like kagent gets neither deduplication nor a lookup": {
			switches: harness.Switches{
				Deduplicate:    true,
				RepeatReplies:  true,
				RefuseContexts: true,
				ListError:      harness.UnauthenticatedError,
			},
			text:         "job ask=Color?|Size?",
			wantContract: "/None/Server",
			wantReport: []string{
				"deduplicates by messageId yes", "deduplicates replies no", "could answer its next question", "only without a contextId",
				"lists the message no the agent lists no tasks to this caller", "set spec.authentication",
			},
			wantReplies: []string{"Color?" + refusal, "Size?" + refusal},
		},
		"refusing the copy of a reply is no deduplication": {
			switches:     harness.Switches{Deduplicate: true, RepeatReplies: true},
			text:         "job ask=Color?",
			wantContract: "/BestEffort/Client",
			wantReport:   []string{"deduplicates replies no"},
			wantReplies:  []string{"Color?" + refusal},
		},
		"an agent that replaces contextIds owns them": {
			switches:     harness.Switches{ReplaceContexts: true},
			text:         "job ask=Color?",
			wantContract: "/BestEffort/Server",
			wantReport:   []string{"replaced the contextId", "lists the message yes", "deduplicates replies unclear not tested"},
		},
		"an empty list keeps the lookup": {
			switches:     harness.Switches{ListNothing: true},
			wantContract: "/BestEffort/Client",
			wantReport:   []string{"lists the message no", "the job becomes Unknown"},
		},
		"a gateway that refuses the list turns the lookup off": {
			switches:     harness.Switches{ListStatus: http.StatusUnauthorized},
			wantContract: "/None/Client",
			wantReport:   []string{"lists the message no"},
		},
		"an agent that holds its response may need a longer timeout": {
			switches:     harness.Switches{Script: "now"},
			wantContract: "/BestEffort/Client",
			wantReport:   []string{"responds before it is done no", "waits 10s", "spec.delivery.attemptTimeout"},
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := shared.In(t)
			agent := harness.StartScriptedAgent(t, tc.switches)
			agentName := "agent-" + uuid.NewString()[:8] // the rows share a namespace and its manager
			createConfiguredAgent(s, s.RemoteAgent(agent.URL).Named(agentName).Build())
			args := []string{"agent", "probe", agentName, "--yes", "--apply", "-o", "wide"}
			if tc.text != "" {
				args = append(args, "--text", tc.text)
			}

			ran := s.Plugin("", args...)

			expectReport(t, ran, tc.wantReport...)
			contract := s.Kubectl("get", "remoteagent", agentName, "-o",
				"jsonpath={.spec.contract.deduplication.mode}/{.spec.contract.taskLookup.mode}/{.spec.contract.contextId}")
			assert.Equal(t, "contract", contract, tc.wantContract)

			agent.RequireReplies(tc.wantReplies...)
			for _, task := range agent.Ledger().Tasks {
				if !task.State.Terminal() {
					t.Errorf("task %s is left in %s, want a terminal state", task.ID, task.State)
				}
			}
		})
	}
}

func TestProbeNeverRepliesToARequestForApproval(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	url := harness.StartRPCAgent(t, func(call harness.RPCCall) harness.RPCResponse {
		message := call.Params.Message
		if message.TaskID != "" {
			t.Errorf("the probe replied with %+v, want no reply", message)
		}

		status := map[string]any{"state": "TASK_STATE_INPUT_REQUIRED", "message": map[string]any{
			"messageId": "question",
			"role":      "ROLE_AGENT",
			"parts":     []any{map[string]any{"text": "Pay?"}, map[string]any{"data": map[string]any{"name": "adk_request_confirmation"}}},
		}}
		if call.Method == "CancelTask" {
			status = map[string]any{"state": "TASK_STATE_CANCELED"}
		}

		// The task has the id of its message, so the agent deduplicates.
		id := message.MessageID + call.Params.ID
		history := []any{map[string]any{"messageId": id, "role": "ROLE_USER", "parts": []any{map[string]any{"text": "pay"}}}}
		return harness.RPCResponse{Result: map[string]any{"id": id, "status": status, "history": history}}
	})
	createConfiguredAgent(s, s.RemoteAgent("").Endpoint(url).Build())

	ran := s.Plugin("", "agent", "probe", harness.AgentName, "--yes", "--text", "pay", "-o", "wide")

	expectReport(t, ran, "deduplicates by messageId yes", "a reply could approve something", "doesn't show that for replies")
}

func TestProbeNamesAttemptTimeoutIfNoResponseComes(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	url := harness.StartRPCAgent(t, func(harness.RPCCall) harness.RPCResponse {
		<-t.Context().Done()
		return harness.RPCResponse{Status: http.StatusServiceUnavailable}
	})
	createConfiguredAgent(s, s.RemoteAgent("").Endpoint(url).Build())

	ran := s.Plugin("", "agent", "probe", harness.AgentName, "--yes", "--timeout=2s", "-o", "wide")

	requireExitCode(t, ran, exitError)
	assert.Contains(t, "stderr", ran.Stderr, "didn't respond within --timeout", "spec.delivery.attemptTimeout")
}

func TestProbeFailsOnlyIfTheAgentCannotDoAJob(t *testing.T) {
	t.Parallel()
	shared := cluster.Space(t)
	shared.StartManager()
	serverError := harness.RPCResponse{Status: http.StatusInternalServerError}
	taskIn := func(state v1alpha1.TaskState) harness.RPCResponse {
		return harness.RPCResponse{Result: map[string]any{"id": "task", "status": map[string]any{"state": state}}}
	}

	tests := map[string]struct {
		send       harness.RPCResponse
		poll       harness.RPCResponse
		wantCode   int
		wantOutput string
	}{
		"an agent that accepts neither message is an error": {
			send:       serverError,
			wantCode:   exitError,
			wantOutput: "error: the agent accepted neither copy",
		},
		"a task that can't be polled is an error": {
			send:       taskIn(v1alpha1.TaskStateWorking),
			poll:       serverError,
			wantCode:   exitError,
			wantOutput: "its task can't be polled",
		},
		"a task that has ended in the response needs no poll": {
			send:       taskIn(v1alpha1.TaskStateCompleted),
			poll:       serverError,
			wantCode:   exitSuccess,
			wantOutput: "After a lost response",
		},
		"a task that fails is a warning": {
			send:       taskIn(v1alpha1.TaskStateWorking),
			poll:       taskIn(v1alpha1.TaskStateFailed),
			wantCode:   exitSuccess,
			wantOutput: "warning: the probe's task ended as TASK_STATE_FAILED",
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := shared.In(t)
			url := harness.StartRPCAgent(t, func(call harness.RPCCall) harness.RPCResponse {
				if call.Method == "SendMessage" {
					return tc.send
				}
				return tc.poll
			})
			agentName := "agent-" + uuid.NewString()[:8]
			createConfiguredAgent(s, s.RemoteAgent("").Endpoint(url).Named(agentName).Build())

			expectOutput(t, s, "agent probe --yes --timeout=3s "+agentName, tc.wantCode, tc.wantOutput)
		})
	}
}

func TestProbeCancelsOnlyATaskThatWouldNotEnd(t *testing.T) {
	t.Parallel()
	shared := cluster.Space(t)
	shared.StartManager()

	tests := map[string]struct {
		script    string
		timeout   string
		wantState a2a.TaskState
	}{
		"a task that works is awaited": {
			script:    "work=2s",
			timeout:   "1m",
			wantState: a2a.TaskStateCompleted,
		},
		"a task that asks is canceled": {
			script:    "ask=What?",
			timeout:   "1h",
			wantState: a2a.TaskStateCanceled,
		},
		"a task that outlasts the timeout is canceled": {
			script:    "hold",
			timeout:   "3s",
			wantState: a2a.TaskStateCanceled,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := shared.In(t)
			agent := harness.StartScriptedAgent(t, harness.Switches{Script: tc.script})
			agentName := "agent-" + uuid.NewString()[:8]
			createConfiguredAgent(s, s.RemoteAgent(agent.URL).Named(agentName).Build())

			requireOutput(t, s, "agent probe --yes --timeout="+tc.timeout+" "+agentName, exitSuccess)

			tasks := agent.Ledger().Tasks
			assert.Equal(t, "number of tasks", len(tasks), 2)
			for _, task := range tasks {
				assert.Equal(t, "state of "+task.ID, task.State, tc.wantState)
			}
		})
	}
}

func TestProbeSendsAndAppliesNothingWithoutConsent(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	agent := harness.StartAgent(t)
	createConfiguredAgent(s, s.RemoteAgent(agent.URL).Build())

	t.Run("only a yes sends the message", func(t *testing.T) {
		for _, input := range []string{"", "n\n", "\n"} {
			ran := s.In(t).Plugin(input, "agent", "probe", "finance")

			requireExitCode(t, ran, exitError)
			assert.Contains(t, "stderr", ran.Stderr, "nothing was sent")
		}

		assert.Equal(t, "number of messages", len(agent.Ledger()), 0)
	})

	t.Run("-o yaml prints a valid patch and doesn't apply it", func(t *testing.T) {
		s := s.In(t)

		ran := s.Plugin("y\n", "agent", "probe", "finance", "-o", "yaml")

		requireExitCode(t, ran, exitSuccess)
		assert.Contains(t, "stderr", ran.Stderr, "It sends one message twice", "After a lost response")
		assert.Omits(t, "stdout", ran.Stdout, "After a lost response")
		s.Kubectl("patch", "remoteagent", "finance", "--type=merge", "--patch-file", writeInput(t, "patch.yaml", ran.Stdout), "--dry-run=server")
		assert.Equal(t, "deduplication", recordedDeduplication(s), "")
	})

	t.Run("--apply doesn't record the card's promise, but agent set can", func(t *testing.T) {
		s := s.In(t)

		requireOutput(t, s, "agent probe finance --yes --apply", exitSuccess)
		assert.Equal(t, "deduplication", recordedDeduplication(s), "")

		expectOutput(t, s, "agent set finance --deduplicates-for 1d", exitSuccess, "configured")

		contract := s.Kubectl("get", "remoteagent", "finance",
			"-o", "jsonpath={.spec.contract.deduplication.mode} {.spec.contract.deduplication.retention} "+
				"{.spec.contract.taskLookup.consistencyDelay}")
		assert.Equal(t, "contract", contract, "MessageID 24h0m0s 1m0s")
	})
}

func TestProbeUnderstandsAgentsOnTheSDK(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	answerInOwnContext := func(call *a2asrv.ExecutorContext) a2a.Event {
		task := harness.AnswerCompletedTask(call).(*a2a.Task)
		task.ContextID = "mine"
		return task
	}

	tests := map[string]struct {
		agent      string
		start      func(testing.TB, harness.Answer) string
		answer     harness.Answer
		wantCode   int
		wantOutput string
	}{
		"a message is no task": {
			agent:      "reply",
			start:      harness.StartInstantAgent,
			answer:     harness.AnswerMessage,
			wantOutput: "the agent responds without a task",
		},
		"a task for each copy is no deduplication": {
			agent:      "task",
			start:      harness.StartInstantAgent,
			answer:     harness.AnswerCompletedTask,
			wantOutput: "deduplicates by messageId no",
		},
		"the proxy is no remedy for gRPC": {
			agent:      "grpc",
			start:      harness.StartInstantGRPCAgent,
			answer:     harness.AnswerCompletedTask,
			wantOutput: "dedup-proxy doesn't speak gRPC",
		},
		"a task in the agent's own context is an error, because the SDK fails each message": {
			agent:      "renames",
			start:      harness.StartInstantAgent,
			answer:     answerInOwnContext,
			wantCode:   exitError,
			wantOutput: "context IDs don't match",
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			s := s.In(t)
			createConfiguredAgent(s, s.RemoteAgent(tc.start(t, tc.answer)).Named(tc.agent).Build())

			expectOutput(t, s, "agent probe --yes --apply -o wide "+tc.agent, tc.wantCode, tc.wantOutput)
		})
	}
}

// Only an endpoint that the manager has accepted for the current spec gets the message and the credentials.
func TestProbeUsesTheEndpointInTheStatus(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	other := harness.StartAgent(t)
	ra := s.RemoteAgent(other.URL).Build()
	s.Create(ra)
	probe := "agent probe --yes " + ra.Name
	expectRefusal := func() {
		t.Helper()
		ran := expectOutput(t, s, probe, exitError)
		assert.Contains(t, "stderr", ran.Stderr, "isn't ready")
	}

	expectRefusal() // there is no status yet

	setAgentStatus(t, s, ra, agent.URL+"/a2a", metav1.ConditionFalse)
	expectRefusal()

	setAgentStatus(t, s, ra, agent.URL+"/a2a", metav1.ConditionTrue)
	ran := expectOutput(t, s, probe, exitSuccess)
	assert.Contains(t, "stderr", ran.Stderr, agent.URL)

	s.Kubectl("patch", "remoteagent", ra.Name, "--type=merge", `-p={"spec":{"cardURL":"http://127.0.0.1:1"}}`)
	expectRefusal() // the status is that of an earlier spec

	assert.Equal(t, "messages at the status's endpoint", len(agent.Ledger()), 1)
	assert.Equal(t, "messages at the card's endpoint", len(other.Ledger()), 0)
}

func TestProbeRecordsNothingIfTheAgentMovesMeanwhile(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	moves := func(call *a2asrv.ExecutorContext) a2a.Event {
		s.Kubectl("patch", "remoteagent", harness.AgentName, "--type=merge", `-p={"spec":{"cardURL":"http://127.0.0.1:1/card.json"}}`)
		return harness.AnswerCompletedTask(call)
	}
	createConfiguredAgent(s, s.RemoteAgent(harness.StartInstantAgent(t, moves)).Build())

	ran := expectOutput(t, s, "agent probe finance --yes --apply", exitError)

	assert.Contains(t, "stderr", ran.Stderr, "was modified during the probe")
	assert.Omits(t, "stdout", ran.Stdout, "resourceVersion")
	assert.Equal(t, "deduplication", recordedDeduplication(s), "")
}

func TestProbeSendsTheHeaders(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	ra := s.RemoteAgent(startGateway(t, harness.StartAgent(t).URL)).Build()
	ra.Spec.Headers = []v1alpha1.Header{
		{Name: "X-Tenant", Value: "books"},
		{Name: "X-Key", SecretRef: &v1alpha1.KeyReference{Name: "gateway", Key: "key"}},
	}
	s.Create(s.Secret("gateway", map[string]string{"key": "t0ken"}))
	createConfiguredAgent(s, ra)

	ran := s.Plugin("", "agent", "probe", ra.Name, "--yes", "-o", "wide")

	expectReport(t, ran, "deduplicates by messageId yes")
}

func createConfiguredAgent(s *harness.Space, ra *v1alpha1.RemoteAgent) {
	s.Create(ra)
	s.AwaitAgentReason(ra.Name, v1alpha1.ConditionConfigured, v1alpha1.ReasonAsExpected)
}

// expectReport checks that a probe has succeeded, and that its report has the texts, however they are aligned.
func expectReport(t *testing.T, ran harness.Ran, texts ...string) {
	t.Helper()

	requireExitCode(t, ran, exitSuccess)
	assert.Contains(t, "stdout", collapseSpaces(ran.Stdout), texts...)
}

func recordedDeduplication(s *harness.Space) string {
	return s.Kubectl("get", "remoteagent", harness.AgentName, "-o", "jsonpath={.spec.contract.deduplication}")
}

// probedTasks checks that each message has a UUID and arrived twice with the same body. It returns the ids of the tasks.
func probedTasks(t *testing.T, agent *harness.Agent) []string {
	t.Helper()

	var tasks []string
	for id, record := range agent.Ledger() {
		if err := uuid.Validate(id); err != nil {
			t.Errorf("the messageId %q is no UUID: %v", id, err)
		}
		assert.Equal(t, "number of copies of "+id, record.Received, 2)
		assert.Equal(t, "number of distinct bodies of "+id, record.Bodies, 1)

		tasks = append(tasks, record.TaskIDs...)
	}

	return tasks
}

// startGateway runs a gateway in front of an agent, and returns its URL. It requires the headers X-Tenant and X-Key.
func startGateway(t *testing.T, agentURL string) string {
	t.Helper()

	target, err := url.Parse(agentURL)
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(target)

	gateway := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Header.Get("X-Tenant") != "books" || r.Header.Get("X-Key") != "t0ken":
			w.WriteHeader(http.StatusForbidden)
		case r.Method == http.MethodGet:
			_, _ = io.WriteString(w, `{"protocolVersion":"1.0","url":"`+server.JSONRPCPath+`"}`)
		default:
			proxy.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(gateway.Close)

	return gateway.URL
}
