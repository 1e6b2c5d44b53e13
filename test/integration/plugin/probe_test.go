// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
	"github.com/google/uuid"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/examples/finance/server"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// A probe tells how real agents differ, says what it made, and leaves nothing that runs.
func TestProbe(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	for _, c := range []struct {
		name  string
		flags []string
		want  []string
		tasks int
	}{
		{"finance", []string{"--bearer-token=t0ken"}, []string{
			"deduplicates by messageId yes", "keeps the history yes", "takes the client's contextId yes",
			"lists the message yes", "mode: MessageID", "retention: 72h0m0s",
		}, 1},
		{
			"forgetful",
			[]string{"--dedup=false"},
			[]string{
				"The agent doesn't deduplicate", "agent probe forgetful --apply", "dedup-proxy", "deduplicates by messageId no",
			},
			2,
		},
		{"lying", []string{"--duplicate-tasks"}, []string{"deduplicates by messageId no", "mode: None"}, 2},
		{
			"blind",
			[]string{"--history=false"},
			[]string{
				"doesn't show whether the agent deduplicates",
				"deduplicates by messageId unclear",
				"keeps the history no",
				"lists the message no",
			},
			1,
		},
		{"lossy", []string{"--lose-responses=1"}, []string{"deduplicates by messageId unclear", "lists the message yes"}, 1},
		{"unlisted", []string{"--status-for=ListTasks:501:-1"}, []string{"lists the message no", "taskLookup:\n      mode: None"}, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			agent := harness.StartAgent(t, c.flags...)
			ra := s.RemoteAgent(agent.URL).Named(c.name)
			if strings.Contains(strings.Join(c.flags, " "), "bearer") {
				agent.Token = "t0ken"
				s.Create(s.Secret("token", map[string]string{"token": "t0ken"}))
				ra.Bearer("token", "token")
			}
			createConfiguredAgent(s, ra.Build())
			ran := s.Plugin("", "agent", "probe", c.name, "--yes")
			if ran.Code != 0 {
				t.Fatalf("%+v", ran)
			}
			flat := ran.Stdout + strings.Join(strings.Fields(ran.Stdout), " ")
			for _, want := range c.want {
				if !strings.Contains(flat, want) {
					t.Errorf("%q is missing:\n%s", want, ran.Output)
				}
			}
			made := 0
			for id, record := range agent.Ledger() {
				if uuid.Validate(id) != nil || record.Received != 2 || record.Bodies != 1 {
					t.Errorf("%s", record)
				}
				for _, task := range record.TaskIDs {
					made++
					if state := agent.TaskState(task); !v1alpha1.TaskState(state).Terminal() || !strings.Contains(ran.Stderr, task) {
						t.Errorf("task %s is left in %s, or is not named:\n%s", task, state, ran.Stderr)
					}
				}
			}
			if made != c.tasks {
				t.Errorf("%d tasks were made, want %d", made, c.tasks)
			}
		})
	}
}

// An agent on the Go SDK's defaults lists no tasks to an anonymous caller.
func TestProbeReport(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	w := newScreens(t, s)
	createConfiguredAgent(s, s.RemoteAgent(harness.StartInstantAgent(t, harness.AnswerCompletedTask)).Build())
	w.run("probe", 0, "agent", "probe", harness.AgentName, "--yes")
	w.compare()
}

// The contract that a probe records has only what the agent showed.
func TestProbeRecordsOnlyWhatItSaw(t *testing.T) {
	t.Parallel()
	shared := cluster.Space(t)
	shared.StartManager()
	const no = " No. This is only a test; do nothing."
	for name, c := range map[string]struct {
		switches harness.Switches
		text     string
		// contract is the recorded deduplication, lookup and owner of contextIds.
		contract      string
		want, replies []string
	}{
		"asks-nothing": {
			switches: harness.Switches{Deduplicate: true}, contract: "/BestEffort/Client",
			want: []string{
				"deduplicates by messageId yes",
				"deduplicates replies unclear not tested",
				"--text TEXT",
				"responds before it is done yes",
			},
		},
		"deduplicates-replies": {
			switches: harness.Switches{Deduplicate: true}, text: "job ask=Color?|Size?", contract: "MessageID/BestEffort/Client",
			want: []string{"deduplicates replies yes", "The agent deduplicated in this trial"}, replies: []string{"Color?" + no},
		},
		"deduplicates-the-last-reply": {
			switches: harness.Switches{Deduplicate: true, Script: "ask=What?"}, contract: "MessageID/BestEffort/Client",
			want: []string{"deduplicates replies yes"}, replies: []string{"What?" + no},
		},
		"like-kagent": {
			switches: harness.Switches{Deduplicate: true, RepeatReplies: true, RefuseContexts: true, ListError: harness.UnauthenticatedError},
			text:     "job ask=Color?|Size?", contract: "/None/Server", replies: []string{"Color?" + no, "Size?" + no},
			want: []string{
				"deduplicates by messageId yes", "deduplicates replies no", "could answer its next question", "only without a contextId",
				"lists the message no the agent lists no tasks to this caller", "set spec.authentication",
			},
		},
		"refuses-the-copy-of-a-reply": {
			switches: harness.Switches{Deduplicate: true, RepeatReplies: true}, text: "job ask=Color?", contract: "/BestEffort/Client",
			want: []string{"deduplicates replies no"}, replies: []string{"Color?" + no},
		},
		"replaces-contexts": {
			switches: harness.Switches{ReplaceContexts: true}, text: "job ask=Color?", contract: "/BestEffort/Server",
			want: []string{"replaced the contextId", "lists the message yes", "deduplicates replies unclear not tested"},
		},
		"lists-nothing": {
			switches: harness.Switches{ListNothing: true}, contract: "/BestEffort/Client",
			want: []string{"lists the message no", "the job becomes Unknown"},
		},
		"lists-behind-a-gateway": {
			switches: harness.Switches{ListStatus: http.StatusUnauthorized}, contract: "/None/Client",
			want: []string{"lists the message no"},
		},
		"holds-its-response": {
			switches: harness.Switches{Script: "now"}, contract: "/BestEffort/Client",
			want: []string{"responds before it is done no", "waits 10s", "spec.delivery.attemptTimeout"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, agent := shared.In(t), harness.StartScriptedAgent(t, c.switches)
			createConfiguredAgent(s, s.RemoteAgent(agent.URL).Named(name).Build())
			args := []string{"agent", "probe", name, "--yes", "--apply"}
			if c.text != "" {
				args = append(args, "--text", c.text)
			}
			requireProbe(t, s.Plugin("", args...), c.want...)
			got := s.Kubectl("get", "ra", name, "-o",
				"jsonpath={.spec.contract.deduplication.mode}/{.spec.contract.taskLookup.mode}/{.spec.contract.contextId}")
			if got != c.contract {
				t.Errorf("the contract is %s, want %s", got, c.contract)
			}
			agent.RequireReplies(c.replies...)
			for _, task := range agent.Ledger().Tasks {
				if !task.State.Terminal() {
					t.Errorf("a task is left: %+v", task)
				}
			}
		})
	}
}

func createConfiguredAgent(s *harness.Space, ra *v1alpha1.RemoteAgent) {
	s.Create(ra)
	s.AwaitAgentReason(ra.Name, v1alpha1.ConditionConfigured, v1alpha1.ReasonAsExpected)
}

func requireProbe(t *testing.T, ran harness.Ran, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if ran.Code != 0 || !strings.Contains(strings.Join(strings.Fields(ran.Stdout), " "), text) {
			t.Errorf("exit code %d, want 0 and %q:\n%s", ran.Code, text, ran.Output)
		}
	}
}

func TestProbeNeverRepliesToARequestForApproval(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	url := harness.StartRPCAgent(t, func(call harness.RPCCall) harness.RPCResponse {
		m := call.Params.Message
		if m.TaskID != "" {
			t.Errorf("the probe replied: %+v", m)
		}
		// The task has the id of its message, so the agent deduplicates.
		id := m.MessageID + call.Params.ID
		status := map[string]any{"state": "TASK_STATE_INPUT_REQUIRED", "message": map[string]any{
			"messageId": "question", "role": "ROLE_AGENT",
			"parts": []any{map[string]any{"text": "Pay?"}, map[string]any{"data": map[string]any{"name": "adk_request_confirmation"}}},
		}}
		if call.Method == "CancelTask" {
			status = map[string]any{"state": "TASK_STATE_CANCELED"}
		}
		history := []any{map[string]any{"messageId": id, "role": "ROLE_USER", "parts": []any{map[string]any{"text": "pay"}}}}
		return harness.RPCResponse{Result: map[string]any{"id": id, "status": status, "history": history}}
	})
	createConfiguredAgent(s, s.RemoteAgent("").Endpoint(url).Build())
	requireProbe(t, s.Plugin("", "agent", "probe", harness.AgentName, "--yes", "--text", "pay"),
		"deduplicates by messageId yes", "a reply could approve something", "doesn't propose MessageID")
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
	requireProbe(t, s.Plugin("", "agent", "probe", harness.AgentName, "--yes", "--timeout=2s"),
		"responds before it is done no a response didn't come", "spec.delivery.attemptTimeout")
}

// Nothing goes out without a yes, and the patch is the user's to apply.
func TestProbeAsksFirst(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	agent := harness.StartAgent(t)
	createConfiguredAgent(s, s.RemoteAgent(agent.URL).Build())
	for _, input := range []string{"", "n\n", "\n"} {
		if ran := s.Plugin(input, "agent", "probe", "finance"); ran.Code != 1 || !strings.Contains(ran.Stderr, "nothing was sent") {
			t.Errorf("%+v", ran)
		}
	}
	if records := agent.Ledger(); len(records) != 0 {
		t.Errorf("the agent got %v", records)
	}
	ran := s.Plugin("y\n", "agent", "probe", "finance", "-o", "yaml")
	if ran.Code != 0 || !strings.Contains(ran.Stderr, "deduplicates") || strings.Contains(ran.Stdout, "deduplicates") {
		t.Fatalf("%+v", ran)
	}
	s.Shell("cat > p.yaml <<'EOF'\n" + ran.Stdout + "EOF\nkubectl patch ra finance --type=merge --patch-file p.yaml --dry-run=server")
	if out := s.Kubectl("get", "ra", "finance", "-o", "jsonpath={.spec.contract.deduplication}"); out != "" {
		t.Errorf("it was applied unasked: %s", out)
	}
	if ran := s.Plugin("", "agent", "probe", "finance", "--yes", "--apply"); ran.Code != 0 {
		t.Fatalf("%+v", ran)
	}
	expectOutput(t, s, "agent set finance --deduplicates-for 1d", 0, "configured")
	out := s.Kubectl("get", "ra", "finance",
		"-o", "jsonpath={.spec.contract.deduplication.mode} {.spec.contract.deduplication.retention} "+
			"{.spec.contract.taskLookup.consistencyDelay}")
	if out != "MessageID 24h0m0s 1m0s" {
		t.Errorf("the contract is %s", out)
	}
}

// Agents on the SDK answer otherwise than the finance agent.
func TestProbeOfOtherAgents(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	renames := func(call *a2asrv.ExecutorContext) a2a.Event {
		task := harness.AnswerCompletedTask(call).(*a2a.Task)
		task.ContextID = "mine"
		return task
	}
	for name, c := range map[string]struct {
		url  string
		want string
	}{
		"reply":   {harness.StartInstantAgent(t, harness.AnswerMessage), "the agent responds without a task"},
		"task":    {harness.StartInstantAgent(t, harness.AnswerCompletedTask), "deduplicates by messageId no"},
		"grpc":    {harness.StartInstantGRPCAgent(t, harness.AnswerCompletedTask), "dedup-proxy doesn't speak gRPC"},
		"renames": {harness.StartInstantAgent(t, renames), "takes the client's contextId unclear"},
	} {
		createConfiguredAgent(s, s.RemoteAgent(c.url).Named(name).Build())
		ran := s.Plugin("", "agent", "probe", name, "--yes")
		if ran.Code != 0 || !strings.Contains(strings.Join(strings.Fields(ran.Output), " "), c.want) {
			t.Errorf("%s: %d, want 0 and %q\n%s", name, ran.Code, c.want, ran.Output)
		}
		t.Logf("%s:\n%s", name, ran.Output)
	}
}

// Only an endpoint that the manager has accepted for the current spec gets the message and the credentials.
func TestProbeUsesTheEndpointInTheStatus(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent, other := harness.StartAgent(t), harness.StartAgent(t)
	ra := s.RemoteAgent(other.URL).Build()
	s.Create(ra)
	refused := func(when string) {
		t.Helper()
		ran := s.Plugin("", "agent", "probe", ra.Name, "--yes")
		if ran.Code != 1 || !strings.Contains(ran.Stderr, "isn't ready") {
			t.Errorf("%s: %+v", when, ran)
		}
	}
	refused("there is no status")
	setAgentStatus(t, s, ra, agent.URL+"/a2a", metav1.ConditionFalse)
	refused("the manager reports a problem")
	setAgentStatus(t, s, ra, agent.URL+"/a2a", metav1.ConditionTrue)
	if ran := s.Plugin("", "agent", "probe", ra.Name, "--yes"); ran.Code != 0 || !strings.Contains(ran.Stderr, agent.URL) {
		t.Errorf("%+v", ran)
	}
	s.Kubectl("patch", "ra", ra.Name, "--type=merge", `-p={"spec":{"cardURL":"http://127.0.0.1:1"}}`)
	refused("the spec is another")
	if len(agent.Ledger()) != 1 || len(other.Ledger()) != 0 {
		t.Errorf("the agent got %v, and the card's endpoint %v", agent.Ledger(), other.Ledger())
	}
}

// What was seen of one endpoint is not written down for another.
func TestProbeOfAnAgentThatMoves(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	moves := func(call *a2asrv.ExecutorContext) a2a.Event {
		s.Kubectl("patch", "ra", harness.AgentName, "--type=merge", `-p={"spec":{"cardURL":"http://127.0.0.1:1/card.json"}}`)
		return harness.AnswerCompletedTask(call)
	}
	createConfiguredAgent(s, s.RemoteAgent(harness.StartInstantAgent(t, moves)).Build())
	ran := s.Plugin("", "agent", "probe", harness.AgentName, "--yes", "--apply")
	if ran.Code != 1 || !strings.Contains(ran.Stderr, "was modified during the probe") || strings.Contains(ran.Stdout, "resourceVersion") {
		t.Errorf("%+v", ran)
	}
	if out := s.Kubectl("get", "ra", harness.AgentName, "-o", "jsonpath={.spec.contract.deduplication}"); out != "" {
		t.Errorf("the contract of the new endpoint is that of the old one: %s", out)
	}
}

func TestProbeSendsTheHeaders(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	agent := harness.StartAgent(t)
	to, err := url.Parse(agent.URL)
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(to)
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
	ra := s.RemoteAgent(gateway.URL).Build()
	ra.Spec.Headers = []v1alpha1.Header{
		{Name: "X-Tenant", Value: "books"},
		{Name: "X-Key", SecretRef: &v1alpha1.KeyReference{Name: "gateway", Key: "key"}},
	}
	s.Create(s.Secret("gateway", map[string]string{"key": "t0ken"}))
	createConfiguredAgent(s, ra)
	requireProbe(t, s.Plugin("", "agent", "probe", ra.Name, "--yes"), "deduplicates by messageId yes")
}
