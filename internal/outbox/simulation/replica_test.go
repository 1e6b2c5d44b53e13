// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"fmt"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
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
	// These mirror the work queue. dirty is true if the Delegation was enqueued during its reconcile.
	queued      bool
	reconciling bool
	dirty       bool
	wakeAt      time.Duration
	failures    int

	// writtenRevision is the revision of the replica's last write. The client reads nothing older.
	writtenRevision int
	// deletionSeen is when the process first saw the deletion timestamp.
	deletionSeen time.Time
	// reservedContext is the context that it has reserved until the Delegation is read again.
	reservedContext string

	// calls are those for the retry with the number callsRetry.
	calls      outbox.Calls
	callsRetry int32
	poll       pollTimer

	// sending is true from before the journal write of an attempt until its response is written.
	sending bool
	// sentBody is the body of the last attempt.
	sentBody outbox.Body
	// responseKeptSince is when a reconcile first ended without storing the response.
	responseKeptSince time.Time
	// attemptWithResult is the reply's attempt whose response in this reconcile had a result, or nil if there is none.
	attemptWithResult *sendAttempt

	stepsPerInstant windowCounter
	stepsPerSecond  windowCounter
}

// unwrittenResponse returns the outcome of the attempt if it isn't written yet.
func (m *replicaMemory) unwrittenResponse() *outbox.CallResult {
	response := m.calls[outbox.CallKey{Operation: wire.SendMessage}]
	if response == nil || !m.sending || response.Code == wire.CodeJournalWriteFailed {
		return nil
	}
	return response
}

// forgetEarlierRetry drops the results of calls if a further retry has begun.
func (m *replicaMemory) forgetEarlierRetry(d *v1alpha1.Delegation) {
	retry := record.Read(d).Retry.Number
	if retry != m.callsRetry {
		m.calls = nil
		m.callsRetry = retry
	}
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

func (r *fakeReplica) boot() {
	s := r.sim
	if r.up || s.managersStopped {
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

	return slices.Concat(
		r.repliesTo(name),
		r.cachedIDs(refines),
		r.nextInContext(id, revision),
		r.competingReplies(id, revision),
		r.releasedJobs(id),
	)
}

// nextInContext lists the jobs that are next in the context of a job, before and after its change.
func (r *fakeReplica) nextInContext(id, revision int) []int {
	server := &r.sim.server
	object := server.objects[id]

	var ids []int
	for _, version := range []*v1alpha1.Delegation{object.asOf(revision - 1), object.asOf(revision)} {
		if version == nil || isReply(version) {
			continue
		}
		for _, next := range outbox.NextInContext(r.sim.summarize(version), r.sim.summarizeAll(r.jobsInContext(version))) {
			ids = append(ids, server.idOf(next.UID))
		}
	}
	return ids
}

// competingReplies lists the replies to the same job as a changed reply, unless that one only keeps waiting.
func (r *fakeReplica) competingReplies(id, revision int) []int {
	object := r.sim.server.objects[id]
	continues := object.lastKnown().Spec.Continues
	if continues == nil {
		return nil
	}

	old := object.asOf(revision - 1)
	current := r.cached(id)
	wasWaiting := old == nil || record.Read(old).IsWaiting()
	isWaiting := current != nil && record.Read(current).IsWaiting()
	if wasWaiting && isWaiting {
		return nil
	}
	return r.repliesTo(continues.Name)
}

// releasedJobs lists the jobs whose open question is claimed by a reply that has finished or is gone.
func (r *fakeReplica) releasedJobs(replyID int) []int {
	reply := r.sim.server.objects[replyID].lastKnown()
	if !isReply(reply) {
		return nil
	}
	if current := r.cached(replyID); current != nil && !r.sim.summarize(current).Lifecycle.IsFinished() {
		return nil
	}

	return r.cachedIDs(func(job *v1alpha1.Delegation) bool {
		question := job.Status.OpenQuestion()
		return question != nil && question.Reply != nil && question.Reply.UID == reply.UID
	})
}
