// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

const creatorsTraceparent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"

// This plays the worked example: a lost response, a question and its approval. The subtests run in order.
func TestMetricsLogAndEventsOfAConversation(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--lose-responses=1", "--delay=2s")
	address := harness.FreeAddress(t)
	metricsURL := "http://" + address + "/metrics"
	manager := s.StartManager("--metrics-bind-address", address, "--metrics-secure=false")
	s.Create(s.RemoteAgent(agent.URL).Build())
	s.AwaitAgentReady(harness.AgentName)

	s.Create(s.Question("job").MessageID("m-71").Build())
	asked := s.AwaitPhase("job", v1alpha1.PhaseInputRequired).Status.Questions[0].Time

	t.Run("a metric has the time of the open question", func(t *testing.T) {
		want := fmt.Sprintf("} %g", float64(asked.Unix()))
		harness.Eventually(t, harness.Patience, "a sample that ends with "+want, func(ctx context.Context) (bool, string) {
			samples := samplesWith(scrapeMetrics(ctx, metricsURL), "oldest_question_timestamp_seconds{")
			return strings.HasSuffix(samples, want), samples
		})
	})

	s.Create(s.Reply("reply", "job", "approve").MessageID("m-72").Build())
	s.AwaitPhase("reply", v1alpha1.PhaseCompleted)
	s.AwaitPhase("job", v1alpha1.PhaseCompleted)

	t.Run("the metrics count the conversation and include all documented ones", func(t *testing.T) {
		want := slices.Concat(conversationSamples(s.Namespace), documentedMetrics(t))
		harness.Eventually(t, harness.Patience, "the metrics", func(ctx context.Context) (bool, string) {
			metrics := scrapeMetrics(ctx, metricsURL)
			for _, line := range want {
				if !strings.Contains(metrics, line) {
					return false, "no " + line + " in\n" + samplesWith(metrics, "a2a_delegation")
				}
			}
			return !strings.Contains(metrics, "oldest_question"), "a question is still open"
		})
	})

	t.Run("each change has one Event", func(t *testing.T) {
		want := []string{"Completed", "InputRequired", "Recovered", "Recovering"}
		harness.Eventually(t, harness.Patience, fmt.Sprint("the Events ", want), func(context.Context) (bool, string) {
			reasons := strings.Fields(printEvents(s.In(t), `{range .items[?(@.regarding.name=="job")]}{.reason}{"\n"}{end}`))
			reasons = slices.DeleteFunc(reasons, func(reason string) bool { return reason == "Working" })
			slices.Sort(reasons)
			return slices.Equal(reasons, want), strings.Join(reasons, " ")
		})
	})

	s.Create(s.Question("gone").MessageID("m-73").Build())
	s.Delete(s.AwaitPhase("gone", v1alpha1.PhaseInputRequired))
	manager.AwaitOutput(`"msg":"deleted"`)

	t.Run("each change has one structured line in the log", func(t *testing.T) {
		lines := slices.Collect(strings.Lines(manager.Output()))
		if len(lines) > 50 {
			t.Errorf("the log has %d lines; want at most 50", len(lines))
		}

		got := loggedChanges(t, lines, s.Namespace)
		want := map[string][]string{
			"job":   {"changed Sending", "recovered", "changed InputRequired", "finished Completed"},
			"reply": {"finished Completed"},
			"gone":  {"changed InputRequired", "called CancelTask", "deleted"},
		}
		for name, changes := range want {
			if !slices.Equal(got[name], changes) {
				t.Errorf("the log of %s is %q; want %q", name, got[name], changes)
			}
		}
	})
}

func TestEventsThatNeedAUserAreWarnings(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	agents := map[string]harness.Switches{
		"asks":    {Script: "now ask=Pay?"},
		"works":   {Script: "hold"},
		"refuses": {SendStatus: http.StatusUnauthorized},
		"fails":   {SendStatus: http.StatusInternalServerError},
	}

	for name, switches := range agents {
		url := harness.StartScriptedAgent(t, switches).URL
		s.Create(
			s.RemoteAgent("").Named(name).Endpoint(url).Lookup(v1alpha1.LookupNone, shortConsistencyDelay).Build(),
			s.Delegation(name).Agent(name).Build(),
		)
	}
	s.Create(s.Delegation("no-agent").Agent("missing").Build())

	for _, want := range []string{
		"Warning InputRequired",
		"Warning AuthenticationFailed",
		"Warning OutcomeUnknown",
		"Normal WaitingForObjects",
		"Normal Working",
	} {
		awaitEventsToContain(t, s, "{range .items[*]}{.type} {.reason},{end}", want)
	}
}

// The manager dies during a send, and its successor resends. The agent gets the same trace id both times.
func TestAttemptsOfTwoManagersAreInOneTrace(t *testing.T) {
	t.Parallel()
	tests := map[string]struct {
		annotation string
		// firstSpan is a span that the first manager exports before it dies.
		firstSpan string
	}{
		"the operator starts the trace": {firstSpan: "delegation"},
		"the creator starts the trace":  {annotation: creatorsTraceparent, firstSpan: "ListTasks"},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			collector := harness.StartCollector(t)
			recorder := &messageRecorder{}
			relay := harness.StartRelay(t, harness.StartAgent(t).URL, nil, recorder.around)
			held := relay.Hold()
			d := s.Reconciliation("d").MessageID("m-1").Build()
			if tc.annotation != "" {
				d.Annotations = map[string]string{v1alpha1.TraceparentAnnotation: tc.annotation}
			}

			firstManager := s.StartTracingManager(s.StartAPIProxy(), collector)
			s.Create(s.RemoteAgent(relay.URL).AttemptTimeout(harness.Patience).Build(), d)
			harness.AwaitClosed(t, held.Arrived, "the message to be on the wire")
			firstInstance := collector.AwaitSpan(tc.firstSpan).Instance

			firstManager.Kill()
			held.Forward(t)
			s.StartTracingManager(s.StartAPIProxy(), collector)
			s.AwaitPhase("d", v1alpha1.PhaseCompleted)
			collector.AwaitSpan("lifetime")

			stored := s.Get("d").Annotations[v1alpha1.TraceparentAnnotation]
			if tc.annotation != "" && stored != tc.annotation {
				t.Fatalf("the annotation is %q; want it to stay %q", stored, tc.annotation)
			}
			traceID, rootSpanID := splitTraceparent(t, stored)
			requireOneTrace(t, collector, traceID, rootSpanID)
			requireTwoAttemptsInTrace(t, recorder.traceparents(t), traceID)

			secondInstance := collector.AwaitSpan("SendMessage").Instance
			if firstInstance == "" || firstInstance == secondInstance {
				t.Errorf("the managers' spans are of the instances %q and %q; want two names", firstInstance, secondInstance)
			}
		})
	}
}

func TestAgentGetsNoTraceparentWithoutACollector(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	recorder := &messageRecorder{}
	relay := harness.StartRelay(t, harness.StartAgent(t).URL, nil, recorder.around)
	s.StartManager()
	d := s.Reconciliation("d").Build()
	d.Annotations = map[string]string{v1alpha1.TraceparentAnnotation: creatorsTraceparent}

	s.Create(s.RemoteAgent(relay.URL).Build(), d)

	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	if got := recorder.traceparents(t); !slices.Equal(got, []string{""}) {
		t.Errorf("the messages have the traceparents %q; want one message without any", got)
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
	if d.Annotations[v1alpha1.TraceparentAnnotation] == "" {
		t.Errorf("the annotations are %v; want a traceparent", d.Annotations)
	}
	if n := proxy.DelegationWrites()[harness.AmendDelegation]; n != 1 {
		t.Errorf("the Delegation was patched %d times; want once", n)
	}
}

// conversationSamples returns the samples after one job with a lost response and one reply.
func conversationSamples(namespace string) []string {
	fill := strings.NewReplacer("AGENT", harness.AgentName, "NS", namespace).Replace
	return []string{
		fill(`a2a_delegation_attempts_total{agent="AGENT",namespace="NS",outcome="Ambiguous"} 1`),
		fill(`a2a_delegation_attempts_total{agent="AGENT",namespace="NS",outcome="Accepted"} 2`),
		fill(`a2a_delegation_finished_total{agent="AGENT",agent_namespace="NS",class="Ready",namespace="NS",phase="Completed"} 1`),
		fill(`a2a_delegation_delivery_duration_seconds_count{agent="AGENT",namespace="NS"} 2`),
		fill(`a2a_delegation_delegations{agent="AGENT",agent_namespace="NS",namespace="NS",phase="Completed"} 1`),
		fill(`a2a_delegation_agent_ready{agent="AGENT",namespace="NS"} 1`),
		fill(`a2a_delegation_calls_queued{agent="AGENT",namespace="NS"} 0`),
		`controller_runtime_max_concurrent_reconciles{controller="delegation"} 1000`,
	}
}

// documentedMetrics returns the start of a line for each gauge and counter in the documentation. Names without the
// prefix a2a are metrics of libraries, which the alerts and the dashboard use.
func documentedMetrics(t *testing.T) []string {
	t.Helper()
	tableRow := regexp.MustCompile("(?m)^\\| `([a-z_]+)` \\| (?:gauge|counter) ")

	var starts []string
	for _, match := range tableRow.FindAllStringSubmatch(readRepositoryFile(t, "docs/operate/metrics.md"), -1) {
		starts = append(starts, "\n"+match[1])
	}
	return starts
}

// scrapeMetrics returns the body at a URL, or the text of the error.
func scrapeMetrics(ctx context.Context, url string) string {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return err.Error()
	}

	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = response.Body.Close() }()

	body, err := io.ReadAll(response.Body)
	if err != nil {
		return err.Error()
	}
	return string(body)
}

// samplesWith returns the lines that contain a text, apart from the buckets of histograms.
func samplesWith(metrics, text string) string {
	lines := slices.DeleteFunc(strings.Split(metrics, "\n"), func(line string) bool {
		return !strings.Contains(line, text) || strings.Contains(line, "_bucket")
	})
	return strings.Join(lines, "\n")
}

// managerLogEntry is a line of the manager's log.
type managerLogEntry struct {
	Level      string
	Logger     string
	Msg        string
	Namespace  string
	Delegation string
	Agent      string
	MessageID  string
	TaskID     string
	Call       string
	Phase      string
	Reason     string
}

// hasKeysFor reports whether the entry names its namespace, its agent, its message and, once there is one, its task.
func (e managerLogEntry) hasKeysFor(namespace string) bool {
	namesAgent := e.Namespace == namespace && e.Agent == namespace+"/"+harness.AgentName
	namesTask := e.TaskID != "" || e.Phase == "Sending"
	return namesAgent && namesTask && e.MessageID != ""
}

// loggedChanges checks the form of each line, and returns what the log says about each Delegation.
func loggedChanges(t *testing.T, lines []string, namespace string) map[string][]string {
	t.Helper()
	changes := map[string][]string{}
	for _, line := range lines {
		var entry managerLogEntry
		if err := json.Unmarshal([]byte(line), &entry); err != nil {
			t.Errorf("want JSON in the line %s", line)
			continue
		}
		if entry.Level != "INFO" {
			t.Errorf("want the level INFO in the line %s", line)
		}

		if entry.Logger != "delegation" {
			continue
		}
		if !entry.hasKeysFor(namespace) {
			t.Errorf("want the namespace, the agent, the message and the task in the line %s", line)
		}

		if entry.Reason == "Working" {
			continue // these lines depend on timing
		}
		change := strings.TrimSpace(entry.Msg + " " + entry.Phase + entry.Call)
		// The agent may ask before or after its task was found.
		change = strings.Replace(change, "delivered InputRequired", "changed InputRequired", 1)
		changes[entry.Delegation] = append(changes[entry.Delegation], change)
	}
	return changes
}

// printEvents prints the Events of a namespace with a JSONPath template.
func printEvents(s *harness.Space, template string) string {
	return s.Kubectl("get", "events.events.k8s.io", "--output=jsonpath="+template)
}

func awaitEventsToContain(t *testing.T, s *harness.Space, template, want string) {
	t.Helper()
	harness.Eventually(t, harness.Patience, "an Event with "+want, func(context.Context) (bool, string) {
		events := printEvents(s, template)
		return strings.Contains(events, want), events
	})
}

func splitTraceparent(t *testing.T, traceparent string) (traceID, spanID string) {
	t.Helper()
	fields := strings.Split(traceparent, "-")
	if len(fields) != 4 {
		t.Fatalf("the traceparent is %q; want four fields", traceparent)
	}
	return fields[1], fields[2]
}

// requireOneTrace requires all spans of the Delegation d to be in one trace, below its root span.
func requireOneTrace(t *testing.T, collector *harness.Collector, traceID, rootSpanID string) {
	t.Helper()
	counts := map[string]int{}
	for _, span := range collector.Spans() {
		counts[span.Name]++

		if got := hex.EncodeToString(span.TraceId); got != traceID {
			t.Errorf("span %s is in trace %s; want %s", span.Name, got, traceID)
		}
		isRoot := hex.EncodeToString(span.SpanId) == rootSpanID
		if parent := hex.EncodeToString(span.ParentSpanId); !isRoot && parent != rootSpanID {
			t.Errorf("span %s has the parent %s; want the annotation's span %s", span.Name, parent, rootSpanID)
		}
		if got := span.Attribute("delegation.name"); got != "d" {
			t.Errorf("span %s is of Delegation %q; want d", span.Name, got)
		}
	}

	for _, name := range []string{"lifetime", "SendMessage"} {
		if counts[name] != 1 {
			t.Errorf("the spans are %v; want one %s", counts, name)
		}
	}
}

func requireTwoAttemptsInTrace(t *testing.T, traceparents []string, traceID string) {
	t.Helper()
	if len(traceparents) != 2 || traceparents[0] == traceparents[1] {
		t.Errorf("the traceparents are %q; want one for each of two attempts", traceparents)
	}

	for _, traceparent := range traceparents {
		if !strings.HasPrefix(traceparent, "00-"+traceID+"-") || !strings.HasSuffix(traceparent, "-01") {
			t.Errorf("the traceparent is %q; want a sampled one of trace %s", traceparent, traceID)
		}
	}
}

// messageRecorder notes the messages on their way to an agent, in the order in which they pass.
type messageRecorder struct {
	mu       sync.Mutex
	messages []recordedMessage
}

type recordedMessage struct {
	id          string
	params      string
	traceparent string
}

func (m *messageRecorder) around(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		call := readCall(r)
		if call.Get("method").Str == harness.SendMessage {
			m.add(recordedMessage{
				id:          call.Get("params.message.messageId").Str,
				params:      call.Get("params").Raw,
				traceparent: r.Header.Get("traceparent"),
			})
		}
		next.ServeHTTP(w, r)
	})
}

func (m *messageRecorder) add(message recordedMessage) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.messages = append(m.messages, message)
}

func (m *messageRecorder) recorded() []recordedMessage {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.messages)
}

// traceparents returns that header of each message. It checks that the bodies are equal, and say nothing about the trace.
func (m *messageRecorder) traceparents(t *testing.T) []string {
	t.Helper()
	messages := m.recorded()

	var headers []string
	for _, message := range messages {
		if message.params != messages[0].params {
			t.Errorf("a message has the body %s; want that of the first, %s", message.params, messages[0].params)
		}
		if strings.Contains(message.params, "traceparent") {
			t.Errorf("a message has the body %s; want no traceparent in it", message.params)
		}
		headers = append(headers, message.traceparent)
	}
	return headers
}
