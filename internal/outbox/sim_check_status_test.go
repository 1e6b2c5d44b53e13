// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	viewstate "github.com/delegation-dev/delegation-operator/internal/view/state"
)

// checkStatus runs when a replica writes a status.
func (s *sim) checkStatus(write *simWrite, old, next *v1alpha1.Delegation) {
	s.checkTruth(write.id, next)
	s.checkDoubtIsReal(write, old, next)
	s.checkOwnResult(write, old, next)
	s.checkTaskEnd(write, old, next)
	s.checkWayOut(next)
	s.checkClass(next)
	s.checkSucceeded(next)
	s.checkDeadlinePause(old, next)
	s.checkDeadlineRestart(old, next)
}

// checkForward is P5: what is certain stays so, until a retry.
func (s *sim) checkForward(write *simWrite, old, next *v1alpha1.DelegationStatus) {
	reject := func(field string, from, to any) {
		s.violate(simPromiseForward, "%s of %s changes %s from %v to %v", write.verb, s.server.nameOf(write.id), field, from, to)
	}
	isJournaledRetry := int(next.Delivery.Retry) <= len(s.facts[write.id].retries)

	switch {
	case next.Attempts < old.Attempts:
		reject("attempts", old.Attempts, next.Attempts)
	case next.Delivery.Retry < old.Delivery.Retry || !isJournaledRetry:
		reject("retries", old.Delivery.Retry, next.Delivery.Retry)
	case next.Delivery.Retry > old.Delivery.Retry:
		mayReopen := old.Phase.Retryable() && s.retryOf(write.id, next.Delivery.Retry).requested
		if old.Phase.Finished() && !mayReopen {
			reject("a finished phase", old.Phase, next.Phase)
		}
	default:
		simCheckOutcomeKept(old, next, reject)
		simCheckHistoryKept(old, next, reject)
	}
}

// simCheckOutcomeKept rejects a change, within one retry, of the outcome, the task or the accepted replies.
func simCheckOutcomeKept(old, next *v1alpha1.DelegationStatus, reject func(field string, from, to any)) {
	if old.Phase.Finished() && (next.Phase != old.Phase || next.State != old.State) {
		reject("a finished phase", old.Phase, next.Phase)
	}
	if old.Phase.Finished() && !old.CompletionTime.Equal(next.CompletionTime) {
		reject("completionTime", old.CompletionTime, next.CompletionTime)
	}
	if old.TaskID != "" && next.TaskID != old.TaskID {
		reject("taskId", old.TaskID, next.TaskID)
	}
	if simCountReplies(next) < simCountReplies(old) {
		reject("the number of replies", simCountReplies(old), simCountReplies(next))
	}
}

// simCheckHistoryKept rejects a change, within one retry, of when something began, and a step back to an older resolution or state.
func simCheckHistoryKept(old, next *v1alpha1.DelegationStatus, reject func(field string, from, to any)) {
	if old.Delivery.FirstAttemptTime != nil && !old.Delivery.FirstAttemptTime.Equal(next.Delivery.FirstAttemptTime) {
		reject("firstAttemptTime", old.Delivery.FirstAttemptTime, next.Delivery.FirstAttemptTime)
	}
	if old.StartTime != nil && !old.StartTime.Equal(next.StartTime) {
		reject("startTime", old.StartTime, next.StartTime)
	}

	oldResolution := old.Delivery.Resolution
	nextResolution := next.Delivery.Resolution
	if oldResolution != nil && (nextResolution == nil || nextResolution.Attempt < oldResolution.Attempt) {
		reject("resolution", oldResolution, nextResolution)
	}
	if old.StateTime != nil && next.StateTime != nil && next.StateTime.Before(old.StateTime) {
		reject("stateTime", old.StateTime, next.StateTime)
	}
}

func simCountReplies(status *v1alpha1.DelegationStatus) int {
	count := 0
	for i := range status.Questions {
		if status.Questions[i].IsReplied() {
			count++
		}
	}
	return count
}

// checkTruth compares what the status calls certain with what happened.
func (s *sim) checkTruth(id int, d *v1alpha1.Delegation) {
	facts := s.facts[id]
	task := s.taskOf(d)
	if task != nil && d.Spec.MessageID == "" && facts.restored {
		// A lookup has found the task, so no attempt has written spec.messageId. A restore gives it another UID, and so another id.
		return
	}
	if task != nil && !simMayBind(d, task) {
		s.violate(simPromiseTruth, "%s has task %s, which doesn't have message %s", d.Name, task.id, d.Status.Delivery.MessageID)
		return
	}
	if s.isDeliveryUncheckable(facts, d) {
		return
	}

	phase := d.Status.Phase
	switch {
	case meta.IsStatusConditionFalse(d.Status.Conditions, v1alpha1.ConditionDelivered):
		s.checkNotAccepted(facts, d, "Delivered is False")
	case phase == v1alpha1.PhasePending || phase == v1alpha1.PhaseUndelivered:
		s.checkNotAccepted(facts, d, "the phase is "+string(phase))
	case meta.IsStatusConditionTrue(d.Status.Conditions, v1alpha1.ConditionDelivered):
		if d.Spec.Resolution == nil && s.firstAcceptance(d.Status.Delivery.MessageID) == nil {
			s.violate(simPromiseTruth, "Delivered of %s is True, and the agent accepted nothing", d.Name)
		}
	}
}

// simMayBind reports whether a task belongs to a Delegation: a job's message has created it, and a reply is in its history, unless a user
// has resolved the reply.
func simMayBind(d *v1alpha1.Delegation, task *simTask) bool {
	delivery := &d.Status.Delivery
	if simIsReply(d) {
		return slices.Contains(task.history, delivery.MessageID) || delivery.Resolution != nil
	}
	return task.firstMessage.id == delivery.MessageID
}

// isDeliveryUncheckable reports whether the status of a delivery may differ from the ledger.
func (s *sim) isDeliveryUncheckable(facts *simFacts, d *v1alpha1.Delegation) bool {
	isBetweenTasks := d.Status.Phase == v1alpha1.PhasePending && d.Status.State.Terminal()
	if s.plan.agent.breaksContract || isBetweenTasks || facts.isForcedRetry(d) {
		return true
	}

	// Neither a journal nor a status has recorded the retry. As after a rebuild, only the next lookup can show its task.
	return facts.lostJournal && facts.restored && d.Status.Reason() == v1alpha1.ReasonRetrying
}

// checkNotAccepted checks a status whose claim means that the agent doesn't have the message.
func (s *sim) checkNotAccepted(facts *simFacts, d *v1alpha1.Delegation, claim string) {
	messageID := d.Status.Delivery.MessageID

	if acceptance := facts.acceptance(messageID); acceptance != nil {
		s.violate(simPromiseTruth, "%s of %s, and the agent accepted attempt %d", claim, d.Name, acceptance.message.sentBy.Number)
	}
	if facts.mayArrive(messageID, nil) {
		s.violate(simPromiseTruth, "%s of %s, and an attempt is in progress", claim, d.Name)
	}

	// A job that waits to continue from an earlier one is Pending, but doesn't claim that the agent lacks the message.
	mayHavePredecessor := facts.sharesMessageID || (facts.restored && record.UsesReceipts(d))
	if mayHavePredecessor && d.Status.Phase == v1alpha1.PhasePending {
		return
	}
	if meta.IsStatusConditionPresentAndEqual(d.Status.Conditions, v1alpha1.ConditionDelivered, metav1.ConditionUnknown) {
		s.violate(simPromiseTruth, "%s of %s, and Delivered is Unknown", claim, d.Name)
	}
}

// checkDoubtIsReal checks that a process doesn't put a message in doubt if the only attempts are its own unconfirmed journal writes.
func (s *sim) checkDoubtIsReal(write *simWrite, old, next *v1alpha1.Delegation) {
	facts := s.facts[write.id]
	if !simEntersDoubt(old, next) || facts.hasLostRecords() || next.Spec.Resolution != nil {
		return
	}

	mayHaveBeenSent := func(attempt *simAttempt) bool {
		isKnownToBeUnsent := attempt.unconfirmed && attempt.Holder == write.replica.name
		return attempt.revision != 0 && !isKnownToBeUnsent
	}
	if !slices.ContainsFunc(facts.attempts, mayHaveBeenSent) {
		s.violate(simPromiseRealDoubt, "%s puts %s in doubt, and knows that it has sent nothing", write.replica.name, next.Name)
	}
}

// checkOwnResult is P4. It runs when a job binds a task. Inputs count if they can be read, unless the task is this Delegation's own or
// has no result.
func (s *sim) checkOwnResult(write *simWrite, old, next *v1alpha1.Delegation) {
	task := s.taskOf(next)
	if task == nil || old.Status.TaskID != "" || simIsReply(next) {
		return
	}

	sent := task.firstMessage.content
	hasOtherInputs := knownToDiffer(sent.Inputs, write.content.Inputs) && !simHasNoResult(next, task) && !simWasAttempted(old)
	if sent.Message != write.content.Message || hasOtherInputs {
		s.violateUnless(s.excuseForForeignTask(write, next, task), simPromiseOwnResult,
			"%s takes task %s, which was made of the text %q", next.Name, task.id, sent.Text)
	}
}

// simHasNoResult reports whether the task of a job has ended without completing.
func simHasNoResult(d *v1alpha1.Delegation, task *simTask) bool {
	state := cmp.Or(d.Status.State, task.current().state) // the status has no state while the results can't be stored
	return state.Terminal() && state != v1alpha1.TaskStateCompleted
}

// excuseForForeignTask returns why a job may bind a task that was created for another message.
func (s *sim) excuseForForeignTask(write *simWrite, d *v1alpha1.Delegation, task *simTask) simException {
	plan := &s.plan.agent
	wasSent := d.Status.Attempts > 0

	promisesNothing := func(remote simRemoteAgent) bool { return remote.promisesNothing }
	lackedPromise := !plan.promisesDeduplication || slices.ContainsFunc(s.remoteAgents, promisesNothing)
	isUnexpectedReplay := plan.respondsWithoutHistory && wasSent && lackedPromise

	ignoresInputs := simHasNoResult(d, task) && len(d.Spec.Message.Parts) > 1
	needsDigests := wasSent || write.content.Text == "" || ignoresInputs

	// The only task in the job's context has to be its own, unless a restore has erased the forced retry that started it.
	tookOnlyTask := !plan.showsHistory && d.Status.RecoveredBy == v1alpha1.RecoveredByLookup
	sender := s.facts[task.firstMessage.sentBy.id]
	lostForcedRetry := slices.Contains(sender.forcedIDs, task.firstMessage.id) && sender.restored && len(sender.retries) == 0

	switch {
	case tookOnlyTask && lostForcedRetry:
		return simExceptLaterRetry
	case tookOnlyTask:
		return ""
	case !plan.showsHistory || s.facts[write.id].missedHistory:
		return simExceptNoHistory
	case isUnexpectedReplay && !s.firstAcceptance(task.firstMessage.id).isListed():
		return simExceptForgotten // the agent deduplicates without a promise, and the lookup has said that it has no such message
	case plan.dropsMetadata && needsDigests:
		return simExceptNoDigests
	default:
		return ""
	}
}

// checkTaskEnd runs when a job with a task ends without completing. The agent has to say so, and has to show no later retry.
func (s *sim) checkTaskEnd(write *simWrite, old, next *v1alpha1.Delegation) {
	task := s.taskOf(next)
	failsNow := !old.Status.Phase.Finished() && next.Status.Phase.Retryable()
	if task == nil || simIsReply(next) || !failsNow {
		return
	}
	facts := s.facts[write.id]

	switch {
	case next.Status.Reason() == v1alpha1.ReasonTaskNotFound:
		if !task.gone {
			s.violateUnless(s.excuseForLostTask(facts, next, task), simPromiseFound,
				"%s has lost task %s, which its agent has", next.Name, task.id)
		}
	case !next.Status.State.Terminal():
		uptime := s.elapsed - write.replica.startedAt
		wasDecidedEarlier := record.Read(old).End != nil // perhaps by another process
		if !wasDecidedEarlier && uptime < deadlineGrace {
			s.violate(simPromiseDeadline, "%s gives up task %s of %s %s after its start", write.replica.name, task.id, next.Name, uptime)
		}
	case facts.restored:
		s.checkNoRetryMissed(facts, next, task)
	}
}

// excuseForLostTask returns why a job may look for its task at the wrong endpoint. The journal has only the latest attempt's, and a rival
// may have resent the message elsewhere before the response with the task was recorded.
func (s *sim) excuseForLostTask(facts *simFacts, d *v1alpha1.Delegation, task *simTask) simException {
	if facts.lostJournal {
		return simExceptLostJournal
	}

	started := task.firstMessage.sentBy
	resentElsewhere := slices.ContainsFunc(facts.attempts, func(later *simAttempt) bool {
		return later.Number > started.Number && later.Holder != started.Holder && later.Endpoint != started.Endpoint
	})
	return simExceptIf(resentElsewhere && d.Status.RecoveredBy != v1alpha1.RecoveredByLookup, simExceptOtherEndpoint)
}

// checkNoRetryMissed runs when a restored job ends with a task. If the agent shows a retry of that task, the job has to follow it.
func (s *sim) checkNoRetryMissed(facts *simFacts, d *v1alpha1.Delegation, task *simTask) {
	retry := s.retryAfter(task)
	if retry == nil {
		return
	}

	backupHasTask := facts.backedUp != nil && facts.backedUp.Status.TaskID == task.id
	if backupHasTask || d.Status.RecoveredBy != v1alpha1.RecoveredByLookup {
		s.traceException(simExceptLaterRetry)
		return
	}
	if exception := s.excuseForMissedTask(facts, retry); exception != "" {
		s.traceException(exception)
		return
	}
	s.violate(simPromiseFound, "%s ends with task %s, and the agent shows its retry %s", d.Name, task.id, retry.task.id)
}

// checkWayOut is P7: describe has a step for what is stalled, and no condition has a command or an unfilled placeholder.
func (s *sim) checkWayOut(d *v1alpha1.Delegation) {
	for _, condition := range d.Status.Conditions {
		if strings.Contains(condition.Message, "kubectl ") || strings.Contains(condition.Message, "{cause}") {
			s.violate(simPromiseWayOut, "the condition %s of %s says: %s", condition.Type, d.Name, condition.Message)
		}
	}

	isStalled := meta.IsStatusConditionTrue(d.Status.Conditions, v1alpha1.ConditionStalled) && !d.Status.Phase.Finished()
	if isStalled && viewstate.NextStep(viewstate.Prompt{}, d, nil).Advice == "" {
		s.violate(simPromiseWayOut, "%s is Stalled with reason %s, and describe suggests nothing", d.Name, d.Status.Reason())
	}
}

// checkClass checks that other programs can rely on the class of a reason.
func (s *sim) checkClass(d *v1alpha1.Delegation) {
	for _, condition := range d.Status.Conditions {
		if v1alpha1.Reason(condition.Reason).Class() == "" {
			s.violate(simPromiseClass, "%s of %s has the reason %q, which has no class", condition.Type, d.Name, condition.Reason)
		}
	}

	class := d.Status.Reason().Class()
	isFinal := class == v1alpha1.ClassReady || class == v1alpha1.ClassFailed
	if isFinal != d.Status.Phase.Finished() {
		s.violate(simPromiseClass, "%s has a reason of class %q; it is %s", d.Name, class, simFormatStatus(d))
	}
}

func (s *sim) checkSucceeded(d *v1alpha1.Delegation) {
	if len(d.Status.Conditions) == 0 {
		return // a reply that a lookup has found may write only recoveredBy at first
	}

	want := metav1.ConditionUnknown
	switch {
	case d.Status.Phase == v1alpha1.PhaseCompleted:
		want = metav1.ConditionTrue
	case d.Status.Phase.Finished():
		want = metav1.ConditionFalse
	}

	if !meta.IsStatusConditionPresentAndEqual(d.Status.Conditions, v1alpha1.ConditionSucceeded, want) {
		s.violate(simPromiseSucceeded, "Succeeded of %s isn't %s; it is %s", d.Name, want, simFormatStatus(d))
	}
}

// checkDeadlinePause checks that only a wait for a user or another job stops a deadline.
func (s *sim) checkDeadlinePause(old, next *v1alpha1.Delegation) {
	if old.Status.Delivery.DeadlinePaused || !next.Status.Delivery.DeadlinePaused {
		return
	}

	reason := next.Status.Reason()
	waitsForJob := len(next.Spec.Refines) > 0 || reason == v1alpha1.ReasonWaitingForContext || reason == v1alpha1.ReasonWaitingForDelegation
	waits := next.Spec.Suspend || waitsForJob
	if !waits || simIsReply(next) || next.Status.Delivery.State == v1alpha1.DeliveryInDoubt {
		s.violate(simPromiseInTime, "the deliveryDeadline of %s stops while it is %s", next.Name, reason)
	}
}

// checkDeadlineRestart checks that only the end of a wait restarts the deadlines.
func (s *sim) checkDeadlineRestart(old, next *v1alpha1.Delegation) {
	resumeTime := next.Status.Delivery.ResumeTime
	restarts := resumeTime != nil && !resumeTime.Equal(old.Status.Delivery.ResumeTime)
	hasWaited := old.Status.Delivery.DeadlinePaused || old.Status.OpenQuestion() != nil

	if restarts && !hasWaited && !record.Read(old).IsFromBackup() {
		s.violate(simPromiseInTime, "the deadlines of %s restart, although it wasn't waiting", next.Name)
	}
}
