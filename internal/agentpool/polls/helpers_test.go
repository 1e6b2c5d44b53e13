// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package polls

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/ratelimit"
	"github.com/delegation-dev/delegation-operator/test/util/pipe"
)

const (
	minPoll = 2 * time.Second
	maxPoll = 30 * time.Second
)

// polledTask returns a running task of the Delegation with the given name.
func polledTask(name, taskID string) Task {
	return Task{
		Name:       types.NamespacedName{Namespace: "books", Name: name},
		UID:        types.UID(name),
		ID:         taskID,
		State:      v1alpha1.TaskStateWorking,
		AgentID:    "finance",
		Limiter:    ratelimit.NewLimiter(120_000),
		MaxStreams: 1000,
		Updates: v1alpha1.Updates{
			PollInterval:    metav1.Duration{Duration: minPoll},
			MaxPollInterval: metav1.Duration{Duration: maxPoll},
		},
	}
}

func accepted(task wire.Task) wire.Result {
	return wire.Result{Outcome: wire.Accepted, Task: &task}
}

// pollLoop polls the tasks of a fakeAgent as the controller does.
type pollLoop struct {
	*Planner
	t      *testing.T
	agent  *fakeAgent
	client *agentclient.Client

	mu      sync.Mutex
	pending map[types.NamespacedName]*pendingReconcile
	tasks   map[types.NamespacedName]Task
}

type pendingReconcile struct {
	at    time.Time
	timer *time.Timer
}

// inPollLoop runs a test in virtual time.
func inPollLoop(t *testing.T, test func(*testing.T, *pollLoop)) {
	t.Helper()

	synctest.Test(t, func(t *testing.T) {
		loop := &pollLoop{
			t:       t,
			agent:   newFakeAgent(t),
			pending: map[types.NamespacedName]*pendingReconcile{},
			tasks:   map[types.NamespacedName]Task{},
		}
		loop.connect(t)

		loop.Planner = &Planner{Clock: clock.RealClock{}, MaxStreams: 100, MaxStreamsPerNamespace: 100, Enqueue: loop.enqueue}
		go func() { _ = loop.Start(t.Context()) }()
		synctest.Wait()

		test(t, loop)
	})
}

// connect gives the loop a new client of the agent.
func (l *pollLoop) connect(t *testing.T) {
	t.Helper()

	client, err := agentclient.New(agentclient.Config{
		Network:   agentclient.Network{DialContext: pipe.Serve(t, l.agent)},
		Interface: v1alpha1.AgentInterface{URL: "http://finance.example.com/a2a", ProtocolBinding: "JSONRPC", ProtocolVersion: "1.0"},
	})
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(client.Close)
	l.client = client
}

// start creates a task at the agent, and follows it.
func (l *pollLoop) start(task Task) Task {
	l.agent.setState(task.ID, task.State)
	return l.follow(task)
}

// follow reconciles a task with the current client from now on. It returns the task with that client.
func (l *pollLoop) follow(task Task) Task {
	task.Client = l.client
	l.store(task)
	l.reconcile(task.Name)
	return task
}

func (l *pollLoop) store(task Task) {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.tasks[task.Name] = task
}

// enqueue schedules a reconcile, and deduplicates like a work queue. As with a real queue, it starts a moment later.
func (l *pollLoop) enqueue(name types.NamespacedName, after time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()

	after += time.Millisecond
	at := time.Now().Add(after)
	if pending := l.pending[name]; pending != nil {
		if !at.Before(pending.at) {
			return
		}
		pending.timer.Stop()
	}

	l.pending[name] = &pendingReconcile{at: at, timer: time.AfterFunc(after, func() { l.reconcile(name) })}
}

func (l *pollLoop) reconcile(name types.NamespacedName) {
	l.mu.Lock()
	delete(l.pending, name)
	task := l.tasks[name]
	l.mu.Unlock()

	next := l.Track(task)
	if !time.Now().Before(next) {
		task = l.poll(task)
		next = l.Track(task)
	}

	if task.State.Terminal() {
		l.Forget(task.UID)
		return
	}
	l.enqueue(name, time.Until(next))
}

// poll returns the task with the state that the agent reports.
func (l *pollLoop) poll(task Task) Task {
	start := time.Now()
	result := task.Client.GetTask(l.t.Context(), task.ID)
	l.Polled(task.UID, start, result)

	if result.Task != nil {
		task.State = result.Task.State
		l.store(task)
	}
	return task
}

// wait lets virtual time pass, and then waits for what happens immediately.
func (l *pollLoop) wait(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// fakeAgent serves tasks that a test changes, and streams their changes.
type fakeAgent struct {
	t *testing.T
	// streamError, if set, is the JSON-RPC error that is returned instead of a stream.
	streamError string
	// endsStreams is true if streams end immediately.
	endsStreams bool

	mu    sync.Mutex
	tasks map[string]agentTask
	calls map[string]int
	// streams holds the open streams by task ID.
	streams map[string]chan struct{}
}

type agentTask struct {
	state   v1alpha1.TaskState
	changed time.Time
}

var stateNames = map[v1alpha1.TaskState]string{
	v1alpha1.TaskStateWorking:       "WORKING",
	v1alpha1.TaskStateInputRequired: "INPUT_REQUIRED",
	v1alpha1.TaskStateAuthRequired:  "AUTH_REQUIRED",
	v1alpha1.TaskStateCompleted:     "COMPLETED",
}

func newFakeAgent(t *testing.T) *fakeAgent {
	return &fakeAgent{t: t, tasks: map[string]agentTask{}, calls: map[string]int{}, streams: map[string]chan struct{}{}}
}

func (a *fakeAgent) setState(taskID string, state v1alpha1.TaskState) {
	a.mu.Lock()
	defer a.mu.Unlock()

	a.tasks[taskID] = agentTask{state: state, changed: time.Now()}
	if events := a.streams[taskID]; events != nil {
		events <- struct{}{}
	}
}

// takeCalls returns the number of calls of each method since the last takeCalls.
func (a *fakeAgent) takeCalls() map[string]int {
	a.mu.Lock()
	defer a.mu.Unlock()

	calls := a.calls
	a.calls = map[string]int{}
	return calls
}

// streamedTasks returns the IDs of the tasks that have an open stream.
func (a *fakeAgent) streamedTasks() []string {
	a.mu.Lock()
	defer a.mu.Unlock()

	return slices.Sorted(maps.Keys(a.streams))
}

func (a *fakeAgent) expectStreams(t *testing.T, want int) {
	t.Helper()

	if got := a.streamedTasks(); len(got) != want {
		t.Fatalf("the tasks %q have open streams, want %d streams", got, want)
	}
}

// ServeHTTP implements http.Handler.
func (a *fakeAgent) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var call struct {
		Method string
		ID     json.RawMessage
		Params struct{ ID string }
	}
	if err := json.NewDecoder(r.Body).Decode(&call); err != nil {
		a.t.Errorf("decoding a request: %v", err)
		return
	}

	a.mu.Lock()
	a.calls[call.Method]++
	task := a.tasks[call.Params.ID]
	a.mu.Unlock()

	switch {
	case call.Method == "GetTask":
		status := fmt.Sprintf(`{"state":"TASK_STATE_%s","timestamp":%q}`,
			stateNames[task.state], task.changed.UTC().Format("2006-01-02T15:04:05.000Z"))
		_, _ = fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"result":{"id":%q,"contextId":"c","status":%s}}`, call.ID, call.Params.ID, status)
	case call.Method == "SubscribeToTask" && a.streamError != "":
		_, _ = fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"error":%s}`, call.ID, a.streamError)
	case call.Method == "SubscribeToTask":
		a.stream(r.Context(), w, call.Params.ID)
	}
}

// stream writes an event for each change of a task.
func (a *fakeAgent) stream(ctx context.Context, w http.ResponseWriter, taskID string) {
	const event = `data: {"jsonrpc":"2.0","id":"x","result":{"statusUpdate":` +
		`{"taskId":"t","contextId":"c","status":{"state":"TASK_STATE_WORKING"}}}}` + "\n\n"

	events, unsubscribe := a.subscribe(taskID)
	defer unsubscribe()

	w.Header().Set("Content-Type", "text/event-stream")
	w.(http.Flusher).Flush()
	if a.endsStreams {
		return
	}

	for {
		select {
		case <-events:
			_, _ = io.WriteString(w, event)
			w.(http.Flusher).Flush()
		case <-ctx.Done():
			return
		}
	}
}

func (a *fakeAgent) subscribe(taskID string) (events chan struct{}, unsubscribe func()) {
	a.mu.Lock()
	defer a.mu.Unlock()

	events = make(chan struct{}, 10)
	a.streams[taskID] = events

	return events, func() {
		a.mu.Lock()
		defer a.mu.Unlock()

		if a.streams[taskID] == events { // otherwise a newer stream has replaced this one
			delete(a.streams, taskID)
		}
	}
}
