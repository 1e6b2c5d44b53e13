// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package polls plans when each open task is polled. The interval grows while nothing changes, and with the number of
// open tasks, so that polls use at most half of an agent's requestsPerSecond.
//
// Streams and push notifications are hints that bring a poll forward. A forged, late or repeated hint only costs a
// poll. The plan is in memory: after a restart every task is polled in its turn.
package polls

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent"
	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/slots"
)

const (
	// hintInterval is the least time between two polls of a task that hints ask for. Many hints are one poll.
	hintInterval = 250 * time.Millisecond
	// maxFailurePause bounds the interval after a failed poll, so that work continues soon after an outage.
	maxFailurePause = 27 * time.Second // 30 seconds with the jitter
	// A stream that ended is opened again after minStreamPause, then twice as long each time.
	minStreamPause, maxStreamPause = time.Second, 5 * time.Minute
	// noStreamPause is how long no stream is opened to an agent that lacks the operation.
	noStreamPause = 10 * time.Minute
)

// Planner has the plan of all open tasks. It is safe for concurrent use.
type Planner struct {
	Clock clock.PassiveClock
	Slots *slots.Pool
	// MaxStreams is how many streams may be open concurrently, and MaxStreamsPerNamespace how many for one namespace.
	MaxStreams, MaxStreamsPerNamespace int
	// Enqueue triggers a reconcile of a Delegation after a delay.
	Enqueue func(name types.NamespacedName, after time.Duration)

	mu     sync.Mutex
	tasks  map[types.UID]*openTask
	agents map[types.UID]*polledAgent
	// streams counts the open streams, and streamsByNamespace those of each namespace that has any.
	streams            int
	streamsByNamespace map[string]int
	// hinted has the Delegations that got a hint before their task was bound.
	hinted map[types.UID]bool
	// ctx ends with the manager.
	ctx context.Context
}

// Task is the task of a Delegation and how to poll it.
type Task struct {
	Name types.NamespacedName
	UID  types.UID
	ID   string
	// State and Message are those that the status has.
	State     v1alpha1.TaskState
	Message   string
	AgentID   types.UID
	Client    *agent.Client
	Limits    slots.Limits
	Updates   v1alpha1.Updates
	HasStream bool
	// IsAwaited says that other jobs wait until a task of the agent ends.
	IsAwaited bool
	// Session is the value of the agent's session header, if it has one.
	Session string
	// RelayedHint is the annotation by which another replica passes a push on. Each new value is a hint.
	RelayedHint string
}

type openTask struct {
	Task
	// next, last and hinted are the times of the next poll, the last poll and the last hint.
	next, last, hinted time.Time
	interval           time.Duration
	// relayedHint is the latest RelayedHint that was followed.
	relayedHint string
	// seen is what the latest poll showed, or else the status.
	seen taskMark
	// endStream ends the stream that is open, or being opened; nil for none. noStream says that the agent refused one for
	// this state.
	endStream   context.CancelFunc
	streamPause time.Duration
	streamAfter time.Time
	noStream    v1alpha1.TaskState
}

// taskMark is a task's state as a response showed it. It has no timestamp, since some agents put the current time on
// each response.
type taskMark struct {
	state   v1alpha1.TaskState
	message string
}

type polledAgent struct {
	// tasks counts the open tasks.
	tasks int
	// nextPoll spreads the polls of all tasks.
	nextPoll     time.Time
	streams      int
	streamsAfter time.Time
}

// Start ends the streams with the manager.
func (p *Planner) Start(ctx context.Context) error {
	p.mu.Lock()
	p.ctx = ctx
	p.mu.Unlock()
	<-ctx.Done()
	return nil
}

// Track follows an open task from now on and returns when to poll it next.
func (p *Planner) Track(t Task) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	task := p.tasks[t.UID]
	if task != nil && (task.ID != t.ID || task.AgentID != t.AgentID) {
		p.forget(t.UID)
		task = nil
	}
	if task == nil {
		task = p.add(t)
	}
	if task.Client != t.Client && task.endStream != nil {
		task.endStream() // the agent has another address or other credentials now
	}
	if task.State != t.State {
		task.noStream = ""
	}
	if t.RelayedHint != "" && t.RelayedHint != task.relayedHint {
		task.relayedHint = t.RelayedHint
		p.hint(task)
	}
	if t.IsAwaited && !task.IsAwaited && !t.State.Interrupted() {
		task.next = slices.MinFunc([]time.Time{task.next, p.Clock.Now().Add(t.minInterval())}, time.Time.Compare)
	}
	task.Task = t
	p.openStream(task)
	return task.next
}

func (p *Planner) add(t Task) *openTask {
	if p.tasks == nil {
		p.tasks, p.agents = map[types.UID]*openTask{}, map[types.UID]*polledAgent{}
		p.streamsByNamespace = map[string]int{}
	}
	a := p.agents[t.AgentID]
	if a == nil {
		a = &polledAgent{}
		p.agents[t.AgentID] = a
	}
	task := &openTask{Task: t, interval: t.minInterval(), seen: taskMark{t.State, t.Message}}
	p.tasks[t.UID] = task
	a.tasks++
	task.next = a.reservePoll(p.Clock.Now(), addJitter(task.interval), t.Limits)
	if p.hinted[t.UID] {
		delete(p.hinted, t.UID)
		task.next = p.Clock.Now()
	}
	return task
}

func (t *Task) minInterval() time.Duration { return t.Updates.PollInterval.Duration }

func (t *Task) maxInterval() time.Duration {
	return max(t.Updates.MaxPollInterval.Duration, t.minInterval())
}

// reservePoll returns the time of a poll that is wanted after a delay. It is later if the agent's rate requires it.
func (a *polledAgent) reservePoll(now time.Time, after time.Duration, limits slots.Limits) time.Time {
	a.nextPoll = maxTime(a.nextPoll, now).Add(2 * time.Second / time.Duration(max(limits.PerSecond, 1)))
	return maxTime(a.nextPoll, now.Add(after))
}

func maxTime(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

// addJitter returns d ± 10 %, so that tasks that began together aren't polled together for ever.
func addJitter(d time.Duration) time.Duration {
	return d*9/10 + time.Duration(rand.Int64N(int64(d)/5+1))
}

// Polled plans the next poll after one that began at a time.
func (p *Planner) Polled(uid types.UID, began time.Time, ex wire.Exchange) {
	p.mu.Lock()
	defer p.mu.Unlock()
	t := p.tasks[uid]
	if t == nil {
		return
	}
	now, a := p.Clock.Now(), p.agents[t.AgentID]
	t.last = now
	t.interval = min(t.interval*3/2, t.maxInterval())
	if ex.Task != nil {
		seen := taskMark{ex.Task.State, ex.Task.Message}
		if seen != t.seen {
			t.interval = t.minInterval()
		}
		t.seen = seen
		hasStream := t.endStream != nil && wantsStream(seen.state)
		if t.endStream != nil && !hasStream {
			t.endStream()
		}
		if hasStream {
			t.interval = t.maxInterval() // a hint comes if it changes
		}
		if t.IsAwaited && !seen.state.Interrupted() {
			t.interval = t.minInterval()
		}
	} else {
		t.interval = min(t.interval, maxFailurePause)
	}
	t.next = a.reservePoll(now, max(addJitter(t.interval), ex.RetryAfter), t.Limits)
	if !t.hinted.Before(began) { // the response may be from before the change
		t.next = now.Add(max(hintInterval, ex.RetryAfter))
	}
}

// PollAt plans the next poll of a Delegation's task for a time.
func (p *Planner) PollAt(uid types.UID, at time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if t := p.tasks[uid]; t != nil {
		t.next = at
	}
}

// Hint says that the task of a Delegation may have changed. The hint is kept until the task is known, or until Forget.
func (p *Planner) Hint(uid types.UID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if t := p.tasks[uid]; t != nil {
		p.hint(t)
		return
	}
	if p.hinted == nil {
		p.hinted = map[types.UID]bool{}
	}
	p.hinted[uid] = true
}

func (p *Planner) hint(t *openTask) {
	now := p.Clock.Now()
	t.hinted = now
	if soon := maxTime(now, t.last.Add(hintInterval)); soon.Before(t.next) {
		t.next = soon
		p.Enqueue(t.Name, soon.Sub(now))
	}
}

// Forget ends the polls of a Delegation's task.
func (p *Planner) Forget(uid types.UID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.hinted, uid)
	p.forget(uid)
}

func (p *Planner) forget(uid types.UID) {
	t := p.tasks[uid]
	if t == nil {
		return
	}
	if t.endStream != nil {
		t.endStream()
	}
	a := p.agents[t.AgentID]
	delete(p.tasks, uid)
	if a.tasks--; a.tasks == 0 {
		delete(p.agents, t.AgentID)
	}
}

// wantsStream is false for a task that asks: only a message changes it, and agents on the Go SDK deny that it exists.
func wantsStream(state v1alpha1.TaskState) bool { return !state.Terminal() && !state.Interrupted() }

// openStream subscribes to a task's events, if its agent has streams and there is room.
func (p *Planner) openStream(t *openTask) {
	a, now := p.agents[t.AgentID], p.Clock.Now()
	isOpen := wantsStream(t.State) && wantsStream(t.seen.state) // a poll may know more than the status
	isRefused := !t.HasStream || t.endStream != nil || !isOpen || t.noStream == t.State
	isFull := p.streams >= p.MaxStreams || a.streams >= max(t.Limits.InFlight, 1) ||
		p.streamsByNamespace[t.Name.Namespace] >= p.MaxStreamsPerNamespace
	// A stream that ends is a hint. Its poll may show that the task has ended too.
	isTooEarly := now.Before(t.streamAfter) || now.Before(a.streamsAfter) || t.hinted.After(t.last)
	if isRefused || isFull || isTooEarly || p.ctx == nil {
		return
	}
	p.countStream(t.Name.Namespace, a, 1)
	ctx, cancel := context.WithCancel(p.ctx)
	t.endStream = cancel
	go p.stream(ctx, t, a, t.Task)
}

func (p *Planner) countStream(namespace string, a *polledAgent, change int) {
	p.streams += change
	a.streams += change
	if p.streamsByNamespace[namespace] += change; p.streamsByNamespace[namespace] == 0 {
		delete(p.streamsByNamespace, namespace)
	}
}

func (p *Planner) stream(ctx context.Context, t *openTask, a *polledAgent, to Task) {
	var opened time.Time
	ex := wire.Exchange{Outcome: wire.NotSent}
	if p.Slots.AwaitPace(ctx, to.AgentID, to.Limits) == nil {
		ex = to.Client.Subscribe(agent.WithSession(ctx, to.Session), to.ID, func() {
			p.mu.Lock()
			defer p.mu.Unlock()
			if opened.IsZero() {
				opened = p.Clock.Now()
			}
			p.hint(t)
		})
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	isEndedByAgent, now := ctx.Err() == nil, p.Clock.Now()
	t.endStream()
	t.endStream, t.interval = nil, t.minInterval()
	p.countStream(t.Name.Namespace, a, -1)
	if !isEndedByAgent {
		if p.tasks[t.UID] == t && p.ctx.Err() == nil {
			p.Enqueue(t.Name, 0) // the next reconcile opens a stream with the new client
		}
		return
	}
	p.planStream(t, a, ex, !opened.IsZero() && now.Sub(opened) > t.streamPause)
	if p.tasks[t.UID] == t { // the task may have changed as the stream ended
		p.hint(t)
	}
}

// planStream decides when to reopen a stream.
func (p *Planner) planStream(t *openTask, a *polledAgent, ex wire.Exchange, wasStable bool) {
	now := p.Clock.Now()
	switch {
	case ex.Code == wire.CodeEndpointNotFound, ex.Code == wire.CodeMethodNotFound:
		a.streamsAfter = now.Add(noStreamPause)
	case ex.Outcome == wire.Refused, ex.Outcome == wire.Absent:
		t.noStream = t.State // agents also say this of tasks that exist but aren't running
		return
	case ex.RetryAfter > 0:
		a.streamsAfter = now.Add(ex.RetryAfter)
	}
	t.streamPause = min(2*t.streamPause, maxStreamPause)
	if wasStable || t.streamPause == 0 {
		t.streamPause = minStreamPause
	}
	pause := addJitter(t.streamPause)
	t.streamAfter = now.Add(pause)
	time.AfterFunc(pause, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.tasks[t.UID] == t {
			p.openStream(t)
		}
	})
}
