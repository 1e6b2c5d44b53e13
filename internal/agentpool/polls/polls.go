// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package polls plans when each open task is polled. The interval grows while nothing changes. A poll that is due waits
// for the agent's limits like any other call.
//
// Streams and push notifications are hints that bring a poll forward. A forged, late or repeated hint only costs a
// poll. The plan is in memory: after a restart every task is polled again.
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
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/fair"
)

const (
	// hintInterval is the least time between two polls of a task that hints ask for. Many hints are one poll.
	hintInterval = 250 * time.Millisecond
	// maxFailurePause bounds the interval after a failed poll, so that work continues soon after an outage.
	maxFailurePause = 27 * time.Second // 30 seconds with the jitter
	// noStreamPause is how long no stream is opened to an agent that lacks the operation.
	noStreamPause = 10 * time.Minute
)

// streamBackoff paces the attempts to open a stream again.
var streamBackoff = backoff.Policy{Min: time.Second, Max: 5 * time.Minute}

// Planner has the plan of all open tasks. It is safe for concurrent use.
type Planner struct {
	Clock clock.PassiveClock
	// MaxStreams is how many streams may be open concurrently, and MaxStreamsPerNamespace how many for one namespace.
	MaxStreams, MaxStreamsPerNamespace int
	// Enqueue triggers a reconcile of a Delegation after a delay.
	Enqueue func(name types.NamespacedName, after time.Duration)

	mu      sync.Mutex
	tasks   map[types.UID]*openTask
	streams fair.Queue[*openTask]
	// pausedAgents has the agents to which no stream is opened for now.
	pausedAgents map[types.UID]bool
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
	Client    *agentclient.Client
	Rate      *fair.Rate
	Updates   v1alpha1.Updates
	HasStream bool
	// MaxStreams is how many streams to the agent may be open concurrently.
	MaxStreams int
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
	// changed is when the task was last seen to change.
	changed time.Time
	// relayedHint is the latest RelayedHint that was followed.
	relayedHint string
	// seen is what the latest poll showed, or else the status.
	seen taskMark
	// endStream ends the stream that is open, or being opened; nil for none. noStream says that the agent refused one for
	// this state.
	endStream      context.CancelFunc
	streamFailures int
	streamAfter    time.Time
	noStream       v1alpha1.TaskState
}

// taskMark is a task's state as a response showed it. It has no timestamp, since some agents put the current time on
// each response.
type taskMark struct {
	state   v1alpha1.TaskState
	message string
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
		p.tasks, p.pausedAgents = map[types.UID]*openTask{}, map[types.UID]bool{}
	}
	now := p.Clock.Now()
	task := &openTask{Task: t, next: now.Add(addJitter(t.minInterval())), changed: now, seen: taskMark{t.State, t.Message}}
	p.tasks[t.UID] = task
	if p.hinted[t.UID] {
		delete(p.hinted, t.UID)
		task.next = now
	}
	return task
}

func (t *Task) minInterval() time.Duration { return t.Updates.PollInterval.Duration }

func maxTime(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

func addJitter(d time.Duration) time.Duration { return backoff.Jitter(d, rand.Float64()) }

// Polled plans the next poll after one that began at a time.
func (p *Planner) Polled(uid types.UID, began time.Time, ex wire.Result) {
	p.mu.Lock()
	defer p.mu.Unlock()
	t := p.tasks[uid]
	if t == nil {
		return
	}
	now := p.Clock.Now()
	t.last = now
	if ex.Task != nil && t.seen != (taskMark{ex.Task.State, ex.Task.Message}) {
		t.seen, t.changed = taskMark{ex.Task.State, ex.Task.Message}, now
	}
	if t.endStream != nil && !wantsStream(t.seen.state) {
		t.endStream()
	}
	t.next = now.Add(max(addJitter(t.chooseInterval(ex.Task == nil)), ex.RetryAfter))
	if !t.hinted.Before(began) { // the response may be from before the change
		t.next = now.Add(max(hintInterval, ex.RetryAfter))
	}
}

// chooseInterval returns the time from the last poll to the next.
func (t *openTask) chooseInterval(hasFailed bool) time.Duration {
	intervals := backoff.Policy{Min: t.minInterval(), Max: max(t.Updates.MaxPollInterval.Duration, t.minInterval())}
	switch growing := intervals.AfterWaiting(t.last.Sub(t.changed)); {
	case hasFailed:
		return min(growing, maxFailurePause)
	case t.IsAwaited && !t.seen.state.Interrupted():
		return intervals.Min
	case t.endStream != nil && wantsStream(t.seen.state): // a hint comes if the task changes
		return intervals.Max
	default:
		return growing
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
	delete(p.tasks, uid)
}

// wantsStream is false for a task that asks: only a message changes it, and agents on the Go SDK deny that it exists.
func wantsStream(state v1alpha1.TaskState) bool { return !state.Terminal() && !state.Interrupted() }

// openStream subscribes to a task's events, if its agent has streams and there is room.
func (p *Planner) openStream(t *openTask) {
	isOpen := wantsStream(t.State) && wantsStream(t.seen.state) // a poll may know more than the status
	isRefused := !t.HasStream || t.endStream != nil || !isOpen || t.noStream == t.State
	// A stream that ends is a hint. Its poll may show that the task has ended too.
	isTooEarly := p.Clock.Now().Before(t.streamAfter) || p.pausedAgents[t.AgentID] || t.hinted.After(t.last)
	if isRefused || isTooEarly || p.ctx == nil {
		return
	}
	if p.streams.TryAcquire(fair.Request[*openTask]{Holder: t, Limits: []fair.Limit{
		{Scope: t.AgentID, Permits: t.MaxStreams}, {Scope: t.Name.Namespace, Permits: p.MaxStreamsPerNamespace},
		{Permits: p.MaxStreams},
	}}) {
		ctx, cancel := context.WithCancel(p.ctx)
		t.endStream = cancel
		go p.stream(ctx, t, t.Task)
	}
}

func (p *Planner) stream(ctx context.Context, t *openTask, to Task) {
	var opened time.Time
	ex := wire.Result{Outcome: wire.NotSent}
	if to.Rate.Wait(ctx, to.Name.Namespace, fair.ForPoll) == nil {
		ex = to.Client.With(agentclient.CallOptions{Session: to.Session}).Subscribe(ctx, to.ID, func() {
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
	t.endStream, t.changed = nil, now
	p.streams.Release(t)
	if !isEndedByAgent {
		if p.tasks[t.UID] == t && p.ctx.Err() == nil {
			p.Enqueue(t.Name, 0) // the next reconcile opens a stream with the new client
		}
		return
	}
	if !opened.IsZero() && now.Sub(opened) > streamBackoff.AfterFailures(t.streamFailures) {
		t.streamFailures = 0
	}
	p.planStream(t, ex)
	if p.tasks[t.UID] == t { // the task may have changed as the stream ended
		p.hint(t)
	}
}

// planStream decides when to reopen a stream.
func (p *Planner) planStream(t *openTask, ex wire.Result) {
	switch {
	case ex.Code == wire.CodeEndpointNotFound, ex.Code == wire.CodeMethodNotFound:
		p.pauseStreams(t.AgentID, noStreamPause)
	case ex.Outcome == wire.Refused, ex.Outcome == wire.Absent:
		t.noStream = t.State // agents also say this of tasks that exist but aren't running
		return
	case ex.RetryAfter > 0:
		p.pauseStreams(t.AgentID, ex.RetryAfter)
	}
	t.streamFailures++
	pause := addJitter(streamBackoff.AfterFailures(t.streamFailures))
	t.streamAfter = p.Clock.Now().Add(pause)
	time.AfterFunc(pause, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.tasks[t.UID] == t {
			p.openStream(t)
		}
	})
}

func (p *Planner) pauseStreams(agent types.UID, pause time.Duration) {
	p.pausedAgents[agent] = true
	time.AfterFunc(pause, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.pausedAgents, agent)
	})
}
