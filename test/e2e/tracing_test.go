// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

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
