// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package polls

import (
	"context"
	"encoding/json"
	"fmt"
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
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/ratelimit"
	"github.com/delegation-dev/delegation-operator/test/util/pipe"
)

const minPoll, maxPoll = 2 * time.Second, 30 * time.Second

// polledTask is a task of a Delegation with the given name.
func polledTask(name, taskID string) Task {
	return Task{
		Name: types.NamespacedName{Namespace: "books", Name: name}, UID: types.UID(name), ID: taskID, State: v1alpha1.TaskStateWorking,
		AgentID: "finance", Limiter: ratelimit.NewLimiter(120_000), MaxStreams: 1000,
		Updates: v1alpha1.Updates{PollInterval: metav1.Duration{Duration: minPoll}, MaxPollInterval: metav1.Duration{Duration: maxPoll}},
	}
}

func TestPollIntervals(t *testing.T) {
	working := wire.Result{Outcome: wire.Accepted, Task: &wire.Task{State: v1alpha1.TaskStateWorking}}
	asking := wire.Result{Outcome: wire.Accepted, Task: &wire.Task{State: v1alpha1.TaskStateInputRequired}}
	later := wire.Result{Outcome: wire.Accepted, Task: &wire.Task{State: v1alpha1.TaskStateWorking, Timestamp: time.Unix(1, 0)}}
	halfDone := wire.Result{Outcome: wire.Accepted, Task: &wire.Task{State: v1alpha1.TaskStateWorking, Message: "50 %"}}
	failed := wire.Result{Outcome: wire.Ambiguous}
	busy := wire.Result{Outcome: wire.NotSent, RetryAfter: 5 * time.Minute}
	for _, c := range []struct {
		name string
		// polls are the responses in order, and seconds the pauses before each, give or take 10 %. The last pause follows the last poll.
		polls   []wire.Result
		seconds []float64
	}{
		{"while nothing changes the interval is half of that time, up to 5 seconds for a running task",
			slices.Repeat([]wire.Result{working}, 7), []float64{2, 2, 2, 3, 4.5, 5, 5, 5}},
		{"the interval of a task that waits for a user grows to the maximum",
			slices.Repeat([]wire.Result{asking}, 12), []float64{2, 2, 2, 2, 3, 4.5, 6.75, 10.1, 15.2, 22.8, 30, 30, 30}},
		{"a new state makes polls frequent again", []wire.Result{working, working, working, asking}, []float64{2, 2, 2, 3, 2}},
		{"a new message makes polls frequent again", []wire.Result{working, working, working, halfDone}, []float64{2, 2, 2, 3, 2}},
		{"a new timestamp alone doesn't make polls frequent", []wire.Result{working, working, working, later}, []float64{2, 2, 2, 3, 4.5}},
		{"a poll that fails makes polls rarer", []wire.Result{failed, failed, failed, failed}, []float64{2, 2, 2, 3, 4.5}},
		{"an agent gets the time that it asks for", []wire.Result{busy}, []float64{2, 300}},
	} {
		t.Run(c.name, func(t *testing.T) {
			now := clocktesting.NewFakePassiveClock(time.Unix(0, 0))
			p := &Planner{Clock: now}
			task := polledTask("reconcile", "t-1")
			for i, want := range c.seconds {
				next := p.Track(task)
				if got := next.Sub(now.Now()).Seconds(); got < want*0.89 || got > want*1.11 {
					t.Errorf("poll %d is planned after %.1f s, want %.1f s", i+1, got, want)
				}
				if now.SetTime(now.Now().Add(time.Duration(want * float64(time.Second)))); i < len(c.polls) {
					p.Polled(task.UID, now.Now(), c.polls[i])
				}
			}
		})
	}
}

func TestNoPauseAfterAFailedPollExceeds30Seconds(t *testing.T) {
	now := clocktesting.NewFakePassiveClock(time.Unix(0, 0))
	p, task := &Planner{Clock: now}, polledTask("reconcile", "t-1")
	task.Updates.PollInterval.Duration, task.Updates.MaxPollInterval.Duration = time.Minute, time.Hour
	now.SetTime(p.Track(task))
	for range 100 {
		p.Polled(task.UID, now.Now(), wire.Result{Outcome: wire.NotSent})
		next := p.Track(task)
		if pause := next.Sub(now.Now()); pause > 30*time.Second {
			t.Fatalf("the next poll is after %s", pause)
		}
		now.SetTime(next)
	}
}

// pollLoop polls tasks as the controller does, in a bubble whose time passes when every goroutine waits.
type pollLoop struct {
	*testing.T
	*Planner
	agent  *taskAgent
	client *agentclient.Client

	mu      sync.Mutex
	pending map[types.NamespacedName]*pendingReconcile
	tasks   map[types.NamespacedName]*Task
}

type pendingReconcile struct {
	at    time.Time
	timer *time.Timer
}

// inPollLoop runs a test with an agent that has tasks t-0, t-1 and so on, which Delegations d-0, d-1 and so on follow.
func inPollLoop(t *testing.T, tasks int, change func(*taskAgent, *Task), test func(*pollLoop)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		l := &pollLoop{
			T:       t,
			agent:   newTaskAgent(tasks),
			pending: map[types.NamespacedName]*pendingReconcile{},
			tasks:   map[types.NamespacedName]*Task{},
		}
		l.client = l.connect()
		l.Planner = &Planner{Clock: clock.RealClock{}, MaxStreams: 100, MaxStreamsPerNamespace: 100, Enqueue: l.enqueue}
		go func() { _ = l.Start(t.Context()) }()
		synctest.Wait()
		for i := range tasks {
			task := polledTask(fmt.Sprint("d-", i), fmt.Sprint("t-", i))
			if change != nil {
				change(l.agent, &task)
			}
			l.follow(task)
		}
		test(l)
	})
}

// connect returns a new client of the agent.
func (l *pollLoop) connect() *agentclient.Client {
	l.Helper()
	endpoint := v1alpha1.AgentInterface{URL: "http://finance.example.com/a2a", ProtocolBinding: "JSONRPC", ProtocolVersion: "1.0"}
	c, err := agentclient.New(agentclient.Config{Network: agentclient.Network{DialContext: pipe.Serve(l.T, l.agent)}, Interface: endpoint})
	if err != nil {
		l.Fatal(err)
	}
	l.Cleanup(c.Close)
	return c
}

func (l *pollLoop) follow(task Task) {
	task.Client = l.client
	l.mu.Lock()
	l.tasks[task.Name] = &task
	l.mu.Unlock()
	l.reconcile(task.Name)
}

// enqueue schedules a reconcile, and deduplicates like a work queue. As with a real queue, it starts a moment later.
func (l *pollLoop) enqueue(name types.NamespacedName, after time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	after += time.Millisecond
	at, p := time.Now().Add(after), l.pending[name]
	if p != nil && !at.Before(p.at) {
		return
	}
	if p != nil {
		p.timer.Stop()
	}
	l.pending[name] = &pendingReconcile{at, time.AfterFunc(after, func() { l.reconcile(name) })}
}

func (l *pollLoop) reconcile(name types.NamespacedName) {
	l.mu.Lock()
	delete(l.pending, name)
	task := *l.tasks[name]
	l.mu.Unlock()
	next := l.Track(task)
	if !time.Now().Before(next) {
		began := time.Now()
		ex := l.client.GetTask(l.Context(), task.ID)
		l.Polled(task.UID, began, ex)
		if ex.Task != nil {
			l.mu.Lock()
			l.tasks[name].State = ex.Task.State
			task = *l.tasks[name]
			l.mu.Unlock()
		}
		next = l.Track(task)
	}
	if task.State.Terminal() {
		l.Forget(task.UID)
		return
	}
	l.enqueue(name, time.Until(next))
}

// wait lets time pass, and then waits for what happens immediately.
func (l *pollLoop) wait(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// count returns how many calls an agent got while a time passed, by method and task.
func (l *pollLoop) count(d time.Duration) map[string]int {
	l.agent.takeCalls()
	l.wait(d)
	return l.agent.takeCalls()
}

// latency changes a task and returns how long it takes until a poll shows it.
func (l *pollLoop) latency(task string) time.Duration {
	l.agent.takeCalls()
	began := time.Now()
	l.agent.change(task, v1alpha1.TaskStateAuthRequired)
	for l.agent.takeCalls()["GetTask "+task] == 0 {
		if l.wait(10 * time.Millisecond); time.Since(began) > time.Hour {
			l.Fatalf("%s wasn't polled within an hour after it changed", task)
		}
	}
	return time.Since(began)
}

func TestPollHints(t *testing.T) {
	for _, c := range []struct {
		name string
		// early hints come before the task is followed, and late ones every interval for a second after it.
		early    int
		interval time.Duration
		hinted   types.UID
		polls    int
	}{
		{"without a hint the task is polled after its interval", 0, 0, "late", 0},
		{"a hint polls the task immediately", 0, time.Second, "late", 1},
		{"many hints are one poll each 250 ms", 0, 10 * time.Millisecond, "late", 4},
		{"a hint for another Delegation polls nothing", 0, 10 * time.Millisecond, "other", 0},
		{"hints that come before the task is known are one poll", 10, 0, "late", 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			inPollLoop(t, 0, nil, func(l *pollLoop) {
				for range c.early {
					l.Hint(c.hinted)
				}
				l.agent.change("t-late", v1alpha1.TaskStateWorking)
				l.follow(polledTask("late", "t-late"))
				synctest.Wait()
				for began := time.Now(); c.interval > 0 && time.Since(began) < time.Second; l.wait(c.interval) {
					l.Hint(c.hinted)
				}
				if n := l.agent.takeCalls()["GetTask"]; n != c.polls {
					t.Errorf("%d polls, want %d", n, c.polls)
				}
			})
		})
	}
	t.Run("a hint for a task that isn't followed any more polls nothing", func(t *testing.T) {
		now := clocktesting.NewFakePassiveClock(time.Unix(0, 0))
		p := &Planner{Clock: now, Enqueue: func(types.NamespacedName, time.Duration) { t.Error("a reconcile was enqueued") }}
		p.Track(polledTask("reconcile", "t-1"))
		p.Forget("reconcile")
		p.Hint("reconcile")
		p.Forget("reconcile")
		if next := p.Track(polledTask("reconcile", "t-1")); !next.After(now.Now()) {
			t.Error("the hint of before is still known")
		}
	})
	t.Run("a hint during a poll leads to another one, since the response may be older", func(t *testing.T) {
		now := clocktesting.NewFakePassiveClock(time.Unix(0, 0))
		p, task := &Planner{Clock: now, Enqueue: func(types.NamespacedName, time.Duration) {}}, polledTask("reconcile", "t-1")
		p.Track(task)
		now.SetTime(now.Now().Add(time.Second))
		p.Hint(task.UID)
		p.Polled(task.UID, time.Unix(0, 0), wire.Result{Outcome: wire.Accepted})
		if after := p.Track(task).Sub(now.Now()); after != HintInterval {
			t.Errorf("the next poll is after %s, want %s", after, HintInterval)
		}
	})
}

func TestPollsWithStreams(t *testing.T) {
	streams := func(_ *taskAgent, task *Task) { task.HasStream = true }
	t.Run("a task that has ended gets no further stream, also before the status shows it", func(t *testing.T) {
		inPollLoop(t, 1, streams, func(l *pollLoop) {
			l.wait(time.Second)
			l.agent.takeCalls()
			task := polledTask("d-0", "t-0")
			task.Client, task.HasStream, task.State = l.client, true, v1alpha1.TaskStateWorking
			l.Polled(task.UID, time.Now(), wire.Result{
				Outcome: wire.Accepted,
				Task:    &wire.Task{ID: "t-0", State: v1alpha1.TaskStateCompleted},
			})
			synctest.Wait()
			l.Track(task)
			synctest.Wait()
			if n := l.agent.takeCalls()["SubscribeToTask"]; n != 0 {
				t.Errorf("%d further streams", n)
			}
		})
	})
	t.Run("an event polls the task immediately, and polls are rare meanwhile", func(t *testing.T) {
		inPollLoop(t, 1, streams, func(l *pollLoop) {
			l.wait(maxPoll)
			if took := l.latency("t-0"); took > HintInterval {
				t.Errorf("the change was polled after %s", took)
			}
		})
		inPollLoop(t, 1, streams, func(l *pollLoop) {
			l.wait(maxPoll)
			// A stream that is silent for 2 minutes is opened again, and its end is a hint too.
			if n := l.count(10 * maxPoll)["GetTask"]; n < 9 || n > 15 {
				t.Errorf("%d polls in 10 maximum intervals", n)
			}
		})
	})
	t.Run("a task that asks has no stream", func(t *testing.T) {
		inPollLoop(t, 1, streams, func(l *pollLoop) {
			l.agent.change("t-0", v1alpha1.TaskStateInputRequired)
			l.wait(time.Second)
			l.wantStreams(0)
		})
	})
	t.Run("a stream moves to the new client of an agent, and ends with the task", func(t *testing.T) {
		inPollLoop(t, 1, streams, func(l *pollLoop) {
			l.wait(time.Second)
			moved := *l.tasks[types.NamespacedName{Namespace: "books", Name: "d-0"}]
			l.client = l.connect()
			l.follow(moved)
			l.wait(time.Second)
			l.wantStreams(1)
			if n := l.agent.takeCalls()["SubscribeToTask"]; n != 2 {
				t.Errorf("%d streams were opened, want 2", n)
			}
			l.Forget(moved.UID)
			synctest.Wait()
			l.wantStreams(0)
		})
	})
	t.Run("an agent has at most as many streams as maxInFlight", func(t *testing.T) {
		inPollLoop(t, 5, func(_ *taskAgent, task *Task) { task.HasStream, task.MaxStreams = true, 2 }, func(l *pollLoop) {
			l.wait(time.Second)
			l.wantStreams(2)
			l.agent.mu.Lock()
			streamed := slices.Collect(maps.Keys(l.agent.streams))
			l.agent.mu.Unlock()
			l.agent.change(streamed[0], v1alpha1.TaskStateCompleted)
			l.wait(maxPoll * 2)
			l.wantStreams(2) // another task has the free permit
		})
	})
	t.Run("all agents together have at most MaxStreams", func(t *testing.T) {
		inPollLoop(t, 0, nil, func(l *pollLoop) {
			l.MaxStreams = 3
			for i := range 5 {
				task := polledTask(fmt.Sprint(i), fmt.Sprint("t-", i))
				task.HasStream, task.AgentID = true, types.UID(fmt.Sprint("agent-", i))
				l.agent.change(task.ID, v1alpha1.TaskStateWorking)
				l.follow(task)
			}
			l.wait(time.Minute)
			l.wantStreams(3)
		})
	})
	for _, c := range []struct {
		name    string
		respond string // instead of a stream; a stream that ends immediately if empty
		want    int
	}{
		{"a stream that ends is opened again after longer and longer pauses", "", 9},
		{"an agent without the method is asked again after 10 minutes", `{"code":-32601,"message":"no"}`, 2},
		{"a stream that the agent refuses isn't opened again for the same state", `{"code":-32004,"message":"no"}`, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			inPollLoop(t, 1, func(a *taskAgent, task *Task) {
				task.HasStream, a.streamError, a.endsStreams = true, c.respond, true
			}, func(l *pollLoop) {
				l.wait(11 * time.Minute)
				if n := l.agent.takeCalls()["SubscribeToTask"]; n < c.want || n > c.want+c.want/4 {
					t.Errorf("%d streams in 11 minutes, want %d", n, c.want)
				}
			})
		})
	}
}

func (l *pollLoop) wantStreams(want int) {
	l.Helper()
	l.agent.mu.Lock()
	defer l.agent.mu.Unlock()
	if got := len(l.agent.streams); got != want {
		l.Errorf("%d streams are open, want %d", got, want)
	}
}

// taskAgent is an agent with tasks that a test changes. It streams their changes.
type taskAgent struct {
	mu    sync.Mutex
	tasks map[string]agentTask
	calls map[string]int
	// streams has the open ones by the task's id.
	streams map[string]chan struct{}
	// streamError is the JSON-RPC error instead of a stream, and endsStreams is true if streams end immediately.
	streamError string
	endsStreams bool
}

type agentTask struct {
	state v1alpha1.TaskState
	at    time.Time
}

func newTaskAgent(tasks int) *taskAgent {
	a := &taskAgent{tasks: map[string]agentTask{}, calls: map[string]int{}, streams: map[string]chan struct{}{}}
	for i := range tasks {
		a.tasks[fmt.Sprint("t-", i)] = agentTask{v1alpha1.TaskStateWorking, time.Now()}
	}
	return a
}

func (a *taskAgent) change(task string, to v1alpha1.TaskState) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.tasks[task] = agentTask{to, time.Now()}
	if events := a.streams[task]; events != nil {
		events <- struct{}{}
	}
}

// takeCalls returns how many calls there were since the last time, by method, and by method and task.
func (a *taskAgent) takeCalls() map[string]int {
	a.mu.Lock()
	defer a.mu.Unlock()
	calls := a.calls
	a.calls = map[string]int{}
	return calls
}

// describe returns a task as JSON.
func (a *taskAgent) describe(id string) string {
	t := a.tasks[id]
	return fmt.Sprintf(`{"id":%q,"contextId":"c","status":{"state":"TASK_STATE_%s","timestamp":%q}}`,
		id, stateNames[t.state], t.at.UTC().Format("2006-01-02T15:04:05.000Z"))
}

var stateNames = map[v1alpha1.TaskState]string{
	v1alpha1.TaskStateWorking:       "WORKING",
	v1alpha1.TaskStateInputRequired: "INPUT_REQUIRED",
	v1alpha1.TaskStateAuthRequired:  "AUTH_REQUIRED",
	v1alpha1.TaskStateCompleted:     "COMPLETED",
}

// ServeHTTP implements http.Handler.
func (a *taskAgent) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var call struct {
		Method string
		ID     json.RawMessage
		Params struct{ ID string }
	}
	if err := json.NewDecoder(r.Body).Decode(&call); err != nil {
		panic(err)
	}
	respond := func(result string) { _, _ = fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"result":%s}`, call.ID, result) }
	a.mu.Lock()
	defer a.mu.Unlock()
	a.calls[call.Method]++
	a.calls[call.Method+" "+call.Params.ID]++
	switch {
	case call.Method == "GetTask":
		respond(a.describe(call.Params.ID))
	case call.Method == "SubscribeToTask" && a.streamError != "":
		_, _ = fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"error":%s}`, call.ID, a.streamError)
	case call.Method == "SubscribeToTask":
		a.stream(r.Context(), w, call.Params.ID)
	}
}

// stream writes an event for each change of a task. The caller holds the lock, which isn't held while it waits.
func (a *taskAgent) stream(ctx context.Context, w http.ResponseWriter, id string) {
	w.Header().Set("Content-Type", "text/event-stream")
	w.(http.Flusher).Flush()
	if a.endsStreams {
		return
	}
	events := make(chan struct{}, 10)
	a.streams[id] = events
	a.mu.Unlock()
	defer func() {
		a.mu.Lock()
		delete(a.streams, id)
	}()
	for {
		select {
		case <-events:
			_, _ = fmt.Fprint(w, `data: {"jsonrpc":"2.0","id":"x","result":{"statusUpdate":`+
				`{"taskId":"t","contextId":"c","status":{"state":"TASK_STATE_WORKING"}}}}`+"\n\n")
			w.(http.Flusher).Flush()
		case <-ctx.Done():
			return
		}
	}
}
