// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package admission decides which job starts next at each agent. Every job must be admitted before an attempt that may
// start a task. Replies and replays need no admission.
//
// An agent has a limited number of places for running tasks (maxActiveTasks) and for open sends (maxInFlight). An
// admitted job takes one of each. Once the job has made an attempt, its usage is derived from its journal and its
// status, so a new manager also counts the work that its predecessor started.
//
// Jobs without a place wait in one lane per namespace, and the lanes are served round-robin. A lane admits no jobs
// while its circuit breaker is open, or during the pause after a 429. Start with [Pool.Admit].
package admission

import (
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/internal/record"
)

// Limits are the limits of an agent.
type Limits struct {
	// Tasks is the number of places for running tasks. Zero means no limit.
	Tasks int
	// Sends is the number of places for open sends.
	Sends int
	// DefaultSends is true if the RemoteAgent doesn't declare Sends. A namespace without an open send may then exceed it,
	// so that one tenant's hanging sends block no other tenant.
	DefaultSends bool
}

// Verdict is the result of a request for admission.
type Verdict int

const (
	// Admitted means that the job may start.
	Admitted Verdict = iota
	// TaskLimit means that the job waits for a task to end.
	TaskLimit
	// SendLimit means that the job waits for a send to end, or for the end of a pause.
	SendLimit
	// BreakerOpen means that the job waits for the circuit breaker of its namespace.
	BreakerOpen
)

// Pool holds the queues of all agents. It is safe for concurrent use.
type Pool struct {
	// Wake triggers a reconcile of a job. It must not use the Pool. It is called for a queued job when that is admitted,
	// or when its breaker opens or closes. It is called for an agent's running tasks when jobs begin to wait for them.
	Wake func(types.NamespacedName)

	// mu guards the fields below and everything that they point to. The unexported methods expect it to be held.
	mu sync.Mutex
	// jobs holds the jobs that are queued or admitted, or that use a place.
	jobs   map[types.NamespacedName]*entry
	agents map[types.NamespacedName]*agent
	// turns holds the lanes that have queued jobs, in round-robin order.
	turns []*lane
	// namespaceSends counts the open sends of each namespace, at all agents.
	namespaceSends map[string]int
}

// stage is how far a job has come on its way to an attempt.
type stage int

const (
	// idle means that the job isn't about to make an attempt. It may have made one.
	idle stage = iota
	queued
	admitted
)

// entry is what the Pool knows about a job.
type entry struct {
	Job
	lane  *lane
	stage stage
	usage usage
}

// Admit admits a job if it is its turn, and queues it otherwise. A queued job keeps its position until it is released.
//
// A job that is already admitted is checked again, because a breaker may have opened or a limit may have been lowered.
func (p *Pool) Admit(job Job, limits Limits) Verdict {
	p.mu.Lock()
	defer p.mu.Unlock()

	e := p.ensureEntry(job)
	e.lane.agent.limits = limits

	wasAdmitted := e.stage == admitted
	p.change(e, func() {
		e.Job = job
		e.stage = queued
	})
	if wasAdmitted && p.obstacle(e.lane) == Admitted {
		p.admit(e)
	}
	p.dispatch(e)

	return p.verdict(e)
}

// LimitOf returns the limit that holds back a job whose verdict is SendLimit. If several do, it prefers those that a
// higher maxInFlight wouldn't lift.
func (p *Pool) LimitOf(name types.NamespacedName) record.Limit {
	p.mu.Lock()
	defer p.mu.Unlock()

	e := p.jobs[name]

	switch {
	case e != nil && time.Now().Before(e.lane.pauseEnd):
		return record.LimitPause
	case p.namespaceSends[name.Namespace] >= MaxSendsPerNamespace:
		return record.LimitNamespaceSends
	default:
		return record.LimitMaxInFlight
	}
}

// Enqueue queues a job that is about to ask for admission. When many jobs become ready at once, that keeps their order
// from depending on which one is reconciled first. The caller must make sure that the job is reconciled.
func (p *Pool) Enqueue(job Job) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.jobs[job.Name] == nil {
		e := p.ensureEntry(job)
		p.change(e, func() { e.stage = queued })
	}
}

// Release ends a job's admission, or removes it from the queue. The job keeps the places that [Pool.Observe] has seen.
func (p *Pool) Release(name types.NamespacedName) {
	p.mu.Lock()
	defer p.mu.Unlock()

	e := p.jobs[name]
	if e == nil || e.stage == idle {
		return
	}

	p.change(e, func() { e.stage = idle })
	p.dispatch(nil)
}

// Forget drops a job that is finished or deleted.
func (p *Pool) Forget(name types.NamespacedName) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if e := p.jobs[name]; e != nil {
		p.remove(e)
		p.dispatch(nil)
	}
}

// AwaitsTasks reports whether jobs are queued because an agent is at its limit for running tasks.
func (p *Pool) AwaitsTasks(agent types.NamespacedName) bool {
	p.mu.Lock()
	defer p.mu.Unlock()

	a := p.agents[agent]
	return a != nil && a.awaitsTasks()
}

// QueuedSends returns the number of jobs that are queued at an agent, unless they wait for its tasks to end.
func (p *Pool) QueuedSends(agent types.NamespacedName) int {
	p.mu.Lock()
	defer p.mu.Unlock()

	if a := p.agents[agent]; a != nil && !a.isAtTaskLimit() {
		return a.queued
	}
	return 0
}

// ensureEntry returns the entry of a job, and creates it if needed.
func (p *Pool) ensureEntry(job Job) *entry {
	e := p.jobs[job.Name]
	if e != nil && e.Agent == job.Agent {
		return e
	}
	if e != nil { // the job was recreated for another agent
		p.remove(e)
	}

	e = &entry{Job: job, lane: p.ensureLane(job)}
	e.lane.entries++
	p.jobs[job.Name] = e

	return e
}

// change applies a change to an entry, and updates the counts and the lane. It drops an entry that holds nothing.
func (p *Pool) change(e *entry, apply func()) {
	p.subtract(e)
	apply()
	p.add(e)

	if e.stage == idle && !e.usage.task && !e.usage.send {
		delete(p.jobs, e.Name)
		e.lane.entries--
		p.dropIfUnused(e.lane)
	}
}

func (p *Pool) remove(e *entry) {
	p.change(e, func() {
		e.stage = idle
		e.usage.clear()
	})
}
