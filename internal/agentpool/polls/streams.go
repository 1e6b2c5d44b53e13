// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package polls

import (
	"context"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/fair"
)

// noStreamPause is how long streams are suspended for an agent that doesn't implement the operation.
const noStreamPause = 10 * time.Minute

// streamBackoff is the backoff for reopening a stream.
var streamBackoff = backoff.Policy{Min: time.Second, Max: 5 * time.Minute}

// openStream subscribes to a task's events, if the task needs a stream and the limits allow one.
func (p *Planner) openStream(task *openTask) {
	if !task.needsStream() || p.mustDelayStream(task) {
		return
	}

	acquired := p.streams.TryAcquire(fair.Request[*openTask]{
		Holder: task,
		Limits: []fair.Limit{
			{Scope: task.AgentID, Permits: task.MaxStreams},
			{Scope: task.Name.Namespace, Permits: p.MaxStreamsPerNamespace},
			{Permits: p.MaxStreams},
		},
	})
	if !acquired {
		return
	}

	ctx, cancel := context.WithCancel(p.ctx)
	task.cancelStream = cancel
	go p.runStream(ctx, task, task.Task)
}

func (t *openTask) needsStream() bool {
	refused := t.streamRefusedIn == t.State
	if !t.HasStream || t.streaming() || refused {
		return false
	}

	// The last poll may be more recent than the status.
	return wantsStream(t.State) && wantsStream(t.observed.state)
}

// wantsStream reports whether a stream is useful in a task state. An interrupted task changes only in response to a
// message, and a2a-go v0.3.15 answers a subscription to such a task with TaskNotFound.
func wantsStream(state v1alpha1.TaskState) bool {
	return isRunning(state)
}

func (p *Planner) mustDelayStream(task *openTask) bool {
	started := p.ctx != nil
	backingOff := p.Clock.Now().Before(task.streamRetryAt) || p.pausedAgents[task.AgentID]
	// The end of a stream is a hint, and the resulting poll may show that the task has ended too.
	pollPending := task.lastHint.After(task.lastPoll) && (task.urgency != routine || !task.large)

	return !started || backingOff || pollPending
}

func (t *openTask) streaming() bool {
	return t.cancelStream != nil
}

// closeStream cancels the task's stream, if any. runStream then releases its permit.
func (t *openTask) closeStream() {
	if t.streaming() {
		t.cancelStream()
	}
}

// runStream turns each stream event into a hint until the stream ends. snapshot is a copy of task.Task that can be read
// without holding p.mu.
func (p *Planner) runStream(ctx context.Context, task *openTask, snapshot Task) {
	var firstEvent time.Time
	result := subscribe(ctx, snapshot, func(event wire.Event) {
		p.mu.Lock()
		defer p.mu.Unlock()

		if firstEvent.IsZero() {
			firstEvent = p.Clock.Now()
		}
		p.observeEvent(task, event)
	})

	p.mu.Lock()
	defer p.mu.Unlock()

	closedLocally := ctx.Err() != nil
	now := p.Clock.Now()

	task.cancelStream()
	task.cancelStream = nil
	task.lastChange = now
	p.streams.Release(task)

	if closedLocally {
		if p.isTracked(task) && p.ctx.Err() == nil {
			p.Enqueue(task.Name, 0) // The next reconcile opens a stream with the new client.
		}
		return
	}

	outlastedBackoff := !firstEvent.IsZero() && now.Sub(firstEvent) > streamBackoff.AfterFailures(task.streamFailures)
	if outlastedBackoff {
		task.streamFailures = 0
	}
	p.scheduleReopen(task, result)

	// The task may have changed just as the stream ended.
	if p.isTracked(task) {
		p.hint(task, urgencyAfterStream(result))
	}
}

// observeEvent postpones a routine poll if the task has grown, and takes any event but an artifact for a hint.
func (p *Planner) observeEvent(task *openTask, event wire.Event) {
	task.recordEvent(event)

	paced := task.lastRead().Add(task.pace(p.Clock.Now()))
	if task.urgency == routine && paced.After(task.nextPoll) {
		task.nextPoll = paced
	}

	if event.MaySettle {
		p.hint(task, needsWholeTask)
	} else if !event.IsArtifact {
		p.hint(task, routine)
	}
}

// urgencyAfterStream takes an agent that has ended or refused a stream to mean that the task has ended or asks. After
// any other failure, the next stream shows that.
func urgencyAfterStream(result wire.Result) urgency {
	hasEndedCleanly := result.Outcome == wire.Accepted && result.Code == ""
	if hasEndedCleanly || result.Outcome == wire.Refused || result.Outcome == wire.Absent {
		return needsWholeTask
	}
	return routine
}

// subscribe waits for the agent's rate limit, and then blocks until the stream ends.
func subscribe(ctx context.Context, task Task, onEvent func(wire.Event)) wire.Result {
	caller := task.Limiter.NewCaller(task.Name.Namespace)
	defer caller.Release()

	if err := caller.Acquire(ctx, fair.ForPoll); err != nil {
		return wire.Result{Outcome: wire.NotSent}
	}
	if caller.RemainingPause() > 0 {
		return wire.Result{Outcome: wire.NotSent} // the stream is reopened after a backoff
	}

	client := task.Client.With(agentclient.CallOptions{Session: task.Session, RateLimit: caller})
	return client.Subscribe(ctx, task.ID, onEvent)
}

// scheduleReopen decides whether and when to reopen a stream that ended with the given result.
func (p *Planner) scheduleReopen(task *openTask, result wire.Result) {
	switch {
	case result.Code == wire.CodeEndpointNotFound, result.Code == wire.CodeMethodNotFound:
		p.pauseStreams(task.AgentID, noStreamPause)
	case result.Outcome == wire.Refused, result.Outcome == wire.Absent:
		// The task may exist but not be running (see wantsStream), so try again once its state changes.
		task.streamRefusedIn = task.State
		return
	case result.RetryAfter > 0:
		p.pauseStreams(task.AgentID, result.RetryAfter)
	}

	task.streamFailures++
	delay := p.addJitter(task.UID, streamBackoff.AfterFailures(task.streamFailures))
	task.streamRetryAt = p.Clock.Now().Add(delay)

	time.AfterFunc(delay, func() {
		p.mu.Lock()
		defer p.mu.Unlock()

		if p.isTracked(task) {
			p.openStream(task)
		}
	})
}

// pauseStreams suspends new streams to an agent for the given duration.
func (p *Planner) pauseStreams(agent types.UID, duration time.Duration) {
	p.pausedAgents[agent] = true

	time.AfterFunc(duration, func() {
		p.mu.Lock()
		defer p.mu.Unlock()

		delete(p.pausedAgents, agent)
	})
}
