// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"fmt"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/outbox/caller"
)

// fakeReplica is one process of the operator: a cache that lags behind, a work queue, and what it remembers of its calls. All of it is
// lost in a crash.
type fakeReplica struct {
	sim    *sim
	number int
	up     bool
	// incarnation counts the starts. Each has a new name.
	incarnation int
	name        string
	startedAt   time.Duration

	// cacheRevision is the revision that the cache shows.
	cacheRevision int
	// watchCaughtUp is when the watch delivers the last event that is on its way.
	watchCaughtUp time.Duration
	// remoteAgentVersion is the index in sim.remoteAgents that the cache shows.
	remoteAgentVersion int

	memories []*replicaMemory
	// lastWriteFailed is true if its latest write got no response.
	lastWriteFailed bool
}

// replicaMemory is what a replica holds about one Delegation.
type replicaMemory struct {
	caller.Memory

	// These mirror the work queue. dirty is true if the Delegation was enqueued during its reconcile.
	queued      bool
	reconciling bool
	dirty       bool
	wakeAt      time.Duration
	failures    int

	// writtenRevision is the revision of the replica's last write. The client reads nothing older.
	writtenRevision int
	// reservedContext is the context that it has reserved until the Delegation is read again.
	reservedContext string

	poll pollTimer

	// sending is true from before the journal write of an attempt until its response is written.
	sending bool
	// attemptWithResult is the reply's attempt whose response in this reconcile had a result, or nil if there is none.
	attemptWithResult *sendAttempt
}

func (r *fakeReplica) memory(id int) *replicaMemory {
	for len(r.memories) <= id {
		r.memories = append(r.memories, &replicaMemory{})
	}
	return r.memories[id]
}

// guard returns a function that does nothing once this process has ended. Call it when the work begins, not when a response arrives.
func (r *fakeReplica) guard(run func()) func() {
	incarnation := r.incarnation
	return func() {
		if r.isRunning(incarnation) {
			run()
		}
	}
}

func (r *fakeReplica) isRunning(incarnation int) bool {
	return r.up && r.incarnation == incarnation
}

// at schedules an event of this process. It is dropped if the process ends before.
func (r *fakeReplica) at(at time.Duration, run func()) {
	r.sim.at(at, r.guard(run))
}

func (r *fakeReplica) after(delay time.Duration, run func()) {
	r.at(r.sim.elapsed+delay, run)
}

func (r *fakeReplica) mayLead() bool {
	return r.number == 1 || r.sim.elapsed < r.sim.faultsEnd
}

func (r *fakeReplica) boot() {
	s := r.sim
	if r.up || s.managersStopped || !r.mayLead() {
		return
	}

	r.up = true
	r.incarnation++
	r.name = fmt.Sprintf("r%d.%d", r.number, r.incarnation)
	r.startedAt = s.elapsed
	r.memories = nil
	r.remoteAgentVersion = len(s.remoteAgents) - 1

	// The first list may come from an API server that is behind.
	latestRevision := s.server.revision
	maxBehind := min(latestRevision-s.server.restoredRevision, 6)
	r.cacheRevision = latestRevision - s.IntN(maxBehind+1)
	if s.plan.freshCaches {
		r.cacheRevision = latestRevision
	}
	s.trace(r.name, "", "starts, with a cache of revision %d", r.cacheRevision)
	r.relist()

	r.watchCaughtUp = s.elapsed + s.watchLag()
	r.at(r.watchCaughtUp, func() {
		r.cacheRevision = max(r.cacheRevision, latestRevision)
		r.relist()
	})
}

// mayCrash is called between any two effects of a replica. It restarts before the faults end.
func (r *fakeReplica) mayCrash() {
	s := r.sim
	if !r.up || !s.faulty(s.plan.crashPercent) {
		return
	}

	r.up = false
	s.trace(r.name, "", "crashes")

	restartAt := s.elapsed + s.between(50*time.Millisecond, 2*time.Minute)
	s.at(min(restartAt, s.faultsEnd), r.boot)
}

func (r *fakeReplica) relist() {
	for id := range r.sim.server.objects {
		r.enqueue(id)
	}
}

func (r *fakeReplica) enqueue(id int) {
	memory := r.memory(id)
	if memory.queued {
		return
	}

	memory.queued = true
	r.after(r.sim.queueDelay(), func() { r.reconcile(id) })
}

// enqueueAt queues a Delegation at a time. As in a work queue, the earliest of several times counts.
func (r *fakeReplica) enqueueAt(id int, at time.Duration) {
	memory := r.memory(id)
	at = max(at, r.sim.elapsed+time.Millisecond)
	if memory.wakeAt != 0 && memory.wakeAt <= at {
		return
	}

	memory.wakeAt = at
	r.at(at, func() {
		if memory.wakeAt == at {
			memory.wakeAt = 0
			r.enqueue(id)
		}
	})
}

// publish sends a version to the replica's watch. Versions arrive in order, and perhaps late.
func (r *fakeReplica) publish(id, revision int) {
	if !r.up {
		return
	}

	r.watchCaughtUp = max(r.watchCaughtUp, r.sim.elapsed+r.sim.watchLag())
	r.at(r.watchCaughtUp, func() {
		r.cacheRevision = max(r.cacheRevision, revision)

		r.enqueue(id)
		for _, dependent := range r.dependents(id, revision) {
			r.enqueue(dependent)
		}
	})
}

// dependents lists the Delegations that wait for a change of another one.
func (r *fakeReplica) dependents(id, revision int) []int {
	name := r.sim.server.nameOf(id)
	refines := func(d *v1alpha1.Delegation) bool {
		return slices.Contains(d.Spec.Refines, v1alpha1.DelegationReference{Name: name})
	}

	ids := slices.Concat(r.repliesTo(name), r.cachedIDs(refines))

	// Like an event handler, it maps the versions before and after the change.
	object := r.sim.server.objects[id]
	for _, version := range []*v1alpha1.Delegation{object.asOf(revision - 1), object.asOf(revision)} {
		if version == nil {
			continue
		}

		if isReply(version) {
			ids = append(ids, r.wokenByReply(caller.ReplyEvent{Reply: version, Current: r.cached(id)})...)
		} else {
			ids = append(ids, r.nextInContext(version)...)
		}
	}
	return ids
}

// nextInContext lists the jobs that are next in the context of a job.
func (r *fakeReplica) nextInContext(job *v1alpha1.Delegation) []int {
	var ids []int
	for _, next := range outbox.NextInContext(r.sim.summarize(job), r.sim.summarizeAll(r.jobsInContext(job))) {
		ids = append(ids, r.sim.server.idOf(next.UID))
	}
	return ids
}

// wokenByReply lists the job of a reply and its other replies, if the event concerns them.
func (r *fakeReplica) wokenByReply(event caller.ReplyEvent) []int {
	jobName := event.Reply.Spec.Continues.Name

	ids := r.cachedIDs(func(job *v1alpha1.Delegation) bool { return job.Name == jobName && event.WakesJob(job) })
	if event.WakesOtherReplies() {
		ids = append(ids, r.repliesTo(jobName)...)
	}
	return ids
}
