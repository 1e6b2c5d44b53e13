// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/outbox/caller"
	"github.com/delegation-dev/delegation-operator/internal/retention"
)

// This file is the reconcile loop and its writes. Each function continues in a later event, so the parameter steps counts how many
// steps the reconcile has taken since it began, or since it began a retry.

// maxSteps is far below the limit of the controller, so that a loop shows early.
const maxSteps = 20

func (r *fakeReplica) reconcile(id int) {
	memory := r.memory(id)
	memory.queued = false
	if memory.reconciling {
		memory.dirty = true
		return
	}
	if !r.showsOwnWrite(id) {
		return // the watch event of that write enqueues it again
	}

	memory.reservedContext = ""
	d := r.cached(id)
	if d == nil {
		memory.Memory = caller.Memory{}
		memory.poll = pollTimer{}
		return
	}

	scope := r.readScope(id, d)
	if scope == nil {
		r.enqueueAt(id, r.watchCaughtUp)
		return
	}

	memory.reconciling = true
	r.after(r.sim.queueDelay(), func() { r.takeStep(scope, 0) })
}

// reload reads a Delegation and what it depends on again, and continues the reconcile. It waits until the cache shows this process's
// writes.
func (r *fakeReplica) reload(id, steps int) {
	reloadLater := func() {
		r.at(max(r.watchCaughtUp, r.sim.elapsed+time.Millisecond), func() { r.reload(id, steps) })
	}
	if !r.showsOwnWrite(id) {
		reloadLater()
		return
	}

	r.memory(id).reservedContext = ""
	d := r.cached(id)
	if d == nil {
		r.endReconcile(id, outbox.Wait{})
		return
	}

	scope := r.readScope(id, d)
	if scope == nil {
		reloadLater()
		return
	}
	r.takeStep(scope, steps)
}

// takeStep decides and carries out one step, as the controller does.
func (r *fakeReplica) takeStep(scope *reconcileScope, steps int) {
	s := r.sim
	if steps == maxSteps {
		s.violate(promiseNoLoop, "%s: no rest after %d steps for %s", r.name, steps, scope.delegation.Name)
		return
	}

	state := r.state(scope)
	r.memory(scope.id).GatherEvidence(scope.delegation, state.Related.Targets)
	step := s.decide(state)
	if _, buildsMessage := step.(outbox.BuildMessage); buildsMessage && !scope.bodyBuilt {
		scope.bodyBuilt = true
		r.takeStep(scope, steps)
		return
	}

	s.checkBodyIsUnused(state, scope.body)
	if s.tracing {
		s.trace(r.name, scope.delegation.Name, "%s", formatStep(step))
	}

	switch step := step.(type) {
	case outbox.Call:
		r.call(scope, step, steps)
	case outbox.Wait:
		r.endReconcile(scope.id, step)
	default:
		r.storeAndWrite(scope, step, steps)
	}
}

// state returns the input of the decision.
func (r *fakeReplica) state(scope *reconcileScope) outbox.State {
	s := r.sim
	memory := r.memory(scope.id)
	d := scope.delegation

	state := memory.Recall(outbox.State{
		Now:        s.now(),
		Self:       r.name,
		Started:    startOfTime.Add(r.startedAt),
		Delegation: d,
		Restored:   retention.IsRestored(d),
		Agent:      scope.agent,
		Related:    r.sim.summarizeRelated(&scope.related),
		Body:       memory.UnbuiltBody(),
		Admission:  outbox.Admitted, // the manager's simulation plays the queue
	})

	if scope.bodyBuilt {
		state.Body = scope.body
	}

	state.Related.Receipt = scope.receipt.object
	if reply := scope.related.claimingReply; reply != nil {
		state.Related.ReplySending = r.memory(s.server.idOf(reply.UID)).sending
	}

	if caller.NeedsPolls(d) {
		state.NextPoll = r.nextPoll(scope)
	}
	return state
}

func (r *fakeReplica) endReconcile(id int, wait outbox.Wait) {
	memory := r.memory(id)
	memory.reconciling = false
	memory.failures = 0

	response := memory.UnwrittenResponse()
	if response != nil && response.StoreError != "" {
		wait = r.keepResponse(id, response)
	} else {
		memory.UnwrittenSince = time.Time{}
	}

	keepsResponse := memory.EndReconcile()
	if !keepsResponse {
		r.endSending(id)
	}

	if wait.Poll {
		memory.poll.scheduleAt(wait.Until)
	}
	if !wait.Until.IsZero() {
		r.enqueueAt(id, wait.Until.Sub(startOfTime))
	}
	if memory.dirty {
		memory.dirty = false
		r.enqueue(id)
	}
}

func (r *fakeReplica) endSending(id int) {
	memory := r.memory(id)
	if memory.attemptWithResult != nil {
		r.sim.checkResultKept(memory.attemptWithResult)
	}

	memory.sending = false
	memory.attemptWithResult = nil
}

// keepResponse keeps a response that couldn't be stored for a later reconcile. That of a job may exceed the budget.
func (r *fakeReplica) keepResponse(id int, response *outbox.CallResult) outbox.Wait {
	s := r.sim
	memory := r.memory(id)

	if d := s.server.objects[id].lastKnown(); !isReply(d) {
		losesContent := d.DeletionTimestamp != nil || (response.Task != nil && s.chance(30))
		if losesContent {
			response.DropContent(false)
			memory.attemptWithResult = nil
		}
	}
	memory.poll.scheduleAt(s.now())

	return outbox.Wait{Until: memory.KeepResponse(s.now())}
}

// storeAndWrite stores the results of a step, and then makes its write. If they can't be stored, the decision learns that instead.
func (r *fakeReplica) storeAndWrite(scope *reconcileScope, step outbox.Step, steps int) {
	s := r.sim
	result := resultToStore(step)
	if result == nil || !s.isWebhookDown() {
		r.write(scope, step, steps)
		return
	}

	if result.StoreError != "" {
		s.violate(promiseNoLoop, "%s stores a response again in the reconcile in which that has failed", r.name)
	}
	result.StoreError = fmt.Sprint("the webhook is down at ", s.elapsed)
	r.takeStep(scope, steps+1)
}

func resultToStore(step outbox.Step) *outbox.CallResult {
	switch step := step.(type) {
	case outbox.Update:
		return step.ResultToStore
	case outbox.UpdateJob:
		return step.Update.ResultToStore
	default:
		return nil
	}
}

// isWebhookDown reports whether results can't be stored now. In every eighth schedule, a webhook for ConfigMaps is down half of the time.
func (s *sim) isWebhookDown() bool {
	if s.seed%8 != 0 || s.elapsed >= s.faultsEnd {
		return false
	}

	period := uint64(s.elapsed / (40 * time.Second))
	return period%2 == s.seed/8%2
}

// write carries out a step that is a write, and decides again after it.
func (r *fakeReplica) write(scope *reconcileScope, step outbox.Step, steps int) {
	switch step := step.(type) {
	case outbox.Update:
		if caller.ChangesMetadata(step) {
			r.writeMetadata(scope, step, steps)
		} else {
			r.writeStatus(scope, step, steps)
		}
	case outbox.UpdateJob:
		r.writeJobStatus(scope, step, steps)
	case outbox.BeginRetry:
		r.beginRetry(scope, step)
	case outbox.ResumeFromReceipt:
		r.resumeFromReceipt(scope, step, steps)
	case outbox.PresumeAttempt:
		r.presumeAttempt(scope, step, steps)
	case outbox.RemoveFinalizer:
		r.removeFinalizer(scope, step)
	default:
		r.sim.abortOnError(fmt.Errorf("the step %T isn't a write", step))
	}
}

// newWrite returns a write to the Delegation of a reconcile.
func (r *fakeReplica) newWrite(scope *reconcileScope, verb writeVerb, step outbox.Step, desired *v1alpha1.Delegation) *writeRequest {
	return &writeRequest{
		verb:    verb,
		id:      scope.id,
		desired: desired,
		replica: r,
		step:    step,
		sentAt:  r.sim.now(),
		content: scope.body.Content,
	}
}

// writeMetadata writes the finalizer and the journal of an update, and then its status.
func (r *fakeReplica) writeMetadata(scope *reconcileScope, update outbox.Update, steps int) {
	desired := scope.delegation.DeepCopy()
	r.sim.abortOnError(caller.ApplyMetadata(desired, update))

	r.request(scope, r.newWrite(scope, verbPrepare, update, desired), func(written *v1alpha1.Delegation) {
		scope.delegation = written
		update.AddsFinalizer = false
		update.Journal = nil
		r.writeStatus(scope, update, steps)
	})
}

func (r *fakeReplica) writeStatus(scope *reconcileScope, update outbox.Update, steps int) {
	old := scope.delegation

	r.request(scope, r.newWrite(scope, verbRecord, update, withUpdate(old, update)), func(written *v1alpha1.Delegation) {
		scope.delegation = written
		r.noteStatus(scope, old, update)

		if caller.HasBegunRetry(old, written) || caller.HasFoundTask(old, written) {
			r.reload(scope.id, steps+1)
			return
		}
		r.takeStep(scope, steps+1)
	})
}

// noteStatus updates the replica's memory after a write of the Delegation's own status.
func (r *fakeReplica) noteStatus(scope *reconcileScope, old *v1alpha1.Delegation, update outbox.Update) {
	memory := r.memory(scope.id)

	memory.NoteUpdate(&old.Status, update, r.sim.now())
	if update.WritesOutcome {
		memory.sending = false
	}

	job := scope.related.job
	jobHasRunningTask := job != nil && job.Status.TaskID != "" && !r.sim.summarize(job).HasTaskEnded()
	if jobHasRunningTask && caller.MayHaveChangedTask(update) {
		r.pollSoon(r.sim.server.idOf(job.UID))
	}
}

func (r *fakeReplica) writeJobStatus(scope *reconcileScope, step outbox.UpdateJob, steps int) {
	write := r.newWrite(scope, verbJob, step, withUpdate(step.Job, step.Update))
	write.id = r.sim.server.idOf(step.Job.UID)
	write.blind = r.sim.hooks.blindJobUpdate

	r.request(scope, write, func(job *v1alpha1.Delegation) {
		scope.related.job = job
		scope.related.claimingReply = scope.delegation
		r.takeStep(scope, steps+1)
	})
}

func (r *fakeReplica) beginRetry(scope *reconcileScope, step outbox.BeginRetry) {
	desired := scope.delegation.DeepCopy()
	r.sim.abortOnError(caller.ApplyRetry(desired, step))

	write := r.newWrite(scope, verbRetry, step, desired)
	write.blind = r.sim.hooks.blindJournal

	r.request(scope, write, func(written *v1alpha1.Delegation) {
		scope.delegation = written
		r.memory(scope.id).Observe(written, r.sim.now())
		r.takeStep(scope, 0) // a user may keep requesting retries, and promiseRetries bounds their number
	})
}

func (r *fakeReplica) resumeFromReceipt(scope *reconcileScope, step outbox.ResumeFromReceipt, steps int) {
	desired := scope.delegation.DeepCopy()
	r.sim.abortOnError(caller.ApplyEarlierAttempt(desired, step.Journal))

	write := r.newWrite(scope, verbResume, step, desired)
	write.predecessor = &scope.receipt.job

	r.request(scope, write, func(*v1alpha1.Delegation) {
		r.memory(scope.id).Calls = nil
		r.reload(scope.id, steps+1)
	})
}

func (r *fakeReplica) removeFinalizer(scope *reconcileScope, step outbox.RemoveFinalizer) {
	if step.Receipt != nil {
		r.leaveReceipt(scope, step.Receipt, func() { r.removeFinalizer(scope, outbox.RemoveFinalizer{Event: step.Event}) })
		return
	}

	desired := scope.delegation.DeepCopy()
	desired.Finalizers = slices.DeleteFunc(desired.Finalizers, func(name string) bool { return name == v1alpha1.DeliveryFinalizer })

	r.request(scope, r.newWrite(scope, verbRemoveFinalizer, step, desired), func(*v1alpha1.Delegation) {
		r.endReconcile(scope.id, outbox.Wait{})
	})
}

// request sends a write to the API server, and continues with onSuccess unless it fails.
func (r *fakeReplica) request(scope *reconcileScope, write *writeRequest, onSuccess func(written *v1alpha1.Delegation)) {
	r.sim.server.request(write, func(written *v1alpha1.Delegation, err error) {
		if err != nil {
			r.handleWriteError(scope, write, err)
			return
		}

		r.noteOwnWrite(write.id, written)
		onSuccess(written)
	})
}

// noteOwnWrite notes the revision of a write: nothing older is read from now on.
func (r *fakeReplica) noteOwnWrite(id int, written *v1alpha1.Delegation) {
	if revision, err := strconv.Atoi(written.ResourceVersion); err == nil {
		memory := r.memory(id)
		memory.writtenRevision = max(memory.writtenRevision, revision)
	}
}

func (r *fakeReplica) handleWriteError(scope *reconcileScope, write *writeRequest, err error) {
	s := r.sim
	s.trace(r.name, s.server.nameOf(write.id), "%s: %v", write.verb, err)

	memory := r.memory(scope.id)
	failures := memory.failures + 1
	pollsAgain := scope.delegation.Status.TaskID != "" // what the last poll showed is lost

	switch {
	case memory.UnwrittenResponse() != nil:
		// The response to a message is never dropped: the object is read again, and decided on again.
		memory.failures = failures
		memory.Calls.DropSnapshots()
		memory.poll.scheduleAt(s.now())
		r.after(backoff.Writes.AfterFailures(failures), func() { r.reload(scope.id, 0) })
	case errors.Is(err, errGone):
		r.endReconcile(scope.id, outbox.Wait{})
	case errors.Is(err, errConflict):
		r.endReconcile(scope.id, outbox.Wait{Until: s.now().Add(backoff.AfterConflict), Poll: pollsAgain})
	default:
		r.endReconcile(scope.id, outbox.Wait{Until: s.now().Add(backoff.Reconciles.AfterFailures(failures)), Poll: pollsAgain})
		memory.failures = failures
	}
}
