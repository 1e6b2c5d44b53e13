// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

const (
	subscribeToTask = "SubscribeToTask"
	// rarely is longer than any test waits, so only a stream can bring an update in time.
	rarely = 10 * time.Minute
)

// streamProxy is a proxy for an agent's streams.
type streamProxy struct {
	*httptest.Server
	t     *testing.T
	proxy http.Handler
	mu    sync.Mutex
	// replace handles subscriptions instead of the agent. calls counts the JSON-RPC methods.
	replace func(w http.ResponseWriter, r *http.Request, id string)
	calls   map[string]int
}

func newStreamProxy(t *testing.T, agent string) *streamProxy {
	t.Helper()
	target, err := url.Parse(agent)
	if err != nil {
		t.Fatal(err)
	}
	d := &streamProxy{t: t, calls: map[string]int{}, proxy: &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(target)
			r.Out.Host = r.In.Host // the card then names the proxy
		},
		FlushInterval: -1,
		ErrorHandler:  func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
	}}
	d.Server = httptest.NewServer(d)
	t.Cleanup(func() {
		d.CloseClientConnections()
		d.Close()
	})
	return d
}

// ServeHTTP implements http.Handler.
func (d *streamProxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	var call struct{ ID, Method string }
	_ = json.Unmarshal(body, &call) // a request for the card has no method
	d.mu.Lock()
	d.calls[call.Method]++
	replace := d.replace
	d.mu.Unlock()
	if call.Method == subscribeToTask && replace != nil {
		replace(w, r, call.ID)
		return
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	d.proxy.ServeHTTP(w, r)
}

func (d *streamProxy) called(method string) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.calls[method]
}

func (d *streamProxy) await(method string, n int) {
	d.t.Helper()
	harness.Eventually(d.t, harness.Patience, fmt.Sprintf("%d calls of %s", n, method), func(context.Context) (bool, string) {
		got := d.called(method)
		return got >= n, fmt.Sprint(got)
	})
}

// A stream updates the status long before the next poll, and costs no extra write.
func TestStreamUpdatesTheStatus(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		mode v1alpha1.UpdateMode
		hand bool
	}{
		{"card offers streaming", v1alpha1.UpdatesAuto, false},
		{"without a card", v1alpha1.UpdatesSubscribe, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			d := newStreamProxy(t, harness.StartAgent(t, "--delay=6s").URL)
			proxy := s.StartAPIProxy()
			s.StartManagerBehind(proxy)
			ra := s.RemoteAgent(d.URL).Mode(c.mode).Poll(rarely, rarely)
			if c.hand {
				ra.Endpoint(d.URL + "/a2a")
			}
			s.Create(ra.Build())
			s.AwaitAgentReady(harness.AgentName)
			s.Create(s.Reconciliation("d").MessageID("m-1").Build())
			s.AwaitPhase("d", v1alpha1.PhaseCompleted)
			// Journal; bound, working, finished. A busy machine may miss the state working.
			if n := proxy.DelegationWrites(); n[harness.AmendDelegation] != 1 || n[harness.UpdateStatus] > 3 || len(n) != 2 {
				t.Errorf("the writes are %v; want the journal, and at most 3 of the status", n)
			}
			if n := d.called(subscribeToTask); n != 1 {
				t.Errorf("%d subscriptions, want 1", n)
			}
		})
	}
}

// This is the control for the other tests: without a stream, the update doesn't arrive.
func TestPollHasNoStreams(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	d := newStreamProxy(t, harness.StartAgent(t, "--delay=1s").URL)
	s.StartManager()
	s.Create(s.RemoteAgent(d.URL).Poll(rarely, rarely).Build(), s.Reconciliation("d").MessageID("m-1").Build())
	s.Await("d", "to be bound", func(d *v1alpha1.Delegation) bool { return d.Status.TaskID != "" })
	s.Remains("d", 5*time.Second, "not to be finished", func(d *v1alpha1.Delegation) bool { return !d.Status.Phase.Finished() })
	if n := d.called(subscribeToTask); n != 0 {
		t.Errorf("%d subscriptions, want none", n)
	}
}

// Forged, repeated, late or reordered events cause polls, but no write.
func TestStreamEventsAreNotBelieved(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	d := newStreamProxy(t, harness.StartAgent(t, "--delay=10m").URL)

	d.replace = func(w http.ResponseWriter, r *http.Request, id string) {
		w.Header().Set("Content-Type", "text/event-stream")
		states := []string{"COMPLETED", "WORKING", "SUBMITTED", "COMPLETED", "INPUT_REQUIRED", "SUBMITTED", "FAILED", "WORKING"}
		tick := time.NewTicker(20 * time.Millisecond)
		defer tick.Stop()
		for i := 0; r.Context().Err() == nil; i++ {
			_, _ = fmt.Fprintf(w,
				`data: {"jsonrpc":"2.0","id":%q,"result":{"statusUpdate":{"taskId":"x","contextId":"x",`+
					`"status":{"state":"TASK_STATE_%s","timestamp":"2020-01-01T00:00:00Z"}}}}`+"\n\n",
				id, states[i%len(states)])
			w.(http.Flusher).Flush()
			<-tick.C
		}

	}
	proxy := s.StartAPIProxy()
	s.StartManagerBehind(proxy)
	s.Create(s.RemoteAgent(d.URL).Mode(v1alpha1.UpdatesAuto).Poll(rarely, rarely).Build(), s.Reconciliation("d").MessageID("m-1").Build())
	s.Await("d", "to be bound", func(d *v1alpha1.Delegation) bool { return d.Status.TaskID != "" })
	d.await("GetTask", 2) // the first poll may change the status
	before := proxy.DelegationWrites()
	// Fifty events come each second, and the operator polls at most four times a second.
	began, polls := time.Now(), d.called("GetTask")
	if d.await("GetTask", polls+13); time.Since(began) < 3*time.Second {
		t.Errorf("13 polls within %s", time.Since(began))
	}
	if after := proxy.DelegationWrites(); !maps.Equal(before, after) {
		t.Errorf("writes to Delegations: %v; before the events %v", after, before)
	}
	if got := s.Get("d"); got.Status.Phase.Finished() {
		t.Errorf("a forged event changed the status: %s", harness.Describe(got))
	}
}

// The stream breaks. The operator subscribes again and misses no change.
func TestStreamGoesOnAfterACrash(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--delay=10m")
	d := newStreamProxy(t, agent.URL)
	s.StartManager()
	s.Create(s.RemoteAgent(d.URL).Mode(v1alpha1.UpdatesAuto).Poll(rarely, rarely).Build(), s.Reconciliation("d").MessageID("m-1").Build())
	d.await(subscribeToTask, 1)
	d.CloseClientConnections()
	d.await(subscribeToTask, 2)
	agent.CancelTask(s.Get("d").Status.TaskID)
	s.AwaitPhase("d", v1alpha1.PhaseCanceled)
	if got := s.Get("d"); got.Status.Attempts != 1 {
		t.Errorf("%d attempts, want 1", got.Status.Attempts)
	}
}

// The agent restarts during a stream. The operator subscribes to its next task.
func TestStreamsOfARestartedAgent(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	listen := "--listen=" + harness.FreeAddress(t)
	first := harness.StartAgent(t, "--delay=10m", listen)
	d := newStreamProxy(t, first.URL)
	s.StartManager()
	s.Create(s.RemoteAgent(d.URL).Mode(v1alpha1.UpdatesAuto).Poll(rarely, rarely).Build(), s.Reconciliation("lost").Build())
	d.await(subscribeToTask, 1)
	first.Kill()
	harness.StartAgent(t, "--delay=2s", listen)
	s.Create(s.Reconciliation("next").Build())
	s.AwaitPhase("next", v1alpha1.PhaseCompleted)
}
