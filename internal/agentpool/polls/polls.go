// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package polls schedules the polls of open tasks. A task's poll interval grows while the task doesn't change. For a
// running task, the interval is capped at five seconds, so that its result appears promptly. The cap is relaxed if the
// agent has many running tasks, or has responded to a poll with an error. While few tasks are running, eager polls
// shorten the interval to half a second. Polls are subject to the agent's limits, like any other call.
//
// Stream events and push notifications are only hints that bring the next poll forward, so a forged, late or duplicate
// hint costs at most a poll. The schedule isn't persisted: after a restart, every task is polled again.
package polls

import (
	"context"
	"fmt"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/fair"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/ratelimit"
)

const (
	// HintInterval is the minimum time between a poll and the next one that a hint triggers. Hints within the interval
	// are coalesced.
	HintInterval = 250 * time.Millisecond
	// maxFailurePause caps the interval after a failed poll, so that work resumes soon after an outage. With jitter,
	// the interval stays below 30 seconds.
	maxFailurePause = 27 * time.Second
)

// Planner holds the poll schedule of all open tasks and manages their streams. It is safe for concurrent use.
type Planner struct {
	// Clock provides the current time.
	Clock clock.PassiveClock
	// MaxStreams limits the total number of open streams.
	MaxStreams int
	// MaxStreamsPerNamespace limits the number of open streams for each namespace.
	MaxStreamsPerNamespace int
	// Enqueue triggers a reconcile of a Delegation after a delay.
	Enqueue func(name types.NamespacedName, after time.Duration)

	// mu guards the fields below and every openTask. All unexported methods except runStream require it to be held.
	mu sync.Mutex
	// tasks is keyed by Delegation UID.
	tasks map[types.UID]*openTask
	// load decides how often each agent's running tasks may be polled.
	load agentLoad
	// streams enforces the stream limits.
	streams fair.Queue[*openTask]
	// pausedAgents is the set of agents for which new streams are suspended.
	pausedAgents map[types.UID]bool
	// hinted is the set of Delegations that received a hint before their task was bound.
	hinted map[types.UID]bool
	// ctx is the parent context of all streams. It is nil until Start is called.
	ctx context.Context
}

// Task describes a Delegation's task and how to poll it.
type Task struct {
	// Name is the Delegation's namespace and name.
	Name types.NamespacedName
	// UID is the Delegation's UID.
	UID types.UID
	// ID is the task ID that the agent assigned.
	ID string
	// State is the task state recorded in the Delegation's status.
	State v1alpha1.TaskState
	// Message is the state message recorded in the Delegation's status.
	Message string

	// AgentID is the RemoteAgent's UID.
	AgentID types.UID
	// Client opens the task's stream. A new client causes the stream to be reopened.
	Client *agentclient.Client
	// Limiter is the agent's rate limiter, which also applies to opening streams.
	Limiter *ratelimit.Limiter
	// RequestsPerMinute is the agent's declared rate limit, or zero if it has none.
	RequestsPerMinute int
	// Updates specifies the poll intervals.
	Updates v1alpha1.Updates
	// MayPollEagerly is false if the user has chosen a poll interval, or if the agent may have an unknown rate limit.
	MayPollEagerly bool
	// HasStream is true if streaming is enabled for the agent.
	HasStream bool
	// MaxStreams limits the number of open streams to the agent.
	MaxStreams int

	// JobsQueued is true if other jobs wait for one of the agent's tasks to end, because of maxActiveTasks.
	JobsQueued bool
	// ReplySending is true while a reply to the task's question awaits its response.
	ReplySending bool
	// Session is the value of the agent's session header, if any.
	Session string
	// RelayedHint is the annotation through which other replicas relay pushes. Each new value counts as a hint.
	RelayedHint string
}

func (t *Task) minInterval() time.Duration {
	return t.Updates.PollInterval.Duration
}

// isRunning reports whether a task has neither ended nor waits for a user.
func isRunning(state v1alpha1.TaskState) bool {
	return !state.Terminal() && !state.Interrupted()
}

// urgency tells whether a poll may be paced and shortened, if the task is large.
type urgency int

const (
	// routine polls are both.
	routine urgency = iota
	// mayHaveChanged follows a hint that doesn't say what has happened, such as a push notification.
	mayHaveChanged
	// needsWholeTask follows the announcement of a question or an end.
	needsWholeTask
)

// openTask is the Planner's state for one tracked task.
type openTask struct {
	Task
	cost

	// nextPoll is when the next poll is due.
	nextPoll time.Time
	// lastPoll is when the last poll finished.
	lastPoll time.Time
	// urgency is that of the next poll, and urgentSince is when a hint last raised or renewed it.
	urgency     urgency
	urgentSince time.Time
	// runningSince is when the task was first tracked, or was last seen to continue after a question.
	runningSince time.Time
	// lastHint is when the last hint arrived.
	lastHint time.Time
	// lastChange is when the task was last seen to change, or when its stream ended. The interval grows from there.
	lastChange time.Time
	// lastRelayedHint is the last value of RelayedHint that was handled.
	lastRelayedHint string
	// observed comes from the last successful poll, or initially from the status.
	observed observation

	// cancelStream is non-nil while a stream is open or being opened.
	cancelStream context.CancelFunc
	// streamFailures counts consecutive streams that failed or ended early.
	streamFailures int
	// streamRetryAt is the end of the stream backoff.
	streamRetryAt time.Time
	// streamRefusedIn is the task state in which the agent refused a stream, if any.
	streamRefusedIn v1alpha1.TaskState
}

// observation is the part of a task that is compared to detect changes. It excludes the status timestamp, which some
// agents set to the current time in every response; see TestPollIntervals.
type observation struct {
	state   v1alpha1.TaskState
	message string
}

// Start implements manager.Runnable. It enables streams and blocks until ctx is done, which closes them.
func (p *Planner) Start(ctx context.Context) error {
	p.mu.Lock()
	p.ctx = ctx
	p.mu.Unlock()

	<-ctx.Done()
	return nil
}

// Track starts or continues tracking an open task, and returns the time of its next poll.
func (p *Planner) Track(latest Task) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()

	task := p.getOrAdd(latest)

	// A new client means that the agent's address or credentials have changed.
	if task.Client != latest.Client {
		task.closeStream()
	}
	if task.State != latest.State {
		task.streamRefusedIn = ""
		p.load.remove(&task.Task)
		p.load.add(&latest)
	}

	if latest.RelayedHint != "" && latest.RelayedHint != task.lastRelayedHint {
		task.lastRelayedHint = latest.RelayedHint
		p.hint(task, task.urgencyOfBareHint())
	}

	newlyAwaited := latest.JobsQueued && !task.JobsQueued
	if newlyAwaited && !latest.State.Interrupted() {
		now := p.Clock.Now()
		soon := now.Add(max(latest.minInterval(), task.pace(now)))
		if soon.Before(task.nextPoll) {
			task.nextPoll = soon
		}
	}

	task.Task = latest
	p.openStream(task)
	return task.nextPoll
}

// getOrAdd returns the state of a task. If the Delegation had a different task before, that one is forgotten.
func (p *Planner) getOrAdd(latest Task) *openTask {
	task, ok := p.tasks[latest.UID]
	if ok && task.ID == latest.ID && task.AgentID == latest.AgentID {
		return task
	}

	p.forget(latest.UID)
	return p.add(latest)
}

func (p *Planner) add(latest Task) *openTask {
	if p.tasks == nil {
		p.tasks = map[types.UID]*openTask{}
		p.pausedAgents = map[types.UID]bool{}
		p.load = newAgentLoad()
	}

	now := p.Clock.Now()
	task := &openTask{
		Task:         latest,
		runningSince: now,
		lastChange:   now,
		observed:     observation{state: latest.State, message: latest.Message},
	}
	p.tasks[task.UID] = task
	p.load.add(&latest)
	task.nextPoll = now.Add(p.addJitter(latest.UID, p.shortenIfEager(task, latest.minInterval())))

	if p.hinted[task.UID] {
		delete(p.hinted, task.UID)
		task.nextPoll = now
	}
	return task
}

// Polled records the result of a poll that started at the given time, and schedules the next one.
func (p *Planner) Polled(uid types.UID, started time.Time, result wire.Result) {
	p.mu.Lock()
	defer p.mu.Unlock()

	task, ok := p.tasks[uid]
	if !ok {
		return
	}

	now := p.Clock.Now()
	task.lastPoll = now
	task.recordPoll(now.Sub(started), result)

	failed := result.Task == nil
	if !failed {
		task.observe(result.Task, now)
	}
	if result.ErrorReturned {
		p.load.recordError(task.AgentID, now)
	}
	if !wantsStream(task.observed.state) {
		task.closeStream()
	}

	interval := p.pollInterval(task, failed)
	if !failed {
		interval = p.shortenIfEager(task, interval)
	}

	interval = p.addJitter(uid, interval)
	if !failed {
		interval = max(interval, task.pace(now))
	}

	if task.urgentSince.Before(started) {
		task.urgency = routine
	}
	if !task.lastHint.Before(started) {
		// A hint arrived during the poll, so the response may predate the change.
		interval = task.hintInterval(task.urgency, now)
	}
	task.nextPoll = now.Add(max(interval, result.RetryAfter))
}

func (t *openTask) observe(polled *wire.Task, now time.Time) {
	if !isRunning(t.observed.state) {
		t.runningSince = now
	}

	observed := observation{state: polled.State, message: polled.Message}
	if observed != t.observed {
		t.observed = observed
		t.lastChange = now
	}
}

// pollInterval returns the time between the last poll and the next, before jitter.
func (p *Planner) pollInterval(task *openTask, lastPollFailed bool) time.Duration {
	policy := backoff.Policy{
		Min: task.minInterval(),
		Max: max(task.Updates.MaxPollInterval.Duration, task.minInterval()),
	}
	interval := policy.AfterWaiting(task.lastPoll.Sub(task.lastChange))

	if lastPollFailed {
		return min(interval, maxFailurePause)
	}
	if task.observed.state.Interrupted() {
		return interval
	}
	if task.ReplySending {
		// The agent is working on the reply, and its response is followed by a hint.
		return policy.Max
	}
	if task.JobsQueued {
		return policy.Min
	}
	if !isRunning(task.observed.state) {
		// The task has ended, and is polled only until its results are stored.
		return interval
	}
	if task.streaming() {
		// The stream delivers a hint when the task changes.
		return policy.Max
	}
	if p.load.isBackingOff(task.AgentID, task.lastPoll) {
		return interval
	}

	return min(interval, max(policy.Min, p.load.runningInterval(&task.Task)))
}

// PollAt overrides the time of the next poll. It does nothing if the Delegation's task isn't tracked.
func (p *Planner) PollAt(uid types.UID, at time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if task, ok := p.tasks[uid]; ok {
		task.nextPoll = at
		task.urgency = max(task.urgency, mayHaveChanged)
		task.question = wire.QuestionMark{} // the status may lack what the last poll has read
	}
}

// Hint signals that a Delegation's task may have changed. If the task isn't tracked yet, the hint is kept until Track
// or Forget is called.
func (p *Planner) Hint(uid types.UID) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if task, ok := p.tasks[uid]; ok {
		p.hint(task, task.urgencyOfBareHint())
		return
	}

	if p.hinted == nil {
		p.hinted = map[types.UID]bool{}
	}
	p.hinted[uid] = true
}

// urgencyOfBareHint leaves it to an open stream to announce a question or an end.
func (t *openTask) urgencyOfBareHint() urgency {
	if t.streaming() {
		return routine
	}
	return mayHaveChanged
}

// hint brings the next poll forward as far as hintInterval allows.
func (p *Planner) hint(task *openTask, hint urgency) {
	now := p.Clock.Now()
	task.lastHint = now
	if hint != routine {
		task.urgency = max(task.urgency, hint)
		task.urgentSince = now
		task.question = wire.QuestionMark{} // a reply may have found another question
	}

	earliest := task.lastRead().Add(task.hintInterval(hint, now))
	if !earliest.After(now) {
		earliest = now
	}

	if earliest.Before(task.nextPoll) {
		task.nextPoll = earliest
		p.Enqueue(task.Name, earliest.Sub(now))
	}
}

// lastRead returns the time from which the next poll is paced.
func (t *openTask) lastRead() time.Time {
	if t.large && t.lastPoll.IsZero() {
		return t.runningSince
	}
	return t.lastPoll
}

// Forget stops tracking a Delegation's task and closes its stream.
func (p *Planner) Forget(uid types.UID) {
	p.mu.Lock()
	defer p.mu.Unlock()

	delete(p.hinted, uid)
	p.forget(uid)
}

func (p *Planner) forget(uid types.UID) {
	if task, ok := p.tasks[uid]; ok {
		task.closeStream()
		delete(p.tasks, uid)
		p.load.remove(&task.Task)
	}
}

// isTracked returns false once a task has been forgotten or replaced.
func (p *Planner) isTracked(task *openTask) bool {
	return p.tasks[task.UID] == task
}

// addJitter varies a delay from task to task, and from one call to the next.
func (p *Planner) addJitter(uid types.UID, delay time.Duration) time.Duration {
	return backoff.Jitter(delay, fmt.Sprintf("%s/%d", uid, p.Clock.Now().UnixNano()))
}
