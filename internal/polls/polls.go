// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package polls plans when each open task is polled. The interval grows while nothing changes, and with the number of
// open tasks, so that polls use at most half of an agent's requestsPerSecond.
//
// Streams, push notifications and listings are hints that bring a poll forward. A forged, late or repeated hint only
// costs a poll. The plan is in memory: after a restart every task is polled in its turn.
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
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/slots"
)

const (
	// hintInterval is the least time between two polls of a task that hints ask for. Many hints are one poll.
	hintInterval = 250 * time.Millisecond
	// minListed is how many open tasks an agent needs before one listing costs less than a poll of each.
	minListed = 4
	// listingOverlap is how far a listing reaches back: an agent's clocks differ, and it may list a change late.
	listingOverlap = 10 * time.Second
	// listingTimeout bounds a listing with all its pages.
	listingTimeout = 30 * time.Second
	// A listing that fails is repeated after minListingPause, then twice as long each time.
	minListingPause, maxListingPause = 30 * time.Second, time.Hour
	// A stream that ended is opened again after minStreamPause, then twice as long each time.
	minStreamPause, maxStreamPause = time.Second, 5 * time.Minute
	// noStreamPause is how long no stream is opened to an agent that lacks the operation.
	noStreamPause = 10 * time.Minute
)

// Planner has the plan of all open tasks. It is safe for concurrent use.
type Planner struct {
	Clock clock.PassiveClock
	Slots *slots.Pool
	// MaxStreams is how many streams may be open concurrently.
	MaxStreams int
	// Enqueue starts a pass over a Delegation after a delay.
	Enqueue func(name types.NamespacedName, after time.Duration)

	mu      sync.Mutex
	tasks   map[types.UID]*openTask
	agents  map[types.UID]*polledAgent
	streams int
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
	// State and Timestamp are those that the status has.
	State     v1alpha1.TaskState
	Timestamp time.Time
	AgentID   types.UID
	Client    *agent.Client
	Limits    slots.Limits
	Updates   v1alpha1.Updates
	HasStream bool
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

// taskMark is a task's state as a response showed it.
type taskMark struct {
	state v1alpha1.TaskState
	at    time.Time
}

type polledAgent struct {
	tasks map[types.UID]*openTask
	// nextPoll spreads the polls of all tasks.
	nextPoll time.Time
	// latest is the latest timestamp that the agent gave. Listings begin before it, by the agent's own clock.
	latest time.Time
	// isListing says that listings are planned, and listsChanges that the latest one worked.
	isListing, listsChanges bool
	listingPause            time.Duration
	streams                 int
	streamsAfter            time.Time
}

// Start ends the streams and the listings with the manager.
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
	task.Task = t
	p.openStream(task)
	p.planListing(task)
	return task.next
}

func (p *Planner) add(t Task) *openTask {
	if p.tasks == nil {
		p.tasks, p.agents = map[types.UID]*openTask{}, map[types.UID]*polledAgent{}
	}
	a := p.agents[t.AgentID]
	if a == nil {
		a = &polledAgent{tasks: map[types.UID]*openTask{}}
		p.agents[t.AgentID] = a
	}
	task := &openTask{Task: t, interval: t.minInterval(), seen: taskMark{t.State, t.Timestamp}}
	p.tasks[t.UID], a.tasks[t.UID] = task, task
	a.latest = maxTime(a.latest, t.Timestamp)
	task.next = a.reservePoll(p.Clock.Now(), addJitter(task.interval), t.Limits)
	if p.hinted[t.UID] {
		delete(p.hinted, t.UID)
		task.next = p.Clock.Now()
	}
	p.hintOthers(a, task) // if others have the task, this is a reply that changed it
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

// Polled plans the next poll after one that began at a time. A change is a hint for the task's other Delegations.
func (p *Planner) Polled(uid types.UID, began time.Time, ex outbox.Exchange) {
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
		seen := taskMark{ex.Task.State, ex.Task.Timestamp}
		if seen != t.seen {
			t.interval = t.minInterval()
			p.hintOthers(a, t)
		}
		t.seen = seen
		a.latest = maxTime(a.latest, seen.at)
		hasStream := t.endStream != nil && wantsStream(seen.state)
		if t.endStream != nil && !hasStream {
			t.endStream()
		}
		if hasStream || a.listsChanges {
			t.interval = t.maxInterval() // a hint comes if it changes
		}
	}
	t.next = a.reservePoll(now, max(addJitter(t.interval), ex.RetryAfter), t.Limits)
	if !t.hinted.Before(began) { // the response may be from before the change
		t.next = now.Add(max(hintInterval, ex.RetryAfter))
	}
}

func (p *Planner) hintOthers(a *polledAgent, t *openTask) {
	for _, other := range a.tasks {
		if other != t && other.ID == t.ID {
			p.hint(other)
		}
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
	if delete(a.tasks, uid); len(a.tasks) == 0 {
		delete(p.agents, t.AgentID)
	}
}

// planListing plans one listing of changed tasks per interval, if that costs less than polling each task.
func (p *Planner) planListing(t *openTask) {
	a := p.agents[t.AgentID]
	if a.isListing || len(a.tasks) < minListed || a.latest.IsZero() || p.ctx == nil {
		return
	}
	a.isListing = true
	time.AfterFunc(addJitter(t.minInterval())+a.listingPause, func() { p.listChanges(a, t.Task) })
}

func (p *Planner) listChanges(a *polledAgent, t Task) {
	p.mu.Lock()
	ctx, since := p.ctx, a.latest.Add(-listingOverlap)
	p.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, listingTimeout)
	defer cancel()
	var tasks []outbox.Task
	ex := outbox.Exchange{Outcome: outbox.NotSent}
	request := slots.Request{
		Holder: "listing of " + string(t.AgentID), Agent: t.AgentID, Limits: t.Limits, Priority: slots.ForPoll,
	}
	if p.Slots.Wait(ctx, request) == nil {
		if p.Slots.AwaitPace(ctx, t.AgentID, t.Limits) == nil {
			tasks, ex = t.Client.ListChanges(ctx, since)
		}
		p.Slots.Release(request.Holder)
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	a.isListing = false
	if p.agents[t.AgentID] != a {
		return
	}
	p.applyListing(a, tasks, ex)
	for _, next := range a.tasks {
		p.planListing(next)
		break
	}
	if !a.isListing && a.listsChanges { // too few tasks are left
		a.listsChanges = false
		p.resetIntervals(a)
	}
}

// resetIntervals polls the tasks of an agent at their shortest interval again. It was long while listings worked.
func (p *Planner) resetIntervals(a *polledAgent) {
	for _, open := range a.tasks {
		open.interval = open.minInterval()
		open.next = a.reservePoll(p.Clock.Now(), addJitter(open.interval), open.Limits)
		p.Enqueue(open.Name, open.next.Sub(p.Clock.Now()))
	}
}

// applyListing polls the tasks whose listed state differs from the last poll.
func (p *Planner) applyListing(a *polledAgent, tasks []outbox.Task, ex outbox.Exchange) {
	worked := a.listsChanges
	a.listsChanges = ex.Outcome == outbox.Accepted
	switch {
	case a.listsChanges:
		a.listingPause = 0
	case ex.Outcome == outbox.Refused:
		a.listingPause = maxListingPause // it lists no tasks to this caller, or not those that changed
	default:
		a.listingPause = min(max(2*a.listingPause, minListingPause), maxListingPause)
	}
	listed := map[string]taskMark{}
	for i := range tasks {
		listed[tasks[i].ID] = taskMark{tasks[i].State, tasks[i].Timestamp}
		a.latest = maxTime(a.latest, tasks[i].Timestamp)
	}
	for _, open := range a.tasks {
		now, isListed := listed[open.ID]
		if isListed && (now.state != open.seen.state || now.at.Truncate(time.Microsecond).After(open.seen.at)) {
			p.hint(open)
		}
	}
	if worked && !a.listsChanges {
		p.resetIntervals(a)
	}
}

// wantsStream is false for a task that asks: only a message changes it, and agents on the Go SDK deny that it exists.
func wantsStream(state v1alpha1.TaskState) bool { return !state.Terminal() && !state.Interrupted() }

// openStream subscribes to a task's events, if its agent has streams and there is room.
func (p *Planner) openStream(t *openTask) {
	a, now := p.agents[t.AgentID], p.Clock.Now()
	isOpen := wantsStream(t.State) && wantsStream(t.seen.state) // a poll may know more than the status
	isRefused := !t.HasStream || t.endStream != nil || !isOpen || t.noStream == t.State
	isFull := p.streams >= p.MaxStreams || a.streams >= max(t.Limits.InFlight, 1)
	if isRefused || isFull || p.ctx == nil || now.Before(t.streamAfter) || now.Before(a.streamsAfter) {
		return
	}
	for _, other := range a.tasks {
		if other.ID == t.ID && other.endStream != nil {
			return // another Delegation of the task has one, and shares its hints
		}
	}
	p.streams++
	a.streams++
	ctx, cancel := context.WithCancel(p.ctx)
	t.endStream = cancel
	go p.stream(ctx, t, a, t.Task)
}

func (p *Planner) stream(ctx context.Context, t *openTask, a *polledAgent, to Task) {
	var opened time.Time
	ex := outbox.Exchange{Outcome: outbox.NotSent}
	if p.Slots.AwaitPace(ctx, to.AgentID, to.Limits) == nil {
		ex = to.Client.Subscribe(ctx, to.ID, func() {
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
	p.streams--
	a.streams--
	if !isEndedByAgent {
		if p.tasks[t.UID] == t && p.ctx.Err() == nil {
			p.Enqueue(t.Name, 0) // the next pass opens a stream with the new client
		}
		return
	}
	p.planStream(t, a, ex, !opened.IsZero() && now.Sub(opened) > t.streamPause)
	if p.tasks[t.UID] == t { // the task may have changed as the stream ended
		p.hint(t)
	}
}

// planStream decides when to reopen a stream.
func (p *Planner) planStream(t *openTask, a *polledAgent, ex outbox.Exchange, wasStable bool) {
	now := p.Clock.Now()
	switch {
	case ex.Reason == v1alpha1.ReasonEndpointNotFound, ex.Reason == v1alpha1.ReasonMethodNotFound:
		a.streamsAfter = now.Add(noStreamPause)
	case ex.Outcome == outbox.Refused, ex.Outcome == outbox.Absent:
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
