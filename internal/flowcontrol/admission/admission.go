// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package admission enforces a RemoteAgent's spec.delivery.maxActiveTasks, like a semaphore for each agent. A place is the
// right to run one of those tasks, and a job needs one before it starts a task. If none is free, the job joins the
// agent's queue, where namespaces take turns and the oldest job of each goes first.
//
// The state is only in memory. After a restart, the journals and statuses show which jobs are active.
package admission

import (
	"cmp"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/resourceversion"

	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/fair"
)

// Job is a Delegation that starts tasks at an agent.
type Job struct {
	Name, Agent types.NamespacedName
	Created     time.Time
}

// Activity says whether one version of a job may have a running task.
type Activity struct {
	ResourceVersion string
	IsActive        bool
	// For is how much longer the job counts as active without a change; zero for no limit.
	For time.Duration
	// IsPresumed says that the Activity is about an unconfirmed write, so only a later version can correct it.
	IsPresumed bool
}

// Pool has the places of all agents. It is safe for concurrent use.
type Pool struct {
	// Wake triggers a reconcile of a job. It is called when a place has been reserved for the job, and when another job
	// has begun to wait for the job's place.
	Wake func(types.NamespacedName)

	mu    sync.Mutex
	queue fair.Queue[Job]
	// jobs has the jobs that have a place or wait for one.
	jobs map[types.NamespacedName]*entry
}

type entry struct {
	Job
	// Activity is the latest one. A job has a place while it is active or has a reservation.
	Activity
	isReserved, isWaiting bool
}

// Observe records the activity of a job, unless a later version is on record. A worker reports its own attempt before
// the watch does, so that the place is taken when its reservation ends.
func (p *Pool) Observe(job Job, a Activity) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.jobs[job.Name] == nil && !a.IsActive {
		return
	}
	e := p.findEntry(job)
	order, err := resourceversion.CompareResourceVersion(a.ResourceVersion, e.ResourceVersion)
	if err == nil && (order < 0 || order == 0 && e.IsPresumed && !a.IsPresumed) {
		return
	}
	if e.Activity = a; a.IsActive && a.For > 0 {
		a.IsActive = false
		time.AfterFunc(a.For, func() { p.Observe(job, a) })
	}
	p.settle(e)
}

// Enqueue adds a job to its agent's queue without giving out a place. After a start, it restores the order of the queue
// before the first Acquire.
func (p *Pool) Enqueue(job Job) {
	p.mu.Lock()
	defer p.mu.Unlock()
	e := p.findEntry(job)
	e.isWaiting = !e.IsActive && !e.isReserved
	p.queue.Enqueue(p.newRequest(e, 0))
}

// Acquire reports whether a place is reserved for the job, of which the agent has limit. If not, the job is in the
// queue. Release ends both.
func (p *Pool) Acquire(job Job, limit int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	e := p.findEntry(job)
	taken, waiting := p.queue.Count(job.Agent)
	if e.isReserved && !e.IsActive && taken > limit { // the limit was lowered, or replies have resumed tasks
		p.queue.Release(e.Job)
	}
	e.isReserved = p.queue.TryAcquire(p.newRequest(e, limit))
	if e.isWaiting = !e.isReserved; e.isWaiting && waiting == 0 {
		for _, other := range p.jobs {
			if other.Agent == job.Agent && !other.isWaiting {
				p.Wake(other.Name)
			}
		}
	}
	return e.isReserved
}

// IsAwaited reports whether jobs wait for the places of an agent.
func (p *Pool) IsAwaited(agent types.NamespacedName) bool {
	_, waiting := p.queue.Count(agent)
	return waiting > 0
}

// Release ends a job's reservation, or takes it out of the queue. An active job keeps its place.
func (p *Pool) Release(name types.NamespacedName) {
	p.change(name, func(e *entry) { e.isReserved = false })
}

// LeaveQueue is Release for a job that keeps its reservation.
func (p *Pool) LeaveQueue(name types.NamespacedName) { p.change(name, func(*entry) {}) }

// Forget drops a job that was deleted.
func (p *Pool) Forget(name types.NamespacedName) {
	p.change(name, func(e *entry) { e.isReserved, e.IsActive = false, false })
}

// change takes a job out of the queue, and changes its entry.
func (p *Pool) change(name types.NamespacedName, change func(*entry)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if e := p.jobs[name]; e != nil {
		e.isWaiting = false
		change(e)
		p.settle(e)
	}
}

// findEntry returns the entry of a job, which may be new. The caller holds the lock from here on.
func (p *Pool) findEntry(job Job) *entry {
	if p.jobs == nil {
		p.jobs, p.queue.Compare = map[types.NamespacedName]*entry{}, compareAge
	}
	if old := p.jobs[job.Name]; old != nil && old.Agent != job.Agent { // it was deleted and created again
		p.queue.Release(old.Job)
		delete(p.jobs, job.Name)
	}
	if p.jobs[job.Name] == nil {
		p.jobs[job.Name] = &entry{Job: job}
	}
	return p.jobs[job.Name]
}

func compareAge(a, b Job) int {
	return cmp.Or(a.Created.Compare(b.Created), strings.Compare(a.Name.Name, b.Name.Name))
}

// settle makes the queue agree with a changed entry.
func (p *Pool) settle(e *entry) {
	switch {
	case e.IsActive, e.isReserved:
		e.isWaiting = false
		p.queue.Assign(p.newRequest(e, 0))
	case !e.isWaiting:
		p.queue.Release(e.Job)
		delete(p.jobs, e.Name)
	}
}

func (p *Pool) newRequest(e *entry, limit int) fair.Request[Job] {
	return fair.Request[Job]{
		Holder: e.Job, Namespace: e.Name.Namespace, Limits: []fair.Limit{{Scope: e.Agent, Permits: limit}},
		Wake: func() { // every call of the queue that can grant a place holds p.mu
			e.isWaiting, e.isReserved = false, true
			p.Wake(e.Name)
		},
	}
}
