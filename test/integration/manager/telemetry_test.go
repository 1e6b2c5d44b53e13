// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// TestMetricsLogAndEventsOfAConversation plays the worked example: a lost response, a question and its approval.
func TestMetricsLogAndEventsOfAConversation(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--lose-responses=1", "--delay=2s")
	address := harness.FreeAddress(t)
	manager := s.StartManager("--metrics-bind-address", address, "--metrics-secure=false")
	s.Create(s.RemoteAgent(agent.URL).Build())
	s.AwaitAgentReady(harness.AgentName)
	s.Create(s.Question("q").MessageID("m-71").Build())
	asked := s.AwaitPhase("q", v1alpha1.PhaseInputRequired).Status.Questions[0].Time
	harness.Eventually(t, harness.Patience, "the time of the open question", func(ctx context.Context) (bool, string) {
		text := grep(page(ctx, "http://"+address+"/metrics"), "oldest_question_timestamp_seconds{")
		return strings.HasSuffix(text, fmt.Sprintf("} %g", float64(asked.Unix()))), text
	})
	s.Create(s.Reply("a", "q", "approve").MessageID("m-72").Build())
	s.AwaitPhase("a", v1alpha1.PhaseCompleted)
	s.AwaitPhase("q", v1alpha1.PhaseCompleted)
	requireMetrics(t, s, "http://"+address+"/metrics")
	requireEvents(t, s)
	s.Create(s.Question("gone").MessageID("m-73").Build())
	s.Delete(s.AwaitPhase("gone", v1alpha1.PhaseInputRequired))
	requireLog(t, s, manager)
}

func requireMetrics(t *testing.T, s *harness.Space, url string) {
	t.Helper()
	of := fmt.Sprintf(`agent=%q,%%snamespace=%q`, harness.AgentName, s.Namespace)
	with := func(name, more string) string { return name + "{" + fmt.Sprintf(of, more) }
	want := []string{
		with("a2a_delegation_attempts_total", "") + `,outcome="Ambiguous"} 1`,
		with("a2a_delegation_attempts_total", "") + `,outcome="Accepted"} 2`,
		with("a2a_delegation_finished_total", fmt.Sprintf(`agent_namespace=%q,class="Ready",`, s.Namespace)) + `,phase="Completed"} 1`,
		with("a2a_delegation_delivery_duration_seconds_count", "") + "} 2",
		with("a2a_delegation_delegations", fmt.Sprintf("agent_namespace=%q,", s.Namespace)) + `,phase="Completed"} 1`,
		with("a2a_delegation_agent_ready", "") + "} 1",
		with("a2a_delegation_calls_queued", "") + "} 0",
		`controller_runtime_max_concurrent_reconciles{controller="delegation"} 1000`,
	}
	document, err := os.ReadFile(filepath.Join(harness.Root(t), "docs/operate/metrics.md"))
	if err != nil {
		t.Fatal(err)
	}
	// Names without the prefix a2a are metrics of libraries, which the alerts and the dashboard use.
	for _, m := range regexp.MustCompile("(?m)^\\| `([a-z_]+)` \\| (?:gauge|counter) ").FindAllStringSubmatch(string(document), -1) {
		want = append(want, "\n"+m[1])
	}
	harness.Eventually(t, harness.Patience, "the metrics", func(ctx context.Context) (bool, string) {
		text := page(ctx, url)
		for _, line := range want {
			if !strings.Contains(text, line) {
				return false, "no " + line + " in\n" + grep(text, "a2a_delegation")
			}
		}
		return !strings.Contains(text, "oldest_question"), "a question is still open"
	})
}

// page returns the body at a URL, or the text of the error.
func page(ctx context.Context, url string) string {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return err.Error()
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return err.Error()
	}
	return string(text)
}

func grep(text, word string) string {
	lines := slices.DeleteFunc(strings.Split(text, "\n"), func(l string) bool {
		return !strings.Contains(l, word) || strings.Contains(l, "_bucket")
	})
	return strings.Join(lines, "\n")
}

// requireLog requires one structured line for each change.
func requireLog(t *testing.T, s *harness.Space, manager *harness.Process) {
	t.Helper()
	manager.AwaitOutput(`"msg":"deleted"`)
	got, lines := map[string][]string{}, 0
	for line := range strings.Lines(manager.Output()) {
		lines++
		var entry struct{ Level, Logger, Msg, Namespace, Delegation, Agent, MessageID, TaskID, Call, Phase, Reason string }
		if err := json.Unmarshal([]byte(line), &entry); err != nil {
			t.Errorf("no JSON: %s", line)
			continue
		}
		if entry.Level != "INFO" {
			t.Errorf("unexpected level in the log: %s", line)
		}
		if entry.Logger != "delegation" {
			continue
		}
		if entry.Namespace != s.Namespace || entry.Agent != s.Namespace+"/"+harness.AgentName || entry.MessageID == "" ||
			(entry.TaskID == "" && entry.Phase != "Sending") {
			t.Errorf("a key is missing: %s", line)
		}
		if entry.Reason != "Working" { // these lines depend on timing
			// The agent may ask before or after its task was found.
			seen := strings.TrimSpace(entry.Msg + " " + entry.Phase + entry.Call)
			got[entry.Delegation] = append(got[entry.Delegation], strings.Replace(seen, "delivered InputRequired", "changed InputRequired", 1))
		}
	}
	want := map[string][]string{
		"q":    {"changed Sending", "recovered", "changed InputRequired", "finished Completed"},
		"a":    {"finished Completed"},
		"gone": {"changed InputRequired", "called CancelTask", "deleted"},
	}
	for name, messages := range want {
		if !slices.Equal(got[name], messages) {
			t.Errorf("the log of %s: %q, want %q", name, got[name], messages)
		}
	}
	if lines > 50 {
		t.Errorf("the log has %d lines, want at most 50", lines)
	}
}

// requireEvents requires one Event for each change.
func requireEvents(t *testing.T, s *harness.Space) {
	t.Helper()
	harness.Eventually(t, harness.Patience, "the Events", func(context.Context) (bool, string) {
		text := s.Kubectl("get", "events.events.k8s.io", "-o", `jsonpath={range .items[?(@.regarding.name=="q")]}{.reason}{"\n"}{end}`)
		reasons := slices.Sorted(slices.Values(strings.Fields(text)))
		reasons = slices.DeleteFunc(reasons, func(r string) bool { return r == "Working" })
		return slices.Equal(reasons, []string{"Completed", "InputRequired", "Recovered", "Recovering"}), strings.Join(reasons, " ")
	})
}

func TestEventsThatNeedAUserAreWarnings(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	for name, switches := range map[string]harness.Switches{
		"asks":    {Script: "now ask=Pay?"},
		"works":   {Script: "hold"},
		"refuses": {SendStatus: http.StatusUnauthorized},
		"fails":   {SendStatus: http.StatusInternalServerError},
	} {
		url := harness.StartScriptedAgent(t, switches).URL
		agent := s.RemoteAgent("").Named(name).Endpoint(url).Lookup(v1alpha1.LookupNone, shortConsistencyDelay)
		s.Create(agent.Build(), s.Delegation(name).Agent(name).Build())
	}
	s.Create(s.Delegation("no-agent").Agent("missing").Build())
	for _, want := range []string{
		"Warning InputRequired", "Warning AuthenticationFailed", "Warning OutcomeUnknown",
		"Normal WaitingForObjects", "Normal Working",
	} {
		harness.Eventually(t, harness.Patience, "the Event "+want, func(context.Context) (bool, string) {
			events := s.Kubectl("get", "events.events.k8s.io", "-o", `jsonpath={range .items[*]}{.type} {.reason},{end}`)
			return strings.Contains(events, want), events
		})
	}
}

// messageRecorder notes the headers and the bodies of messages on their way to an agent.
type messageRecorder struct {
	mu      sync.Mutex
	parents []string
	bodies  []string
}

func (w *messageRecorder) around(next http.Handler) http.Handler {
	return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return // the manager was killed
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		var call struct {
			Method string
			Params json.RawMessage
		}
		if json.Unmarshal(body, &call) == nil && call.Method == harness.SendMessage {
			w.mu.Lock()
			w.parents, w.bodies = append(w.parents, r.Header.Get("traceparent")), append(w.bodies, string(call.Params))
			w.mu.Unlock()
		}
		next.ServeHTTP(rw, r)
	})
}

// seen returns the traceparents of the messages, and checks that all bodies were equal.
func (w *messageRecorder) seen(t *testing.T) []string {
	t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, b := range w.bodies {
		if b != w.bodies[0] || strings.Contains(b, "traceparent") {
			t.Errorf("bodies differ, or hold the trace: %s, %s", w.bodies[0], b)
		}
	}
	return append([]string(nil), w.parents...)
}

// The manager dies during a send, and its successor resends. The agent gets the same trace id both times.
func TestOneTrace(t *testing.T) {
	t.Parallel()
	const given, parent = "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331"
	for _, c := range []struct{ name, annotation, firstSpan string }{
		{"started by the operator", "", "delegation"},
		{"started by the creator", "00-" + given + "-" + parent + "-01", "ListTasks"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s, w, collector := cluster.Space(t), &messageRecorder{}, harness.StartCollector(t)
			agent := harness.StartAgent(t)
			relay := harness.StartRelay(t, agent.URL, nil, w.around)
			held := relay.Hold()
			d := s.Reconciliation("d").MessageID("m-1").Build()
			if c.annotation != "" {
				d.Annotations = map[string]string{v1alpha1.TraceparentAnnotation: c.annotation}
			}
			first := s.StartTracingManager(s.StartAPIProxy(), collector)
			s.Create(s.RemoteAgent(relay.URL).AttemptTimeout(harness.Patience).Build(), d)
			harness.AwaitClosed(t, held.Arrived, "the message to be on the wire")
			early := collector.AwaitSpan(c.firstSpan)
			first.Kill()
			held.Forward(t)
			s.StartTracingManager(s.StartAPIProxy(), collector)
			s.AwaitPhase("d", v1alpha1.PhaseCompleted)
			collector.AwaitSpan("lifetime")
			stored := s.Get("d").Annotations[v1alpha1.TraceparentAnnotation]
			fields := strings.Split(stored, "-")
			if len(fields) != 4 || c.annotation != "" && stored != c.annotation {
				t.Fatalf("the annotation is %q, and was %q", stored, c.annotation)
			}
			trace, root := fields[1], fields[2]
			requireOneTrace(t, collector, trace, root)
			if again := collector.AwaitSpan("SendMessage"); again.Instance == early.Instance || early.Instance == "" {
				t.Errorf("the spans of two processes are of %q and %q", early.Instance, again.Instance)
			}
			parents := w.seen(t)
			if len(parents) != 2 || parents[0] == parents[1] {
				t.Errorf("traceparents %q, want one of each of two attempts", parents)
			}
			for _, p := range parents {
				if !strings.HasPrefix(p, "00-"+trace+"-") || !strings.HasSuffix(p, "-01") {
					t.Errorf("traceparent %q is not of trace %s", p, trace)
				}
			}
		})
	}
}

// requireOneTrace requires all spans of a Delegation to be in one trace, below its root span.
func requireOneTrace(t *testing.T, collector *harness.Collector, trace, root string) {
	t.Helper()
	names := map[string]int{}
	for _, span := range collector.Spans() {
		names[span.Name]++
		if got := hex.EncodeToString(span.TraceId); got != trace {
			t.Errorf("span %s is in trace %s, want %s", span.Name, got, trace)
		}
		if hex.EncodeToString(span.SpanId) != root && hex.EncodeToString(span.ParentSpanId) != root {
			t.Errorf("span %s is not below the span of the annotation", span.Name)
		}
		if got := span.Attribute("delegation.name"); got != "d" {
			t.Errorf("span %s is of Delegation %q", span.Name, got)
		}
	}
	for name, want := range map[string]int{"lifetime": 1, "SendMessage": 1} {
		if names[name] != want {
			t.Errorf("%d spans %s, want %d; spans %v", names[name], name, want, names)
		}
	}
}

// Without a collector the agent gets no traceparent, even if the Delegation has the annotation.
func TestNoTrace(t *testing.T) {
	t.Parallel()
	s, w := cluster.Space(t), &messageRecorder{}
	relay := harness.StartRelay(t, harness.StartAgent(t).URL, nil, w.around)
	s.StartManager()
	d := s.Reconciliation("d").Build()
	d.Annotations = map[string]string{v1alpha1.TraceparentAnnotation: "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"}
	s.Create(s.RemoteAgent(relay.URL).Build(), d)
	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	if parents := w.seen(t); len(parents) != 1 || parents[0] != "" {
		t.Errorf("traceparents %q, want none", parents)
	}
}

func TestTraceparentIsWrittenWithTheJournal(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	proxy := s.StartAPIProxy()
	s.StartTracingManager(proxy, harness.StartCollector(t))
	s.Create(s.RemoteAgent(harness.StartAgent(t).URL).Build())
	s.AwaitAgentReady(harness.AgentName)
	s.Create(s.Reconciliation("d").Build())
	d := s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	if writes := proxy.DelegationWrites(); d.Annotations[v1alpha1.TraceparentAnnotation] == "" || writes[harness.AmendDelegation] != 1 {
		t.Errorf("annotations %v after writes %v; want a traceparent after one patch", d.Annotations, writes)
	}
}
