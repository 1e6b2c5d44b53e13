// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"context"
	"fmt"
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

const subscribeToTask = "SubscribeToTask"

// A stream updates the status long before the next poll, and costs no extra write.
func TestStreamUpdatesTheStatus(t *testing.T) {
	t.Parallel()
	tests := map[string]func(s *harness.Space, url string) *harness.RemoteAgentBuilder{
		"Auto subscribes if the card offers streaming": func(s *harness.Space, url string) *harness.RemoteAgentBuilder {
			return s.RemoteAgent(url).Mode(v1alpha1.UpdatesAuto)
		},
		"Subscribe needs no card": func(s *harness.Space, url string) *harness.RemoteAgentBuilder {
			return s.RemoteAgent("").Endpoint(url + "/a2a").Mode(v1alpha1.UpdatesSubscribe)
		},
	}
	for name, remoteAgent := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			streams := startStreamProxy(t, harness.StartAgent(t, "--delay=6s").URL, nil)
			apiProxy := s.StartAPIProxy()
			s.StartManagerBehind(apiProxy)
			s.Create(withoutPolls(remoteAgent(s, streams.URL)).Build())
			s.AwaitAgentReady(harness.AgentName)

			s.Create(s.Reconciliation("d").MessageID("m-1").Build())

			s.AwaitPhase("d", v1alpha1.PhaseCompleted)
			streams.requireSubscriptions(t, 1)

			writes := apiProxy.DelegationWrites()
			if len(writes) != 2 || writes[harness.AmendDelegation] != 1 {
				t.Errorf("the writes are %v; want one of the journal, and otherwise only the status", writes)
			}
			// The agent has four updates: submitted, working, its tools' results and completed. A poll may miss some.
			if n := writes[harness.UpdateStatus]; n > 4 {
				t.Errorf("the status was written %d times; want at most one for each of the agent's 4 updates", n)
			}
		})
	}
}

// This is the control for the other tests: without a stream, the update doesn't arrive.
func TestPollHasNoStreams(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	streams := startStreamProxy(t, harness.StartAgent(t, "--delay=1s").URL, nil)
	s.StartManager()

	s.Create(withoutPolls(s.RemoteAgent(streams.URL)).Build(), s.Reconciliation("d").MessageID("m-1").Build())

	awaitTaskInStatus(t, s, "d")
	s.Remains("d", 5*time.Second, "not to be finished", func(d *v1alpha1.Delegation) bool { return !d.Status.Phase.Finished() })
	streams.requireSubscriptions(t, 0)
}

// Forged, repeated, late or reordered events cause polls, but no write.
func TestStreamEventsAreNotBelieved(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	streams := startStreamProxy(t, harness.StartAgent(t, "--delay=10m").URL, streamForgedEvents)
	apiProxy := s.StartAPIProxy()
	s.StartManagerBehind(apiProxy)
	s.Create(streamOnlyAgent(s, streams.URL), s.Reconciliation("d").MessageID("m-1").Build())
	awaitTaskInStatus(t, s, "d")
	streams.awaitCalls(t, "GetTask", 2) // the first poll may change the status
	writesBefore := apiProxy.DelegationWrites()

	began := time.Now()
	streams.awaitCalls(t, "GetTask", streams.countCalls("GetTask")+13)

	if elapsed := time.Since(began); elapsed < 3*time.Second {
		t.Errorf("13 polls within %s; want at most four a second", elapsed)
	}
	if writes := apiProxy.DelegationWrites(); !maps.Equal(writes, writesBefore) {
		t.Errorf("the writes to Delegations are %v; want %v, as before the events", writes, writesBefore)
	}
	if d := s.Get("d"); d.Status.Phase.Finished() {
		t.Errorf("%s; want no forged event to finish it", harness.Describe(d))
	}
}

func TestBrokenStreamIsOpenedAgainAndMissesNoChange(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--delay=10m")
	streams := startStreamProxy(t, agent.URL, nil)
	s.StartManager()
	s.Create(streamOnlyAgent(s, streams.URL), s.Reconciliation("d").MessageID("m-1").Build())
	streams.awaitCalls(t, subscribeToTask, 1)

	streams.CloseClientConnections()
	streams.awaitCalls(t, subscribeToTask, 2)
	agent.CancelTask(s.Get("d").Status.TaskID)

	requireAttemptCount(t, s.AwaitPhase("d", v1alpha1.PhaseCanceled), 1)
}

func TestAgentThatRestartsDuringAStreamStreamsItsNextTask(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	listen := "--listen=" + harness.FreeAddress(t)
	agent := harness.StartAgent(t, "--delay=10m", listen)
	streams := startStreamProxy(t, agent.URL, nil)
	s.StartManager()
	s.Create(streamOnlyAgent(s, streams.URL), s.Reconciliation("lost").Build())
	streams.awaitCalls(t, subscribeToTask, 1)

	agent.Kill()
	harness.StartAgent(t, "--delay=2s", listen)
	s.Create(s.Reconciliation("next").Build())

	s.AwaitPhase("next", v1alpha1.PhaseCompleted)
}

// withoutPolls makes the poll interval longer than any test waits.
func withoutPolls(remoteAgent *harness.RemoteAgentBuilder) *harness.RemoteAgentBuilder {
	return remoteAgent.Poll(pollIntervalBeyondTest, pollIntervalBeyondTest)
}

// streamOnlyAgent returns a RemoteAgent at which only a stream can bring an update in time.
func streamOnlyAgent(s *harness.Space, url string) *v1alpha1.RemoteAgent {
	return withoutPolls(s.RemoteAgent(url)).Mode(v1alpha1.UpdatesAuto).Build()
}

// subscriptionHandler responds to the SubscribeToTask call with an id.
type subscriptionHandler func(w http.ResponseWriter, r *http.Request, callID string)

// streamForgedEvents sends fifty events a second about another task, in no sensible order.
func streamForgedEvents(w http.ResponseWriter, r *http.Request, callID string) {
	const event = `data: {"jsonrpc":"2.0","id":%q,"result":{"statusUpdate":{"taskId":"x","contextId":"x",` +
		`"status":{"state":"TASK_STATE_%s","timestamp":"2020-01-01T00:00:00Z"}}}}` + "\n\n"
	states := []string{"COMPLETED", "WORKING", "SUBMITTED", "COMPLETED", "INPUT_REQUIRED", "SUBMITTED", "FAILED", "WORKING"}
	ticker := time.NewTicker(20 * time.Millisecond)
	defer ticker.Stop()

	w.Header().Set("Content-Type", "text/event-stream")
	for i := 0; r.Context().Err() == nil; i++ {
		_, _ = fmt.Fprintf(w, event, callID, states[i%len(states)])
		w.(http.Flusher).Flush()
		<-ticker.C
	}
}

// streamProxy is a proxy for an agent's streams. It counts the calls of each JSON-RPC method.
type streamProxy struct {
	*httptest.Server
	agent     http.Handler
	subscribe subscriptionHandler

	mu    sync.Mutex
	calls map[string]int
}

// startStreamProxy runs a proxy until the test ends. Unless subscribe is nil, it handles subscriptions instead of the agent.
func startStreamProxy(t *testing.T, agentURL string, subscribe subscriptionHandler) *streamProxy {
	t.Helper()
	target, err := url.Parse(agentURL)
	if err != nil {
		t.Fatal(err)
	}

	agent := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(target)
			r.Out.Host = r.In.Host // the card then names the proxy
		},
		FlushInterval: -1,
		ErrorHandler:  func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
	}

	proxy := &streamProxy{agent: agent, subscribe: subscribe, calls: map[string]int{}}
	proxy.Server = httptest.NewServer(proxy)
	t.Cleanup(func() {
		proxy.CloseClientConnections()
		proxy.Close()
	})
	return proxy
}

// ServeHTTP implements http.Handler.
func (p *streamProxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	call := readCall(r)
	method := call.Get("method").Str

	p.mu.Lock()
	p.calls[method]++
	p.mu.Unlock()

	if method == subscribeToTask && p.subscribe != nil {
		p.subscribe(w, r, call.Get("id").Str)
		return
	}
	p.agent.ServeHTTP(w, r)
}

func (p *streamProxy) countCalls(method string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.calls[method]
}

func (p *streamProxy) awaitCalls(t *testing.T, method string, want int) {
	t.Helper()
	harness.Eventually(t, harness.Patience, fmt.Sprintf("%d calls of %s", want, method), func(context.Context) (bool, string) {
		got := p.countCalls(method)
		return got >= want, fmt.Sprint(got)
	})
}

func (p *streamProxy) requireSubscriptions(t *testing.T, want int) {
	t.Helper()
	if got := p.countCalls(subscribeToTask); got != want {
		t.Errorf("%d subscriptions; want %d", got, want)
	}
}
