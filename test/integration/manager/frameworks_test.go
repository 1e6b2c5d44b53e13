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

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// The agents of this file respond in the shapes that the servers of agent frameworks were seen to use.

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

func completedTask(artifacts ...string) string {
	return `"result":{"id":"t-1","status":{"state":"completed"},"artifacts":[` + strings.Join(artifacts, ",") + `]}`
}

func artifactOf(id string, parts ...string) string {
	return fmt.Sprintf(`{"artifactId":"7f1a3b52-64c1-4d52-9c38-0c8b4a8f%04s","parts":[%s]}`, id, strings.Join(parts, ","))
}

func TestMainResultIsWhatTheModelFinallySaid(t *testing.T) {
	t.Parallel()
	const (
		thought  = `{"text":"I could pay it twice.","metadata":{"adk_thought":true}}`
		remark   = `{"text":"Let me look it up."}`
		call     = `{"data":{"name":"find","args":{"invoice":"4711"}},"metadata":{"adk_type":"function_call","adk_is_long_running":false}}`
		response = `{"data":{"name":"find","response":{"paid":true}},"metadata":{"adk_type":"function_response"}}`
		final    = `{"text":"It is paid."}`
	)
	var words []string
	for i, word := range []string{"It", " is", " paid", "."} {
		words = append(words, fmt.Sprintf(`{"artifactId":"w-%d","name":"current_result","parts":[{"text":%q}]}`, i, word))
	}
	byAgent := func(name, part string) string {
		return fmt.Sprintf(`{"artifactId":%q,"metadata":{"adk_author":%[1]q},"parts":[%s]}`, name, part)
	}
	kagent := strings.NewReplacer("adk_", "kagent_").Replace
	s := cluster.Space(t)
	s.StartManager()
	next := harness.StartScriptedAgent(t, harness.Switches{})
	s.Create(s.RemoteAgent(next.URL).Named("next").Build())
	cases := []struct {
		name, task string
		// names are the first ones in status.artifacts. The first of them is the main result.
		names []string
	}{
		{"adk-thought", completedTask(artifactOf("1", thought, final)), []string{"artifact.txt", "thought.txt"}},
		{"adk-go-tool", completedTask(artifactOf("1", remark, call, response, final)),
			[]string{"artifact.txt", "artifact-2.txt", "tool-call.json", "tool-result.json"}},
		{"adk-js-tool", completedTask(artifactOf("1", remark, call), artifactOf("2", response), artifactOf("3", thought, final)),
			[]string{"artifact.txt", "artifact-2.txt", "tool-call.json", "tool-result.json", "thought.txt"}},
		{
			"kagent-tool",
			kagent(completedTask(artifactOf("1", thought, remark, call, response, final, thought))),
			[]string{"artifact.txt", "thought.txt"},
		},
		{
			"many-tool-calls",
			completedTask(artifactOf("1", append(slices.Repeat([]string{call, response}, 600), final)...)),
			[]string{"artifact.txt"},
		},
		{"artifact-per-word", completedTask(words...), []string{"current_result.txt"}},
		{
			"complete-text-after-the-words",
			completedTask(append(words, `{"artifactId":"all","name":"current_result","parts":[`+final+`]}`)...),
			[]string{"current_result.txt"},
		},
		{
			"numbered-pieces",
			completedTask(artifactOf("1", `{"text":"It","metadata":{"chunk":0}}`, thought, `{"text":" is","metadata":{"chunk":1}}`,
				`{"text":" paid.","metadata":{"usage":{"tokens":3}}}`)),
			[]string{"artifact.txt", "thought.txt"},
		},
		{
			"a-model-that-reasons",
			completedTask(artifactOf("1", `{"text":"It is paid.","metadata":{"model_type":"reasoning"}}`)),
			[]string{"artifact.txt"},
		},
		{"data-after-the-text", completedTask(artifactOf("1", final, `{"data":{"tokens":7}}`)), []string{"artifact.txt", "artifact.json"}},
		{"two-agents-in-turn", completedTask(byAgent("writer", remark), byAgent("editor", final)), nil},
	}
	for _, c := range cases {
		url := startRPCAgent(t, "0.3", func(string, gjson.Result) string { return c.task })
		main := v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{ArtifactRef: &v1alpha1.ArtifactReference{Delegation: c.name}}}
		s.Create(s.RemoteAgent(url).Named(c.name).Build(), s.Delegation(c.name).Agent(c.name).Build(),
			s.Script("after-"+c.name, "now").Agent("next").Part(main).Build())
	}
	for _, c := range cases {
		got := s.AwaitPhase(c.name, v1alpha1.PhaseCompleted).Status
		var names []string
		for _, e := range got.Artifacts[:min(len(c.names), len(got.Artifacts))] {
			names = append(names, e.Name)
		}
		if got.Result.Preview != "It is paid." || !slices.Equal(names, c.names) || (c.names != nil && got.Result.Artifact != c.names[0]) {
			t.Errorf("%s: the result is %+v, and the artifacts begin with %q; want %q", c.name, got.Result, names, c.names)
		}
		s.AwaitPhase("after-"+c.name, v1alpha1.PhaseCompleted)
		if parts := next.Tasks("after-" + c.name)[0].Parts; parts[1] != "It is paid." {
			t.Errorf("%s: the next agent got %q", c.name, parts)
		}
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
	if ran := s.Plugin("", "create", "second", "--agent", s.Get("first").Spec.AgentRef.Name, "--from-artifact", "first"); ran.Code != 0 {
		t.Fatal(ran.Stderr)
	}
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
		return completedTask()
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
	ra := s.RemoteAgent(server.URL).Build()
	s.Create(ra)
	s.AwaitAgentReady(ra.Name)
	if got := s.Kubectl("get", "remoteagent", ra.Name, "-o", "jsonpath={.status.endpoint.protocolVersion}"); got != "1.0" {
		t.Errorf("the operator speaks %q; want 1.0", got)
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
	s.Kubectl("patch", "delegation", "d", "--type=merge", "-p", `{"spec":{"cancel":true}}`)
	s.AwaitReason("d", v1alpha1.ReasonCancelRefused, "Cancellation is not supported")
}

// VoltAgent and fasta2a respond only when the work is done.
func TestAgentThatHoldsItsResponseNeedsNoSetting(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	done := make(chan struct{})
	finish := sync.OnceFunc(func() { close(done) })
	url := startRPCAgent(t, "0.3", func(method string, _ gjson.Result) string {
		if method == "message/send" {
			<-done
		}
		return completedTask(artifactOf("1", `{"text":"Slow, but done."}`))
	})
	t.Cleanup(finish)
	s.Create(s.RemoteAgent(url).AttemptTimeout(0).Build(), s.Delegation("d").Build())
	s.AwaitJournal("d")
	s.Kubectl("label", "delegation", "d", "edited=meanwhile")
	const reportsAfter = 30 * time.Second
	s.AwaitWithin(reportsAfter+harness.Patience, "d", "to say that it waits", func(d *v1alpha1.Delegation) bool {
		return d.Status.Phase == v1alpha1.PhaseSending && d.Status.Reason() == v1alpha1.ReasonAgentBusy
	})
	finish()
	got := s.AwaitPhase("d", v1alpha1.PhaseCompleted).Status
	if got.Attempts != 1 || got.RecoveredBy != "" || got.Result.Preview != "Slow, but done." {
		t.Errorf("the status is %+v; want the result of one attempt", got)
	}
}

// LangGraph shows the earlier messages of a context in the history of each later task, under that task's id.
func TestLookupCancelsNoFollowUpThatRepeatsTheMessage(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	task := func(id, state, context string, age time.Duration, messages ...string) string {
		var history []map[string]any
		for _, message := range messages {
			history = append(history, map[string]any{"messageId": message, "taskId": id, "role": "ROLE_USER"})
		}
		text, _ := json.Marshal(map[string]any{"id": id, "contextId": context, "history": history,
			"status": map[string]any{"state": state, "timestamp": time.Now().Add(-age)}})
		return string(text)
	}
	var mu sync.Mutex
	var context string
	var canceled []string
	url := startRPCAgent(t, "1.0", func(method string, params gjson.Result) string {
		mu.Lock()
		defer mu.Unlock()
		if method == "ListTasks" {
			context = params.Get("contextId").Str
		}
		tasks := map[string]string{
			"first":     task("first", "completed", context, time.Minute, "m-1"),
			"duplicate": task("duplicate", "working", context, time.Second, "m-1"),
			"follow-up": task("follow-up", "working", context, time.Hour, "m-1", "m-2"),
		}
		switch id := params.Get("id").Str; method {
		case "ListTasks":
			return `"result":{"tasks":[` + tasks["follow-up"] + "," + tasks["duplicate"] + "," + tasks["first"] + `]}`
		case "CancelTask":
			canceled = append(canceled, id)
			return `"result":` + task(id, "canceled", context, 0)
		default:
			return `"result":` + tasks[id]
		}
	})
	s.Create(s.RemoteAgent(url).Build(), s.Delegation("d").MessageID("m-1").Build())
	d := s.Await("d", "to have canceled its duplicates", record.IsDone)
	mu.Lock()
	defer mu.Unlock()
	if d.Status.TaskID != "first" || !slices.Equal(canceled, []string{"duplicate"}) {
		t.Errorf("the job has task %q, and %q were canceled; want first, and only the duplicate", d.Status.TaskID, canceled)
	}
}
