// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package places enforces a RemoteAgent's spec.delivery.maxActiveTasks, like a semaphore for each agent. A place is the
// right to run one of those tasks, and a job needs one before it starts a task. If none is free, the job joins the
// agent's queue, where namespaces take turns and the oldest job of each goes first.
//
// The state is only in memory. After a restart, the journals and statuses show which jobs are active.
package places

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/resourceversion"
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
}

// Pool has the places of all agents. It is safe for concurrent use.
type Pool struct {
	// Wake triggers a reconcile of a job. It is called when a place has been reserved for the job, and when another job
	// has begun to wait for the job's place.
	Wake func(types.NamespacedName)

	mu     sync.Mutex
	agents map[types.NamespacedName]*agentPlaces
	// jobs has the jobs that have a place or wait for one.
	jobs map[types.NamespacedName]*entry
}

type agentPlaces struct {
	// limit is that of the latest Acquire.
	limit int
	// taken has the jobs that are active or have a reservation.
	taken map[types.NamespacedName]bool
	// queue has a list for each namespace, the oldest job first. The namespace whose turn it is comes first.
	queue [][]Job
}

type entry struct {
	Job
	isActive, isReserved, isWaiting bool
	// version is that of the latest Activity.
	version string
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
	if order, err := resourceversion.CompareResourceVersion(a.ResourceVersion, e.version); err == nil && order < 0 {
		return
	}
	e.isActive, e.version = a.IsActive, a.ResourceVersion
	if a.IsActive && a.For > 0 {
		time.AfterFunc(a.For, func() { p.Observe(job, Activity{ResourceVersion: a.ResourceVersion}) })
	}
	p.settle(e)
}

// Enqueue adds a job to its agent's queue without giving out a place. After a start, it restores the order of the queue
// before the first Acquire.
func (p *Pool) Enqueue(job Job) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.enqueue(p.findEntry(job))
}

// Acquire reports whether a place is reserved for the job, of which the agent has limit. If not, the job is in the
// queue. Release ends both.
func (p *Pool) Acquire(job Job, limit int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	e := p.findEntry(job)
	a := p.agents[job.Agent]
	wasEmpty := len(a.queue) == 0
	a.limit, e.isReserved = limit, e.isReserved || e.isActive // the watch may not have shown the end of its last task yet
	// Withdraw the reservation if the agent is above its limit: the limit was lowered, or replies have resumed tasks.
	if e.isReserved && !e.isActive && len(a.taken) > limit {
		e.isReserved = false
		delete(a.taken, job.Name)
	}
	p.enqueue(e)
	p.grant(a, job.Name)
	if wasEmpty && len(a.queue) > 0 {
		for name := range a.taken {
			p.Wake(name)
		}
	}
	return e.isReserved
}

// IsAwaited reports whether jobs wait for the places of an agent.
func (p *Pool) IsAwaited(agent types.NamespacedName) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.agents[agent] != nil && len(p.agents[agent].queue) > 0
}

// Release ends a job's reservation, or takes it out of the queue. An active job keeps its place.
func (p *Pool) Release(name types.NamespacedName) {
	p.change(name, func(e *entry) { e.isReserved = false })
}

// LeaveQueue is Release for a job that keeps its reservation.
func (p *Pool) LeaveQueue(name types.NamespacedName) { p.change(name, func(*entry) {}) }

// Forget drops a job that was deleted.
func (p *Pool) Forget(name types.NamespacedName) {
	p.change(name, func(e *entry) { e.isReserved, e.isActive = false, false })
}

// change takes a job out of the queue, and changes its entry.
func (p *Pool) change(name types.NamespacedName, change func(*entry)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if e := p.jobs[name]; e != nil {
		p.dequeue(e)
		change(e)
		p.settle(e)
	}
}

// findEntry returns the entry of a job, which may be new. The caller holds the lock from here on.
func (p *Pool) findEntry(job Job) *entry {
	if p.jobs == nil {
		p.jobs, p.agents = map[types.NamespacedName]*entry{}, map[types.NamespacedName]*agentPlaces{}
	}
	if old := p.jobs[job.Name]; old != nil && old.Agent != job.Agent { // it was deleted and created again
		p.dequeue(old)
		old.isReserved, old.isActive = false, false
		p.settle(old)
	}
	if p.jobs[job.Name] == nil {
		p.jobs[job.Name] = &entry{Job: job}
	}
	if p.agents[job.Agent] == nil {
		p.agents[job.Agent] = &agentPlaces{taken: map[types.NamespacedName]bool{}}
	}
	return p.jobs[job.Name]
}

// settle counts a changed entry, gives out the places that are free, and drops what is no longer needed.
func (p *Pool) settle(e *entry) {
	a := p.agents[e.Agent]
	if e.isActive || e.isReserved {
		p.dequeue(e)
		a.taken[e.Name] = true
		return
	}
	delete(a.taken, e.Name)
	if !e.isWaiting {
		delete(p.jobs, e.Name)
	}
	p.grant(a, types.NamespacedName{})
	if len(a.taken)+len(a.queue) == 0 {
		delete(p.agents, e.Agent)
	}
}

// grant reserves the free places for waiting jobs, and wakes them. The caller of Acquire needs no waking.
func (p *Pool) grant(a *agentPlaces, caller types.NamespacedName) {
	for len(a.taken) < a.limit && len(a.queue) > 0 {
		next := a.queue[0]
		if a.queue = a.queue[1:]; len(next) > 1 {
			a.queue = append(a.queue, next[1:])
		}
		e := p.jobs[next[0].Name]
		e.isWaiting, e.isReserved, a.taken[e.Name] = false, true, true
		if e.Name != caller {
			p.Wake(e.Name)
		}
	}
}

func (p *Pool) enqueue(e *entry) {
	if e.isWaiting || e.isReserved || e.isActive {
		return
	}
	a := p.agents[e.Agent]
	e.isWaiting = true
	if i, at := a.locate(e.Job); i >= 0 {
		a.queue[i] = slices.Insert(a.queue[i], at, e.Job)
	} else {
		a.queue = append(a.queue, []Job{e.Job})
	}
}

func (p *Pool) dequeue(e *entry) {
	if !e.isWaiting {
		return
	}
	a := p.agents[e.Agent]
	e.isWaiting = false
	i, at := a.locate(e.Job)
	if a.queue[i] = slices.Delete(a.queue[i], at, at+1); len(a.queue[i]) == 0 {
		a.queue = slices.Delete(a.queue, i, i+1)
	}
}

// locate returns the list of a job's namespace, or -1, and the job's position in it.
func (a *agentPlaces) locate(job Job) (list, position int) {
	list = slices.IndexFunc(a.queue, func(jobs []Job) bool { return jobs[0].Name.Namespace == job.Name.Namespace })
	if list >= 0 {
		position, _ = slices.BinarySearchFunc(a.queue[list], job, func(a, b Job) int {
			return cmp.Or(a.Created.Compare(b.Created), strings.Compare(a.Name.Name, b.Name.Name))
		})
	}
	return list, position
}
