// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file is the reconcile loop and its writes. Each function continues in a later event, so the parameter steps counts how many
// steps the reconcile has taken since it began, or since it began a retry.

// simMaxSteps is far below the limit of the controller, so that a loop shows early.
const simMaxSteps = 20

func (r *simReplica) reconcile(id int) {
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
		memory.calls = nil
		memory.poll = simPoll{}
		memory.deletionSeen = time.Time{}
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
func (r *simReplica) reload(id, steps int) {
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
		r.endReconcile(id, Wait{})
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
func (r *simReplica) takeStep(scope *simScope, steps int) {
	s := r.sim
	if steps == simMaxSteps {
		s.violate(simPromiseNoLoop, "%s: no rest after %d steps for %s", r.name, steps, scope.delegation.Name)
		return
	}

	state := r.state(scope)
	step := s.decide(state)
	if !scope.bodyBuilt && simNeedsBody(step) {
		scope.bodyBuilt = true
		r.takeStep(scope, steps)
		return
	}

	s.checkBodyIsUnused(state, scope.body)
	if s.tracing {
		s.trace(r.name, scope.delegation.Name, "%s", simFormatStep(step))
	}
	s.checkPace(r, scope.id, step)

	switch step := step.(type) {
	case Call:
		r.call(scope, step, steps)
	case Wait:
		r.endReconcile(scope.id, step)
	default:
		r.storeAndWrite(scope, step, steps)
	}
}

func simNeedsBody(step Step) bool {
	switch step := step.(type) {
	case BuildMessage:
		return true
	case Call:
		return step.Operation == wire.SendMessage
	default:
		return false
	}
}

// state returns the input of the decision.
func (r *simReplica) state(scope *simScope) State {
	s := r.sim
	memory := r.memory(scope.id)
	d := scope.delegation

	state := State{
		Now:            s.now(),
		Self:           r.name,
		Started:        simStart.Add(r.startedAt),
		Delegation:     d,
		Agent:          scope.agent,
		Related:        r.sim.summarizeRelated(&scope.related),
		Body:           Body{NotBuilt: true},
		Calls:          memory.calls,
		Admission:      Admitted, // the manager's simulation plays the queue
		LastTaskUpdate: memory.poll.lastChange,
		DeletionSeen:   memory.deletionSeen,
	}

	if scope.bodyBuilt {
		state.Body = scope.body
	} else if memory.unwrittenResponse() != nil {
		state.Body = memory.sentBody
	}

	state.Related.Receipt = scope.receipt.object
	if reply := scope.related.claimingReply; reply != nil {
		state.Related.ReplySending = r.memory(s.server.idOf(reply.UID)).sending
	}

	followsTask := d.Status.TaskID != "" && !d.Status.Phase.Finished()
	if followsTask && (!d.Status.State.Terminal() || record.IsStoring(d)) {
		state.NextPoll = r.nextPoll(scope)
	}
	return state
}

func (r *simReplica) endReconcile(id int, wait Wait) {
	memory := r.memory(id)
	memory.reconciling = false
	memory.failures = 0

	response := memory.unwrittenResponse()
	if response != nil && response.StoreError != "" {
		wait = r.keepResponse(id, response)
	} else {
		r.dropResponse(id)
	}

	if wait.Poll {
		memory.poll.scheduleAt(wait.Until)
	}
	if !wait.Until.IsZero() {
		r.enqueueAt(id, wait.Until.Sub(simStart))
	}
	if memory.dirty {
		memory.dirty = false
		r.enqueue(id)
	}
}

func (r *simReplica) dropResponse(id int) {
	memory := r.memory(id)
	if memory.attemptWithResult != nil {
		r.sim.checkResultKept(memory.attemptWithResult)
	}

	memory.sending = false
	memory.attemptWithResult = nil
	memory.responseKeptSince = time.Time{}
	memory.calls.DropPayload()
}

// keepResponse keeps a response that couldn't be stored for a later reconcile. That of a job may exceed the budget.
func (r *simReplica) keepResponse(id int, response *CallResult) Wait {
	s := r.sim
	memory := r.memory(id)

	if d := s.server.objects[id].lastKnown(); !simIsReply(d) {
		losesContent := d.DeletionTimestamp != nil || (response.Task != nil && s.chance(30))
		if losesContent {
			response.DropContent(false)
			memory.attemptWithResult = nil
		}
	}
	memory.calls.DropSnapshots()
	memory.poll.scheduleAt(s.now())

	memory.responseKeptSince = cmp.Or(memory.responseKeptSince, s.now())
	keptFor := s.now().Sub(memory.responseKeptSince)
	return Wait{Until: s.now().Add(min(max(keptFor, time.Second), 30*time.Second))}
}

// storeAndWrite stores the results of a step, and then makes its write. If they can't be stored, the decision learns that instead.
func (r *simReplica) storeAndWrite(scope *simScope, step Step, steps int) {
	s := r.sim
	result := simResultToStore(step)
	if result == nil || !s.isWebhookDown() {
		r.write(scope, step, steps)
		return
	}

	if result.StoreError != "" {
		s.violate(simPromiseNoLoop, "%s stores a response again in the reconcile in which that has failed", r.name)
	}
	result.StoreError = fmt.Sprint("the webhook is down at ", s.elapsed)
	r.takeStep(scope, steps+1)
}

func simResultToStore(step Step) *CallResult {
	switch step := step.(type) {
	case Update:
		return step.ResultToStore
	case UpdateJob:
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
func (r *simReplica) write(scope *simScope, step Step, steps int) {
	switch step := step.(type) {
	case Update:
		if step.AddsFinalizer || step.Journal != nil {
			r.writeMetadata(scope, step, steps)
		} else {
			r.writeStatus(scope, step, steps)
		}
	case UpdateJob:
		r.writeJobStatus(scope, step, steps)
	case BeginRetry:
		r.beginRetry(scope, step)
	case ResumeFromReceipt:
		r.resumeFromReceipt(scope, step, steps)
	case RemoveFinalizer:
		r.removeFinalizer(scope, step)
	default:
		r.sim.abort(fmt.Errorf("the step %T isn't a write", step))
	}
}

// newWrite returns a write to the Delegation of a reconcile.
func (r *simReplica) newWrite(scope *simScope, verb simVerb, step Step, desired *v1alpha1.Delegation) *simWrite {
	return &simWrite{
		verb:    verb,
		id:      scope.id,
		desired: desired,
		replica: r,
		step:    step,
		content: scope.body.Content,
	}
}

// writeMetadata writes the finalizer and the journal of an update, and then its status.
func (r *simReplica) writeMetadata(scope *simScope, update Update, steps int) {
	desired := scope.delegation.DeepCopy()
	if update.AddsFinalizer {
		desired.Finalizers = append(desired.Finalizers, v1alpha1.DeliveryFinalizer)
	}
	if update.Journal != nil {
		r.sim.setJournal(desired, *update.Journal)
	}

	r.request(scope, r.newWrite(scope, simVerbPrepare, update, desired), func(written *v1alpha1.Delegation) {
		scope.delegation = written
		update.AddsFinalizer = false
		update.Journal = nil
		r.writeStatus(scope, update, steps)
	})
}

func (r *simReplica) writeStatus(scope *simScope, update Update, steps int) {
	old := scope.delegation

	r.request(scope, r.newWrite(scope, simVerbRecord, update, simWithUpdate(old, update)), func(written *v1alpha1.Delegation) {
		scope.delegation = written
		r.noteStatus(scope, old, update)

		hasOtherTask := written.Status.Delivery.Retry != old.Status.Delivery.Retry || written.Status.TaskID != old.Status.TaskID
		if hasOtherTask || record.IsDone(old) {
			r.reload(scope.id, steps+1)
			return
		}
		r.takeStep(scope, steps+1)
	})
}

// noteStatus updates the replica's memory after a write of the Delegation's own status.
func (r *simReplica) noteStatus(scope *simScope, old *v1alpha1.Delegation, update Update) {
	memory := r.memory(scope.id)
	status := &scope.delegation.Status

	if update.WritesOutcome {
		delete(memory.calls, CallKey{Operation: wire.SendMessage})
		memory.sending = false
	}
	if status.State != old.Status.State || status.StateMessage != old.Status.StateMessage {
		memory.poll.lastChange = r.sim.now()
	}

	job := scope.related.job
	jobHasRunningTask := job != nil && job.Status.TaskID != "" && !r.sim.summarize(job).HasTaskEnded()
	if jobHasRunningTask && (update.WritesOutcome || status.Phase.Finished()) {
		r.pollSoon(r.sim.server.idOf(job.UID))
	}
}

func (r *simReplica) writeJobStatus(scope *simScope, step UpdateJob, steps int) {
	write := r.newWrite(scope, simVerbJob, step, simWithUpdate(step.Job, step.Update))
	write.id = r.sim.server.idOf(step.Job.UID)
	write.blind = r.sim.hooks.blindJobUpdate

	r.request(scope, write, func(job *v1alpha1.Delegation) {
		scope.related.job = job
		scope.related.claimingReply = scope.delegation
		r.takeStep(scope, steps+1)
	})
}

func (r *simReplica) beginRetry(scope *simScope, step BeginRetry) {
	desired := scope.delegation.DeepCopy()
	r.sim.setJournal(desired, step.Journal)

	write := r.newWrite(scope, simVerbRetry, step, desired)
	write.blind = r.sim.hooks.blindJournal

	r.request(scope, write, func(written *v1alpha1.Delegation) {
		scope.delegation = written
		r.memory(scope.id).forgetEarlierRetry(written)
		r.takeStep(scope, 0) // a user may keep requesting retries, and simPromiseRetries bounds their number
	})
}

func (r *simReplica) resumeFromReceipt(scope *simScope, step ResumeFromReceipt, steps int) {
	desired := scope.delegation.DeepCopy()
	desired.Spec.Attempted = true
	desired.Finalizers = []string{v1alpha1.DeliveryFinalizer}
	r.sim.setJournal(desired, step.Journal)

	write := r.newWrite(scope, simVerbResume, step, desired)
	write.predecessor = &scope.receipt.job

	r.request(scope, write, func(*v1alpha1.Delegation) {
		r.memory(scope.id).calls = nil
		r.reload(scope.id, steps+1)
	})
}

func (r *simReplica) removeFinalizer(scope *simScope, step RemoveFinalizer) {
	if step.Receipt != nil {
		r.leaveReceipt(scope, step.Receipt, func() { r.removeFinalizer(scope, RemoveFinalizer{Event: step.Event}) })
		return
	}

	desired := scope.delegation.DeepCopy()
	desired.Finalizers = slices.DeleteFunc(desired.Finalizers, func(name string) bool { return name == v1alpha1.DeliveryFinalizer })

	r.request(scope, r.newWrite(scope, simVerbRemoveFinalizer, step, desired), func(*v1alpha1.Delegation) {
		r.endReconcile(scope.id, Wait{})
	})
}

func (s *sim) setJournal(d *v1alpha1.Delegation, journal record.Journal) {
	if err := record.SetJournal(d, journal); err != nil {
		s.abort(err)
	}
}

// request sends a write to the API server, and continues with onSuccess unless it fails.
func (r *simReplica) request(scope *simScope, write *simWrite, onSuccess func(written *v1alpha1.Delegation)) {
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
func (r *simReplica) noteOwnWrite(id int, written *v1alpha1.Delegation) {
	if revision, err := strconv.Atoi(written.ResourceVersion); err == nil {
		memory := r.memory(id)
		memory.writtenRevision = max(memory.writtenRevision, revision)
	}
}

func (r *simReplica) handleWriteError(scope *simScope, write *simWrite, err error) {
	s := r.sim
	s.trace(r.name, s.server.nameOf(write.id), "%s: %v", write.verb, err)

	memory := r.memory(scope.id)
	failures := memory.failures + 1
	pollsAgain := scope.delegation.Status.TaskID != "" // what the last poll showed is lost

	switch {
	case memory.unwrittenResponse() != nil:
		// The response to a message is never dropped: the object is read again, and decided on again.
		memory.failures = failures
		memory.calls.DropSnapshots()
		memory.poll.scheduleAt(s.now())
		r.after(backoff.Writes.AfterFailures(failures), func() { r.reload(scope.id, 0) })
	case errors.Is(err, errSimGone):
		r.endReconcile(scope.id, Wait{})
	case errors.Is(err, errSimConflict):
		r.endReconcile(scope.id, Wait{Until: s.now().Add(backoff.AfterConflict), Poll: pollsAgain})
	default:
		r.endReconcile(scope.id, Wait{Until: s.now().Add(backoff.Reconciles.AfterFailures(failures)), Poll: pollsAgain})
		memory.failures = failures
	}
}
