// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package admission enforces a RemoteAgent's spec.delivery.maxActiveTasks. A job must be admitted before it starts a
// task. While the agent is at its limit, jobs are queued: namespaces are served round-robin, and the oldest job of each
// goes first.
//
// A job counts against the limit while it is admitted, which bridges the time until its attempt is recorded, and while
// it is active. The state is only in memory. After a restart, the journals and statuses show which jobs are active.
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
	Name    types.NamespacedName
	Agent   types.NamespacedName
	Created time.Time
}

// Activity describes whether one version of a job may have a running task.
type Activity struct {
	ResourceVersion string
	Active          bool
	// For is how much longer the job counts as active if it doesn't change. Zero means indefinitely.
	For time.Duration
	// Presumed is true if the Activity stems from an unconfirmed write, so that only a later version can correct it.
	Presumed bool
}

// Pool admits the jobs of all agents. It is safe for concurrent use.
type Pool struct {
	// Wake triggers a reconcile of a job. It is called when a queued job is admitted. It is also called for an agent's
	// active jobs when a queue forms behind them, so that they are polled more often.
	Wake func(types.NamespacedName)

	// mu guards the fields below. The unexported methods expect it to be held.
	mu    sync.Mutex
	queue fair.Queue[Job]
	// jobs holds the jobs that are active, admitted or queued.
	jobs map[types.NamespacedName]*entry
}

type entry struct {
	Job
	Activity
	admitted bool
	queued   bool
}

// Admit reports whether a job may start a task, given its agent's limit. If not, the job is queued.
func (p *Pool) Admit(job Job, limit int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()

	e := p.ensureEntry(job)
	used, waiting := p.queue.Count(job.Agent)

	// An unused admission is revoked if the limit was lowered, or if replies have resumed other tasks.
	unused := e.admitted && !e.Active
	if unused && used > limit {
		p.queue.Release(e.Job)
	}

	e.admitted = p.queue.TryAcquire(p.newRequest(e, limit))
	e.queued = !e.admitted
	if e.queued && waiting == 0 {
		p.wakeRunning(job.Agent)
	}

	return e.admitted
}

// Observe records the activity of a job, unless a later version is already known. A worker reports its own attempt
// before the watch does, so that the job is active by the time its admission is released.
func (p *Pool) Observe(job Job, activity Activity) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.jobs[job.Name] == nil && !activity.Active {
		return
	}

	e := p.ensureEntry(job)
	if e.supersedes(activity) {
		return
	}

	e.Activity = activity
	p.syncQueue(e)

	if activity.Active && activity.For > 0 {
		expired := activity
		expired.Active = false
		time.AfterFunc(activity.For, func() { p.Observe(job, expired) })
	}
}

// supersedes reports whether a is more recent than other.
func (a Activity) supersedes(other Activity) bool {
	order, err := resourceversion.CompareResourceVersion(a.ResourceVersion, other.ResourceVersion)
	if err != nil {
		return false
	}
	if order == 0 {
		return a.Presumed && !other.Presumed
	}

	return order > 0
}

// Enqueue adds a job to its agent's queue without admitting any. At startup, it restores the order of the queue before
// the first call of Admit.
func (p *Pool) Enqueue(job Job) {
	p.mu.Lock()
	defer p.mu.Unlock()

	e := p.ensureEntry(job)
	e.queued = !e.Active && !e.admitted
	p.queue.Enqueue(p.newRequest(e, 0))
}

// HasQueue reports whether jobs are waiting for admission at an agent.
func (p *Pool) HasQueue(agent types.NamespacedName) bool {
	_, waiting := p.queue.Count(agent)
	return waiting > 0
}

// LeaveQueue removes a job from the queue. If the job has been admitted, it stays so.
func (p *Pool) LeaveQueue(name types.NamespacedName) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if e := p.jobs[name]; e != nil {
		e.queued = false
		p.syncQueue(e)
	}
}

// Release removes a job from the queue, or ends its admission. An active job still counts against the limit.
func (p *Pool) Release(name types.NamespacedName) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if e := p.jobs[name]; e != nil {
		e.queued = false
		e.admitted = false
		p.syncQueue(e)
	}
}

// Forget drops a job that is finished or deleted.
func (p *Pool) Forget(name types.NamespacedName) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if e := p.jobs[name]; e != nil {
		p.remove(e)
	}
}

// ensureEntry returns the entry of a job, and creates it if needed.
func (p *Pool) ensureEntry(job Job) *entry {
	if p.jobs == nil {
		p.jobs = map[types.NamespacedName]*entry{}
		p.queue.Compare = compareAge
	}

	e := p.jobs[job.Name]
	if e != nil && e.Agent == job.Agent {
		return e
	}
	if e != nil { // the job was recreated for another agent
		p.remove(e)
	}

	e = &entry{Job: job}
	p.jobs[job.Name] = e

	return e
}

func compareAge(a, b Job) int {
	return cmp.Or(a.Created.Compare(b.Created), strings.Compare(a.Name.Name, b.Name.Name))
}

// syncQueue makes the queue agree with a changed entry.
func (p *Pool) syncQueue(e *entry) {
	if e.Active || e.admitted {
		e.queued = false
		p.queue.Assign(p.newRequest(e, 0))
		return
	}

	if !e.queued {
		p.remove(e)
	}
}

func (p *Pool) remove(e *entry) {
	p.queue.Release(e.Job)
	delete(p.jobs, e.Name)
}

func (p *Pool) wakeRunning(agent types.NamespacedName) {
	for _, e := range p.jobs {
		if e.Agent == agent && !e.queued {
			p.Wake(e.Name)
		}
	}
}

func (p *Pool) newRequest(e *entry, limit int) fair.Request[Job] {
	return fair.Request[Job]{
		Holder:    e.Job,
		Namespace: e.Name.Namespace,
		Limits:    []fair.Limit{{Scope: e.Agent, Permits: limit}},
		Wake: func() {
			// p.mu is held, as in every call to the queue that can grant a permit.
			e.queued = false
			e.admitted = true
			p.Wake(e.Name)
		},
	}
}
