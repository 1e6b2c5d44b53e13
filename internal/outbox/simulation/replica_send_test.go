// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"errors"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/outbox/caller"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// sendAttempt is one attempt to send a message.
type sendAttempt struct {
	record.Attempt

	// id identifies the Delegation, and decidedOn is its version that the decision saw.
	id        int
	decidedOn *v1alpha1.Delegation
	// job is the job of a reply, as the API server had it when the attempt was about to be written.
	job     *v1alpha1.Delegation
	call    outbox.Call
	message wireMessage
	// decidedAt is when the attempt was checked against its deadlines. A reply reads its job between that and its start.
	decidedAt time.Time

	replica     *fakeReplica
	incarnation int
	agent       *fakeAgent
	// profile has the contract that the decision saw.
	profile wire.Profile

	state attemptState
	// journal is the annotation with the attempt.
	journal string
	// revision is the one that got the journal; 0 if none did.
	revision int
	// transmitted is true if bytes of it were on the wire.
	transmitted bool
	// artifactID names the artifact in its response, or is empty if there is none.
	artifactID string
	// done continues the reconcile. It is nil once the attempt has an outcome.
	done func(*outbox.CallResult)
}

// attemptState is zero while nothing is in the journal.
type attemptState int

const (
	// attemptConfirmed: the journal has it, and the process may send.
	attemptConfirmed attemptState = iota + 1
	// attemptInTransit: bytes are on the wire.
	attemptInTransit
	// attemptOver: the agent has acted on it, or it will never be sent.
	attemptOver
)

// mayArrive reports whether the message may still arrive.
func (a *sendAttempt) mayArrive() bool {
	switch a.state {
	case attemptInTransit:
		return true
	case attemptConfirmed:
		return a.replica.isRunning(a.incarnation) && a.replica.sim.now().Before(a.Deadline)
	default:
		return false
	}
}

// numberInRetry is 1 for the first attempt of a job, and for the first of each retry.
func (a *sendAttempt) numberInRetry() int32 {
	return a.Number - a.call.Retry.EarlierAttempts
}

// end reports the first outcome of the attempt to its reconcile. The result is nil if the attempt wasn't journaled.
func (a *sendAttempt) end(result *wire.Result) {
	if a.state != attemptInTransit {
		a.state = attemptOver
	}

	done := a.done
	if done == nil {
		return
	}
	a.done = nil

	if result == nil {
		done(nil)
		return
	}
	done(&outbox.CallResult{Attempt: a.Attempt, EarlierFailed: a.call.EarlierFailed, Result: *result})
}

// sendIfCurrent sends a message, unless what the decision saw is out of date. The replica then decides again.
func (r *fakeReplica) sendIfCurrent(scope *reconcileScope, call outbox.Call, steps int, done func(*outbox.CallResult)) {
	s := r.sim
	if s.elapsed-scope.readAt > outbox.MaxStateAge {
		r.reload(scope.id, steps+1)
		return
	}

	scope.decidedAt = s.now()

	cachedJob := scope.related.job
	if cachedJob == nil {
		r.send(scope, call, done)
		return
	}

	// A reply reads its job from the API server.
	r.after(s.apiLatency(), func() {
		job := s.server.byName(cachedJob.Name)
		if job != nil && job.ResourceVersion == cachedJob.ResourceVersion {
			r.send(scope, call, done)
			return
		}

		scope.related.job = job
		scope.related.claimingReply = r.claimingReply(job, s.server.byName)
		r.takeStep(scope, steps+1)
	})
}

// send writes the journal, and then sends what it permits.
func (r *fakeReplica) send(scope *reconcileScope, call outbox.Call, done func(*outbox.CallResult)) {
	s := r.sim
	if call.NeedsFreeContext {
		isFree := r.reserveContext(scope, call.Envelope)
		if !isFree {
			done(nil)
			return
		}
	}

	memory := r.memory(scope.id)
	memory.sending = true
	memory.BeginSend(scope.body)

	attempt := r.newAttempt(scope, call, done)
	write := r.newJournalWrite(scope, attempt)
	attempt.journal = write.desired.Annotations[v1alpha1.JournalAnnotation]
	s.facts[scope.id].attempts = append(s.facts[scope.id].attempts, attempt)

	if s.hooks.beforeSend != nil {
		s.hooks.beforeSend(attempt)
	}
	if s.hooks.sendFirst {
		attempt.state = attemptConfirmed
		r.transmit(attempt)
		return
	}

	s.server.request(write, func(written *v1alpha1.Delegation, err error) {
		r.handleJournalResponse(scope, attempt, written, err)
	})
}

// reserveContext reads a context again right before an attempt, and reports whether it is free. Other attempts stay out of it until the
// cache shows this one's journal.
func (r *fakeReplica) reserveContext(scope *reconcileScope, envelope record.Envelope) bool {
	for id, memory := range r.memories {
		if id != scope.id && memory.reservedContext == envelope.ContextID {
			return false
		}
	}
	r.memory(scope.id).reservedContext = envelope.ContextID

	others := r.jobsInContext(scope.delegation, envelope.ContextID)
	return outbox.ContextBlocker(record.Read(scope.delegation), envelope, r.sim.summarizeAll(others)) == nil
}

func (r *fakeReplica) newAttempt(scope *reconcileScope, call outbox.Call, done func(*outbox.CallResult)) *sendAttempt {
	s := r.sim
	attempt := &sendAttempt{
		Attempt:     caller.StartAttempt(call, s.now()),
		id:          scope.id,
		decidedOn:   scope.delegation,
		decidedAt:   scope.decidedAt,
		job:         s.server.jobOf(scope.delegation),
		call:        call,
		replica:     r,
		incarnation: r.incarnation,
		agent:       s.agents[scope.endpoint],
		profile:     scope.agent.Profile,
		done:        done,
	}

	attempt.message = wireMessage{
		id:          call.Envelope.MessageID,
		contextID:   call.Envelope.ContextID,
		taskID:      call.Envelope.TaskID,
		bodyDigest:  scope.body.Digest,
		content:     scope.body.Content,
		credentials: s.remoteAgents[r.remoteAgentVersion].credentials,
		sentBy:      attempt,
	}
	return attempt
}

func (r *fakeReplica) newJournalWrite(scope *reconcileScope, attempt *sendAttempt) *writeRequest {
	call := attempt.call
	desired := scope.delegation.DeepCopy()
	r.sim.abortOnError(caller.ApplyAttempt(desired, call, attempt.Attempt))

	write := r.newWrite(scope, verbJournal, call, desired)
	write.attempt = attempt
	write.blind = r.sim.hooks.blindJournal
	write.onApplied = func() { attempt.state = attemptConfirmed }
	return write
}

// handleJournalResponse continues a send once the API server has responded to the journal write.
func (r *fakeReplica) handleJournalResponse(scope *reconcileScope, attempt *sendAttempt, written *v1alpha1.Delegation, err error) {
	s := r.sim
	if err == nil {
		scope.delegation = written
		r.noteOwnWrite(attempt.id, written)
		r.after(attempt.call.Timeout/2, func() { r.reportHeldResponse(scope, attempt) })
		_, err = record.ConfirmWrite(written, "", attempt.Attempt)
	}

	switch {
	case err == nil:
		r.after(s.pause(), func() { r.transmit(attempt) })
	case errors.Is(err, errConflict), errors.Is(err, errGone):
		s.trace(r.name, s.server.nameOf(attempt.id), "attempt %d is not journalled: %v", attempt.Number, err)
		attempt.end(nil)
	default:
		attempt.end(&wire.Result{Outcome: wire.NotSent, Code: wire.CodeJournalWriteFailed, Detail: err.Error()})
	}
}

// reportHeldResponse writes that the agent hasn't responded yet.
func (r *fakeReplica) reportHeldResponse(scope *reconcileScope, attempt *sendAttempt) {
	if attempt.done == nil {
		return
	}

	step := outbox.NextWhileSending(outbox.State{
		Now:        r.sim.now(),
		Self:       attempt.Holder,
		Delegation: scope.delegation,
		Agent:      scope.agent,
		Related:    r.sim.summarizeRelated(&scope.related),
	})
	update, isUpdate := step.(outbox.Update)
	if !isUpdate {
		return
	}

	// An outcome that arrives during the write has to wait for it.
	var outcome *outbox.CallResult
	done := attempt.done
	attempt.done = func(result *outbox.CallResult) { outcome = result }

	write := r.newWrite(scope, verbRecord, update, withUpdate(scope.delegation, update))
	r.sim.server.request(write, func(written *v1alpha1.Delegation, err error) {
		if err == nil {
			r.noteOwnWrite(scope.id, written)
			scope.delegation = written
		}

		if outcome != nil {
			done(outcome)
			return
		}
		attempt.done = done
	})
}

// transmit writes the message to the wire, unless the attempt's deadline is over. Nothing comes between this check and the write.
func (r *fakeReplica) transmit(attempt *sendAttempt) {
	s := r.sim
	timeLeft := attempt.Deadline.Sub(s.now())
	if timeLeft <= 0 {
		attempt.end(&wire.Result{Outcome: wire.NotSent, Code: "AttemptExpired", Detail: "the deadline is over"})
		return
	}

	facts := s.facts[attempt.id]
	facts.everAttempted = append(facts.everAttempted, attempt)
	s.checkSend(attempt)
	attempt.state = attemptInTransit
	attempt.transmitted = true
	r.mayCrash()

	// In every fifth schedule, a gateway gives up on some messages after a second, and delivers them anyway. It may do so as late as
	// the attempt's deadline allows, which can be after the consistency delay has passed.
	longestTransit := timeLeft - time.Nanosecond
	transit := min(s.wireDelay(), longestTransit)
	gatewayMayGiveUp := s.seed%5 == 0 && timeLeft > time.Second
	if gatewayMayGiveUp && s.faulty(s.plan.agent.faultPercent/3) {
		transit = pick(s, s.between(time.Second, longestTransit), longestTransit)
		r.after(time.Second, func() {
			attempt.end(&wire.Result{Outcome: wire.Ambiguous, Code: "GatewayTimeout", ErrorReturned: true})
		})
	}

	r.deliverAfter(transit, attempt)
	r.after(timeLeft, func() { attempt.end(&wire.Result{Outcome: wire.Ambiguous, Code: "Timeout", Detail: "no response"}) })
}

// deliverAfter carries a message to the agent, even if the process ends meanwhile, and the response back.
func (r *fakeReplica) deliverAfter(transit time.Duration, attempt *sendAttempt) {
	s := r.sim
	var response wire.Result
	receive := r.guard(func() { r.handleResponse(attempt, response) })

	s.after(transit, func() {
		var delay time.Duration
		response, delay = attempt.agent.receive(attempt.message)
		attempt.state = attemptOver
		s.trace("agent", s.server.nameOf(attempt.id), "gets %s, attempt %d: %s", attempt.message.id, attempt.Number, formatOutcome(response))

		s.after(delay+s.wireDelay(), receive)
	})
}

// handleResponse takes the agent's response. As in the product, a second call may add the task's history, its state or duplicate tasks.
func (r *fakeReplica) handleResponse(attempt *sendAttempt, result wire.Result) {
	r.mayCrash()
	if attempt.done == nil || !r.up {
		return
	}

	message := &attempt.message
	if result.Task != nil && knownToDiffer(result.Task.ID, message.taskID) { // as package agent decodes it
		result = wire.Result{Outcome: wire.Ambiguous, Code: wire.CodeTaskMismatch}
	}
	result = attempt.agent.confirm(wire.SendMessage, attempt.agent.mislead(result))
	if caller.NeedsHistory(attempt.call, result) {
		caller.CopyHistory(result.Task, r.fetchHistory(attempt, result.Task))
	} else if caller.NeedsGrounds(result) {
		caller.CopyGrounds(result.Task, r.fetchHistory(attempt, result.Task))
	}
	if caller.IsRefusedReply(attempt.call, result) {
		result.Task = attempt.agent.getTask(message.taskID).Task
	}
	if caller.NeedsDuplicateSearch(attempt.call, result, &attempt.profile) {
		result.OtherTaskIDs = attempt.agent.listDuplicates(message, result.Task.ID)
	}

	if result.Task != nil && len(result.Task.Artifacts) > 0 {
		attempt.artifactID = result.Task.Artifacts[0].ID
		r.memory(attempt.id).attemptWithResult = attempt
	}
	attempt.end(&result)
}

// fetchHistory polls a task for its history. The call may fail.
func (r *fakeReplica) fetchHistory(attempt *sendAttempt, task *wire.Task) *wire.Task {
	s := r.sim
	polled := attempt.agent.getTask(task.ID).Task
	if s.faulty(s.plan.callErrorPercent) {
		return nil
	}

	return polled
}
