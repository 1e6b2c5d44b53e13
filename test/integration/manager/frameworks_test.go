// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// The agents of this file respond in the shapes that the servers of agent frameworks were seen to use.

// The parts of a model's turn, as ADK marks them.
const (
	adkThought  = `{"text":"I could pay it twice.","metadata":{"adk_thought":true}}`
	adkRemark   = `{"text":"Let me look it up."}`
	adkToolCall = `{"data":{"name":"find","args":{"invoice":"4711"}},` +
		`"metadata":{"adk_type":"function_call","adk_is_long_running":false}}`
	adkToolResult = `{"data":{"name":"find","response":{"paid":true}},"metadata":{"adk_type":"function_response"}}`
	adkFinalText  = `{"text":"It is paid."}`
)

// Each task is keyed by the name of its job, and finally says "It is paid."
var frameworkTasks = map[string]struct {
	task string
	// wantArtifacts are the first names in status.artifacts. The first of them is the main result.
	wantArtifacts []string
}{
	"adk-thought": {
		task:          completedTask(artifactOf("1", adkThought, adkFinalText)),
		wantArtifacts: []string{"artifact.txt", "thought.txt"},
	},
	"adk-go-tool": {
		task:          completedTask(artifactOf("1", adkRemark, adkToolCall, adkToolResult, adkFinalText)),
		wantArtifacts: []string{"artifact.txt", "artifact-2.txt", "tool-call.json", "tool-result.json"},
	},
	"adk-js-tool": {
		task: completedTask(
			artifactOf("1", adkRemark, adkToolCall),
			artifactOf("2", adkToolResult),
			artifactOf("3", adkThought, adkFinalText),
		),
		wantArtifacts: []string{"artifact.txt", "artifact-2.txt", "tool-call.json", "tool-result.json", "thought.txt"},
	},
	"kagent-tool": {
		task: strings.ReplaceAll(
			completedTask(artifactOf("1", adkThought, adkRemark, adkToolCall, adkToolResult, adkFinalText, adkThought)),
			"adk_", "kagent_",
		),
		wantArtifacts: []string{"artifact.txt", "thought.txt"},
	},
	"many-tool-calls": {
		task:          completedTask(artifactOf("1", append(slices.Repeat([]string{adkToolCall, adkToolResult}, 600), adkFinalText)...)),
		wantArtifacts: []string{"artifact.txt"},
	},
	"artifact-per-word": {
		task:          completedTask(artifactPerChunk("It", " is", " paid", ".")...),
		wantArtifacts: []string{"current_result.txt"},
	},
	"complete-text-after-the-words": {
		task:          completedTask(artifactPerChunk("It", " is", " paid", ".", "It is paid.")...),
		wantArtifacts: []string{"current_result.txt"},
	},
	"numbered-pieces": {
		task: completedTask(artifactOf("1",
			`{"text":"It","metadata":{"chunk":0}}`,
			adkThought,
			`{"text":" is","metadata":{"chunk":1}}`,
			`{"text":" paid.","metadata":{"usage":{"tokens":3}}}`,
		)),
		wantArtifacts: []string{"artifact.txt", "thought.txt"},
	},
	"a-model-that-reasons": {
		task:          completedTask(artifactOf("1", `{"text":"It is paid.","metadata":{"model_type":"reasoning"}}`)),
		wantArtifacts: []string{"artifact.txt"},
	},
	"data-after-the-text": {
		task:          completedTask(artifactOf("1", adkFinalText, `{"data":{"tokens":7}}`)),
		wantArtifacts: []string{"artifact.txt", "artifact.json"},
	},
	"two-agents-in-turn": {
		task: completedTask(artifactByAuthor("writer", adkRemark), artifactByAuthor("editor", adkFinalText)),
	},
}

func TestMainResultIsWhatTheModelFinallySaid(t *testing.T) {
	t.Parallel()
	const wantResult = "It is paid."
	shared := cluster.Space(t)
	shared.StartManager()
	nextAgent := harness.StartScriptedAgent(t, harness.Switches{})
	shared.Create(shared.RemoteAgent(nextAgent.URL).Named("next").Build())

	for name, tc := range frameworkTasks { // all at once, so that the jobs run concurrently
		url := startRPCAgent(t, "0.3", func(string, gjson.Result) string { return tc.task })
		mainResult := resultOf(name, "")
		shared.Create(
			shared.RemoteAgent(url).Named(name).Build(),
			shared.Delegation(name).Agent(name).Build(),
			shared.Script("after-"+name, "now").Agent("next").Part(mainResult).Build(),
		)
	}

	for name, tc := range frameworkTasks {
		t.Run(name, func(t *testing.T) {
			s := shared.In(t)

			d := s.AwaitPhase(name, v1alpha1.PhaseCompleted)
			if got := d.Status.Result.Preview; got != wantResult {
				t.Errorf("result.preview = %q; want %q", got, wantResult)
			}
			if tc.wantArtifacts != nil {
				requireLeadingArtifacts(t, d, tc.wantArtifacts)
			}

			s.AwaitPhase("after-"+name, v1alpha1.PhaseCompleted)
			if got := nextAgent.Tasks("after-" + name)[0].Parts[1]; got != wantResult {
				t.Errorf("the next agent got %q; want %q", got, wantResult)
			}
		})
	}
}

func TestJobThatEndsWithAToolCallHasNoMainResultToPassOn(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	url := startRPCAgent(t, "0.3", func(string, gjson.Result) string {
		return completedTask(artifactOf("1", `{"text":"Let me pay."}`, `{"data":{"name":"pay"},"metadata":{"adk_type":"function_call"}}`))
	})
	s.Create(s.RemoteAgent(url).Build(), s.Delegation("first").Build())

	requirePluginSucceeds(t, s, "create", "second", "--agent", harness.AgentName, "--from-artifact", "first")

	s.AwaitReason("second", v1alpha1.ReasonRejected, "has no main result")
}

// fasta2a responds with HTTP 500 to a message without acceptedOutputModes.
func TestAgentThatRequiresOutputModesGetsThem(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	url := startRPCAgent(t, "0.3", func(method string, params gjson.Result) string {
		if method == "message/send" && !params.Get("configuration.acceptedOutputModes").IsArray() {
			return ""
		}
		return completedTask(`{"parts":[{"kind":"text","text":"Done."}]}`)
	})

	s.Create(s.RemoteAgent(url).Build(), s.Delegation("d").Build())

	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
}

// Mastra offers A2A 1.0 only to a client that asks for it, and lists it last.
func TestCardIsRequestedWithTheProtocolVersion(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		card := `{"url":"/a2a","protocolVersion":"0.3.0"}`
		if r.Header.Get("A2A-Version") == "1.0" {
			card = `{"supportedInterfaces":[{"url":"/a2a","protocolVersion":"0.3"},{"url":"/a2a","protocolVersion":"1.0"}]}`
		}
		_, _ = io.WriteString(w, card)
	}))
	t.Cleanup(server.Close)

	s.Create(s.RemoteAgent(server.URL).Build())

	s.AwaitAgentReady(harness.AgentName)
	version := s.Kubectl("get", "remoteagent", harness.AgentName, "-o", "jsonpath={.status.endpoint.protocolVersion}")
	if version != "1.0" {
		t.Errorf("status.endpoint.protocolVersion = %q; want 1.0", version)
	}
}

// ADK responds to a cancellation with an internal error. ADK for Python may also leave a failed task working, with the
// error as its message.
func TestAgentThatCannotCancelIsQuoted(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	url := startRPCAgent(t, "0.3", func(method string, _ gjson.Result) string {
		if method == "tasks/cancel" {
			return `"error":{"code":-32603,"message":"Cancellation is not supported"}`
		}
		return `"result":{"id":"t-1","status":{"state":"working","message":{"parts":[{"text":"400 The quota is used up."}]}}}`
	})
	s.Create(s.RemoteAgent(url).Build(), s.Delegation("d").Build())
	s.AwaitReason("d", v1alpha1.ReasonWorking, "The quota is used up")

	s.Patch("d", `{"spec":{"cancel":true}}`)

	s.AwaitReason("d", v1alpha1.ReasonCancelRefused, "Cancellation is not supported")
}

// VoltAgent and fasta2a respond only when the work is done.
func TestAgentThatHoldsItsResponseNeedsNoSetting(t *testing.T) {
	t.Parallel()
	const reportedAsBusyAfter = 30 * time.Second
	s := cluster.Space(t)
	s.StartManager()
	workDone := make(chan struct{})
	url := startRPCAgent(t, "0.3", func(method string, _ gjson.Result) string {
		if method == "message/send" {
			<-workDone
		}
		return completedTask(artifactOf("1", `{"text":"Slow, but done."}`))
	})
	finishWork := sync.OnceFunc(func() { close(workDone) })
	t.Cleanup(finishWork)

	s.Create(s.RemoteAgent(url).AttemptTimeout(0).Build(), s.Delegation("d").Build())
	s.AwaitJournal("d")
	s.Kubectl("label", "delegation", "d", "edited=meanwhile")

	s.AwaitWithin(reportedAsBusyAfter+harness.Patience, "d", "to report the open send", func(d *v1alpha1.Delegation) bool {
		return d.Status.Phase == v1alpha1.PhaseSending && d.Status.Reason() == v1alpha1.ReasonAwaitingResponse
	})

	finishWork()

	d := s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	requireFirstAttemptSucceeded(t, d)
	if got := d.Status.Result.Preview; got != "Slow, but done." {
		t.Errorf("result.preview = %q; want the text of the held response", got)
	}
}

// LangGraph shows the earlier messages of a context in the history of each later task, under that task's id.
func TestLookupCancelsNoFollowUpThatRepeatsTheMessage(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	agent := &sharedHistoryAgent{tasks: []sharedHistoryTask{
		{id: "follow-up", state: "working", age: time.Hour, messageIDs: []string{"m-1", "m-2"}},
		{id: "duplicate", state: "working", age: time.Second, messageIDs: []string{"m-1"}},
		{id: "first", state: "completed", age: time.Minute, messageIDs: []string{"m-1"}},
	}}
	url := startRPCAgent(t, "1.0", agent.respond)

	s.Create(s.RemoteAgent(url).Build(), s.Delegation("d").MessageID("m-1").Build())

	d := s.Await("d", "to have canceled its duplicates", record.IsDone)
	if d.Status.TaskID != "first" {
		t.Errorf("taskId = %q; want first", d.Status.TaskID)
	}
	if diff := cmp.Diff([]string{"duplicate"}, agent.canceledTasks()); diff != "" {
		t.Errorf("unexpected canceled tasks (-want +got):\n%s", diff)
	}
}

// kagent-langgraph 0.10 applies a decision to the newest call of the context, which anyone can derive from a messageId.
func TestPluginOffersOnlyARejectionIfAnApprovalMayReachAnotherCall(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	url := startRPCAgent(t, "0.3", (&unnamedCallsAgent{}).respond)
	s.Create(s.RemoteAgent(url).Build(), s.Delegation("job").MessageID("m-1").Build())
	s.AwaitPhase("job", v1alpha1.PhaseInputRequired)

	t.Log("The question says that it can only be rejected")
	question := s.Plugin("", "reply", "job").Output
	if !strings.Contains(question, "can only be rejected") || strings.Contains(question, "--approve") {
		t.Errorf("want the plugin to offer only a rejection:\n%s", question)
	}

	t.Log("The plugin refuses an approval")
	if ran := s.Plugin("", "reply", "job", "--approve"); ran.Code == 0 {
		t.Errorf("the plugin exited with 0; want it to refuse:\n%s", ran.Output)
	}

	t.Log("A rejection is sent")
	s.Plugin("", "reply", "job", "--reject")
	s.AwaitPhase("job-reply-1", v1alpha1.PhaseCompleted)
}

// unnamedCallsAgent has one task, which asks for an approval after each message, as kagent-langgraph does.
type unnamedCallsAgent struct {
	mu        sync.Mutex
	contextID string
	history   []string
}

func (a *unnamedCallsAgent) respond(method string, params gjson.Result) string {
	a.mu.Lock()
	defer a.mu.Unlock()

	if method == "message/send" {
		a.contextID = params.Get("message.contextId").Str
		a.history = append(a.history, params.Get("message").Raw)
	}

	question := fmt.Sprintf(`{"messageId":"q-%[1]d","role":"agent","parts":[{"metadata":{"kagent_type":"function_call"},
		"data":{"id":"c-%[1]d","name":"adk_request_confirmation","args":{"originalFunctionCall":{"name":"refund"}}}}]}`, len(a.history))
	return fmt.Sprintf(`"result":{"id":"t-1","contextId":%q,"history":[%s],"status":{"state":"input-required","message":%s}}`,
		a.contextID, strings.Join(a.history, ","), question)
}

// requireLeadingArtifacts checks the first names in status.artifacts, and that the first one is the main result.
func requireLeadingArtifacts(t *testing.T, d *v1alpha1.Delegation, want []string) {
	t.Helper()
	var names []string
	for _, artifact := range d.Status.Artifacts {
		names = append(names, artifact.Name)
	}

	if diff := cmp.Diff(want, names[:min(len(want), len(names))]); diff != "" {
		t.Errorf("unexpected first artifacts (-want +got):\n%s", diff)
	}
	if got := d.Status.Result.Artifact; got != want[0] {
		t.Errorf("result.artifact = %q; want %q", got, want[0])
	}
}

// startRPCAgent serves a card of one A2A version. respond returns the member result or error of each response, or ""
// for HTTP 500.
func startRPCAgent(t *testing.T, version string, respond func(method string, params gjson.Result) string) string {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if r.Method == http.MethodGet {
			_, _ = fmt.Fprintf(w, `{"name":"clerk","url":"/","protocolVersion":%q}`, version)
			return
		}

		body, _ := io.ReadAll(r.Body)
		call := gjson.ParseBytes(body)
		member := respond(call.Get("method").Str, call.Get("params"))
		if member == "" {
			w.WriteHeader(http.StatusInternalServerError)
			return
		}

		_, _ = fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,%s}`, call.Get("id").Raw, member)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// completedTask returns the result member of a response.
func completedTask(artifacts ...string) string {
	return `"result":{"id":"t-1","status":{"state":"completed"},"artifacts":[` + strings.Join(artifacts, ",") + `]}`
}

// artifactOf returns an artifact without a name, whose id is a UUID.
func artifactOf(idSuffix string, parts ...string) string {
	return fmt.Sprintf(`{"artifactId":"7f1a3b52-64c1-4d52-9c38-0c8b4a8f%04s","parts":[%s]}`, idSuffix, strings.Join(parts, ","))
}

// artifactPerChunk returns one artifact for each text, all with the same name.
func artifactPerChunk(texts ...string) []string {
	var artifacts []string
	for i, text := range texts {
		artifacts = append(artifacts, fmt.Sprintf(`{"artifactId":"w-%d","name":"current_result","parts":[{"text":%q}]}`, i, text))
	}
	return artifacts
}

func artifactByAuthor(author, part string) string {
	return fmt.Sprintf(`{"artifactId":%q,"metadata":{"adk_author":%q},"parts":[%s]}`, author, author, part)
}

// sharedHistoryAgent has the same tasks in whichever context the operator lists.
type sharedHistoryAgent struct {
	tasks []sharedHistoryTask

	mu        sync.Mutex
	contextID string
	canceled  []string
}

func (a *sharedHistoryAgent) respond(method string, params gjson.Result) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	id := params.Get("id").Str

	switch method {
	case "ListTasks":
		a.contextID = params.Get("contextId").Str
		var tasks []string
		for _, task := range a.tasks {
			tasks = append(tasks, task.encode(a.contextID))
		}
		return `"result":{"tasks":[` + strings.Join(tasks, ",") + `]}`
	case "CancelTask":
		a.canceled = append(a.canceled, id)
		return `"result":` + sharedHistoryTask{id: id, state: "canceled"}.encode(a.contextID)
	}

	for _, task := range a.tasks {
		if task.id == id {
			return `"result":` + task.encode(a.contextID)
		}
	}
	return `"error":{"code":-32001,"message":"no such task"}`
}

func (a *sharedHistoryAgent) canceledTasks() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.canceled)
}

type sharedHistoryTask struct {
	id         string
	state      string
	age        time.Duration
	messageIDs []string
}

func (t sharedHistoryTask) encode(contextID string) string {
	var history []map[string]any
	for _, messageID := range t.messageIDs {
		history = append(history, map[string]any{"messageId": messageID, "taskId": t.id, "role": "ROLE_USER"})
	}

	text, _ := json.Marshal(map[string]any{
		"id":        t.id,
		"contextId": contextID,
		"history":   history,
		"status":    map[string]any{"state": t.state, "timestamp": time.Now().Add(-t.age)},
	})
	return string(text)
}
