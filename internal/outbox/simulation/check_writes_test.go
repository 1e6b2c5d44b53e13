// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// checkWrite runs for every write that the API server makes. The checks of this file are about the journal and the finalizer.
func (s *sim) checkWrite(write *writeRequest, old, next *v1alpha1.Delegation, changesNothing bool) {
	if write.verb == verbUser {
		return
	}
	if s.tracing {
		s.trace(write.replica.name, old.Name, "%s is written: %s", write.verb, formatStatus(next))
	}

	if write.desired.ResourceVersion != old.ResourceVersion {
		s.violate(promiseSwap, "%s of %s was decided on revision %s and overwrites revision %s",
			write.verb, old.Name, write.desired.ResourceVersion, old.ResourceVersion)
	}
	if changesNothing {
		s.violate(promiseQuiet, "%s of %s changes nothing", write.verb, old.Name)
	}
	s.checkWriteAtRest(old, next)
	s.checkForward(write, old, next)

	switch write.verb {
	case verbRecord, verbJob:
		s.checkStatus(write, old, next)
	case verbJournal:
		write.attempt.revision = s.server.revision + 1
		s.checkNotStopped(write.attempt, old)
		s.checkEndKept(write.attempt, old)
		s.checkUnsentSinceBackup(write.attempt, old)
		s.checkAttemptAfterSuccess(write.attempt, old)
		s.checkAttemptAfterDone(write.attempt, old)
	case verbPrepare:
		s.checkJournaledEnd(old, write.step.(outbox.Update))
	case verbRetry:
		retry := write.step.(outbox.BeginRetry).Journal.Retry
		s.checkRetryAfterDone(old)
		s.checkRetryAfterSuccess(old)
		s.checkRetryAfterWork(old)
		s.checkRetry(write.id, old, retry)
		s.noteRetry(write.id, old, retry)
	case verbResume:
		s.inherit(write.id, write.predecessor)
	case verbRemoveFinalizer:
		s.checkFinalizer(write, old)
		s.checkDeletionWaits(write, old)
	}
}

// checkNotStopped is P12. It runs when an attempt is written to the journal. A cancel of the job after a reply has read it comes too late.
func (s *sim) checkNotStopped(attempt *sendAttempt, d *v1alpha1.Delegation) {
	if isWithdrawn(d, attempt.job) {
		s.violate(promiseStopped, "attempt %d of %s begins after a cancel or a deletion", attempt.Number, d.Name)
	}
}

// checkEndKept is P5 for a restore without the status: a message that had ended without a task isn't sent, unless a user retries it.
func (s *sim) checkEndKept(attempt *sendAttempt, d *v1alpha1.Delegation) {
	facts := s.facts[attempt.id]
	if facts.backedUp == nil {
		return
	}

	saved := &facts.backedUp.Status
	wasAnswered := saved.Phase == v1alpha1.PhaseCompleted || hasUnmetExpectation(facts.backedUp) // a replay may recover the answer
	endedWithoutTask := saved.Phase.Finished() && saved.TaskID == "" && !wasAnswered
	if endedWithoutTask && attempt.call.Retry.Number == saved.Delivery.Retry {
		s.violate(promiseForward, "attempt %d of %s begins, and the backup has it as %s",
			attempt.Number, d.Name, formatStatus(facts.backedUp))
	}
}

// checkJournaledEnd checks an outcome that is written to the journal before the status shows it.
func (s *sim) checkJournaledEnd(old *v1alpha1.Delegation, update outbox.Update) {
	if update.Journal == nil || update.Journal.End == nil {
		return
	}

	ended := withUpdate(old, update)
	s.checkReceiptIsHonored(ended)
	s.checkRecordedOutcome(ended)
	s.checkEvidence(old, ended)
}

// checkReceiptIsHonored is P16: a job isn't Undelivered if the job that has left its receipt has delivered the message. A forced retry
// is a delivery of its own.
func (s *sim) checkReceiptIsHonored(ended *v1alpha1.Delegation) {
	predecessor := s.server.receiptFor(ended).job
	messageID := ended.Status.Delivery.MessageID
	isDelivered := predecessor.acceptance(messageID) != nil && s.timesForced(messageID) == 0

	if ended.Status.Phase == v1alpha1.PhaseUndelivered && isDelivered {
		s.violate(promiseFound, "%s is Undelivered, and the agent has accepted its message from a deleted job", ended.Name)
	}
}

// checkRetry runs when a retry is written to the journal. A finished job needs a request, and any other needs spec.retry.
func (s *sim) checkRetry(id int, d *v1alpha1.Delegation, retry record.Retry) {
	task := s.taskOf(d)
	isFinished := d.Status.Phase.Finished()

	switch {
	case !isFinished && task != nil && s.retryAfter(task) != nil:
		// The job follows a retry from before a restore.
	case d.Spec.Cancel || d.DeletionTimestamp != nil:
		s.violate(promiseStopped, "retry %d of %s begins after it was canceled or deleted", retry.Number, d.Name)
	case isFinished:
		s.checkRequestedRetry(id, d)
	case task == nil:
		s.checkReplacedID(id, d)
	default:
		s.checkAutomaticRetry(d, task)
	}
}

func (s *sim) checkAutomaticRetry(d *v1alpha1.Delegation, task *fakeTask) {
	_, earlierTasks := record.SplitMessageID(d.Status.Delivery.MessageID)
	hasFailed := task.current().state == v1alpha1.TaskStateFailed
	isWithinLimit := d.Spec.Retry != nil && earlierTasks < d.Spec.Retry.Limit

	hasFailedCall := s.mayRepeatFailedCall(d)
	s.hasRetriedCompletedTask = s.hasRetriedCompletedTask || hasFailedCall

	isCovered := hasFailed || hasFailedCall || mayRepeatLostTask(d)
	if !isCovered || !isWithinLimit {
		s.violate(promiseRetries, "%s is retried with spec.retry %v; it is %s", d.Name, d.Spec.Retry, formatStatus(d))
		return
	}

	if !hasFailed && !hasFailedCall {
		s.checkTaskIsLost(d, task)
	}
}

// mayRepeatLostTask reports whether a job has accepted to run twice.
func mayRepeatLostTask(d *v1alpha1.Delegation) bool {
	return d.Spec.SafeToRepeat && len(d.Spec.Refines) == 0
}

func (s *sim) checkRequestedRetry(id int, d *v1alpha1.Delegation) {
	request := d.Spec.RetryRequest
	isRequested := request != nil && request.MessageID == d.Status.Delivery.MessageID
	if !isRequested || !d.Status.Phase.Retryable() {
		s.violate(promiseRetries, "%s is retried with request %v; it is %s", d.Name, request, formatStatus(d))
		return
	}

	facts := s.facts[id]
	if slices.Contains(facts.grantedRequests, request.Number) {
		s.violate(promiseOneRetry, "request %d of %s is carried out twice", request.Number, d.Name)
		return
	}
	facts.grantedRequests = append(facts.grantedRequests, request.Number)
}

// noteRetry adds a retry that begins to the facts.
func (s *sim) noteRetry(id int, d *v1alpha1.Delegation, retry record.Retry) {
	facts := s.facts[id]
	messageID := d.Status.Delivery.MessageID
	replacesID := s.wasUnresolved(messageID) && d.Status.TaskID == ""
	if replacesID && !slices.Contains(facts.replacedIDs, messageID) {
		facts.replacedIDs = append(facts.replacedIDs, messageID)
	}

	if d.Status.Phase.Finished() && retry.Forced {
		facts.attempts = nil
		facts.accepted = nil
	}

	task := s.taskOf(d)
	if task != nil && !d.Status.Phase.Finished() && mayRepeatLostTask(d) {
		task.writtenOff = true
	}

	requested := d.Status.Phase.Finished() || record.Read(d).Delivery == record.Resending
	facts.retries = append(facts.retries[:retry.Number-1], begunRetry{started: s.now(), requested: requested})
	s.extend()
}

// checkFinalizer runs when a Delegation loses its finalizer. An Event has to name what may still run at the agent.
func (s *sim) checkFinalizer(write *writeRequest, d *v1alpha1.Delegation) {
	if write.step.(outbox.RemoveFinalizer).Event != nil {
		return
	}

	if d.Status.TaskID == "" {
		s.checkNothingInDoubt(write.id, d)
		return
	}
	if s.owesCancel(write.id, d) {
		s.violate(promiseCanceled, "%s loses its finalizer, and the agent wasn't asked to cancel task %s", d.Name, d.Status.TaskID)
	}
}

// checkNothingInDoubt runs when a Delegation without a task loses its finalizer without an Event.
func (s *sim) checkNothingInDoubt(id int, d *v1alpha1.Delegation) {
	rec := record.Read(d)
	phase := d.Status.Phase
	knowsDelivery := phase == v1alpha1.PhaseCompleted || d.Status.Delivery.State == v1alpha1.DeliveryAccepted || rec.Predecessor().Task != ""
	if phase.Finished() && knowsDelivery {
		return
	}

	facts := s.facts[id]
	messageID := rec.SentMessageID()
	if facts.acceptance(messageID) != nil || facts.mayArrive(messageID) {
		s.violate(promiseFinalizer, "%s loses its finalizer as %s %s without an Event, and its message may have been accepted",
			d.Name, d.Status.Phase, d.Status.Reason())
	}
}

// owesCancel reports whether a deleted Delegation has yet to ask the agent to cancel its task.
func (s *sim) owesCancel(id int, d *v1alpha1.Delegation) bool {
	cancelsOnDeletion := !isReply(d) && d.Spec.DeletionPolicy != v1alpha1.DeletionOrphan
	isRunning := !d.Status.State.Terminal() && !d.Status.Phase.Finished()
	return cancelsOnDeletion && isRunning && !slices.Contains(s.facts[id].canceledTasks, d.Status.TaskID)
}

// checkDeletionWaits runs when a Delegation loses its finalizer. A process that has just started must not give up a task without asking
// the agent.
func (s *sim) checkDeletionWaits(write *writeRequest, d *v1alpha1.Delegation) {
	if s.taskOf(d) == nil || !s.owesCancel(write.id, d) {
		return
	}

	uptime := s.elapsed - write.replica.startedAt
	if uptime < deletionTimeout-time.Second {
		s.violate(promiseDeadline, "%s removes the finalizer of %s without a request to cancel, %s after its start",
			write.replica.name, d.Name, uptime)
	}
}
