// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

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
func (s *sim) checkStatus(write *writeRequest, old, next *v1alpha1.Delegation) {
	s.checkTruth(write.id, next)
	s.checkDoubtHasCause(next)
	s.checkOwnResult(write, old, next)
	s.checkTaskEnd(write, old, next)
	s.checkEndAfterRejection(old, next)
	s.checkEvidence(old, next)
	s.checkCompletion(old, next)
	s.checkOverruleKept(old, next)
	s.checkFailureAfterWork(old, next)
	s.checkRetryNeedsForce(next)
	s.checkWayOut(next)
	s.checkGrounds(next)
	s.checkClass(next)
	s.checkSucceeded(next)
	s.checkDeadlinePause(write, old, next)
	s.checkDeadlineRestart(old, next)
}

// checkRetryNeedsForce compares the field with the decision about a request without force.
func (s *sim) checkRetryNeedsForce(d *v1alpha1.Delegation) {
	// A job that is about to be marked as done refuses a retry with force too.
	if !record.CanRetry(d) || !record.IsFinished(d) || record.Read(d).HasPendingDone() {
		return
	}

	requested := d.DeepCopy()
	requested.Spec.RetryRequest = new(record.Read(d).NextRetryRequest())
	isRefused := record.Read(requested).Lifecycle != record.RetryRequested

	if d.Status.RetryNeedsForce != isRefused {
		s.violate(promiseTruth, "%s has retryNeedsForce %t, and a retry without force is refused: %t", d.Name, !isRefused, isRefused)
	}
}

// checkForward is P5: what is certain stays so, until a retry. Only the phase changes if a user overrules an expectation.
func (s *sim) checkForward(write *writeRequest, before, after *v1alpha1.Delegation) {
	old := &before.Status
	next := &after.Status
	if isOverrule(before, after) {
		old = old.DeepCopy()
		old.Phase = next.Phase
	}

	reject := func(field string, from, to any) {
		s.violate(promiseForward, "%s of %s changes %s from %v to %v", write.verb, s.server.nameOf(write.id), field, from, to)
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
		checkOutcomeKept(old, next, reject)
		checkHistoryKept(old, next, reject)
	}
}

// checkOutcomeKept rejects a change, within one retry, of the outcome, the task or the accepted replies.
func checkOutcomeKept(old, next *v1alpha1.DelegationStatus, reject func(field string, from, to any)) {
	if old.Phase.Finished() && (next.Phase != old.Phase || next.State != old.State) {
		reject("a finished phase", old.Phase, next.Phase)
	}
	if old.Phase.Finished() && !old.CompletionTime.Equal(next.CompletionTime) {
		reject("completionTime", old.CompletionTime, next.CompletionTime)
	}
	if old.TaskID != "" && next.TaskID != old.TaskID {
		reject("taskId", old.TaskID, next.TaskID)
	}
	if countReplies(next) < countReplies(old) {
		reject("the number of replies", countReplies(old), countReplies(next))
	}
}

// checkHistoryKept rejects a change, within one retry, of when something began, and a step back to an older resolution or state.
func checkHistoryKept(old, next *v1alpha1.DelegationStatus, reject func(field string, from, to any)) {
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

func countReplies(status *v1alpha1.DelegationStatus) int {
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
	if task != nil && !s.mayBind(d, task) {
		s.violate(promiseOwnResult, "%s has task %s, which doesn't have message %s", d.Name, task.id, d.Status.Delivery.MessageID)
	}

	phase := d.Status.Phase
	isUnsent := phase == v1alpha1.PhasePending && !d.Status.State.Terminal() // a job is also Pending between two tasks

	switch {
	case meta.IsStatusConditionFalse(d.Status.Conditions, v1alpha1.ConditionDelivered):
		s.checkNotAccepted(facts, d, "Delivered is False")
	case isUnsent || phase == v1alpha1.PhaseUndelivered:
		s.checkNotAccepted(facts, d, "the phase is "+string(phase))
	case meta.IsStatusConditionTrue(d.Status.Conditions, v1alpha1.ConditionDelivered):
		if task == nil && d.Spec.Resolution == nil && len(s.acceptancesFor(d)) == 0 {
			s.violate(promiseTruth, "Delivered of %s is True, and the agent accepted nothing", d.Name)
		}
	}
}

// mayBind reports whether a task belongs to a Delegation: a job's message has created it, and a reply is in its history, unless a user
// has resolved the reply.
func (s *sim) mayBind(d *v1alpha1.Delegation, task *fakeTask) bool {
	if isReply(d) && d.Status.Delivery.Resolution != nil {
		return true
	}

	return slices.ContainsFunc(s.acceptancesFor(d), func(acceptance *acceptedMessage) bool { return acceptance.task == task })
}

// acceptancesFor returns the part of the ledger that has a Delegation's message.
func (s *sim) acceptancesFor(d *v1alpha1.Delegation) []*acceptedMessage {
	return slices.DeleteFunc(s.ledger(), func(acceptance *acceptedMessage) bool {
		// Until an attempt writes spec.messageId, the id follows the UID, which a restore changes.
		isOfSameManifest := d.Spec.MessageID == "" && acceptance.message.sentBy.id == s.server.idOf(d.UID)
		return acceptance.message.id != d.Status.Delivery.MessageID && !isOfSameManifest
	})
}

// checkNotAccepted checks a status whose claim means that the agent doesn't have the message.
func (s *sim) checkNotAccepted(facts *groundTruth, d *v1alpha1.Delegation, claim string) {
	messageID := d.Status.Delivery.MessageID

	if acceptance := facts.acceptance(messageID); acceptance != nil {
		s.violate(promiseTruth, "%s of %s, and the agent accepted attempt %d", claim, d.Name, acceptance.message.sentBy.Number)
	}
	if facts.mayArrive(messageID) {
		s.violate(promiseTruth, "%s of %s, and an attempt is in progress", claim, d.Name)
	}

	// A job that waits to continue from an earlier one is Pending, but doesn't claim that the agent lacks the message.
	mayHavePredecessor := facts.sharesMessageID || (facts.restored && record.UsesReceipts(d))
	if mayHavePredecessor && d.Status.Phase == v1alpha1.PhasePending {
		return
	}
	if meta.IsStatusConditionPresentAndEqual(d.Status.Conditions, v1alpha1.ConditionDelivered, metav1.ConditionUnknown) {
		s.violate(promiseTruth, "%s of %s, and Delivered is Unknown", claim, d.Name)
	}
}

// checkDoubtHasCause is P14: a schedule without faults leaves no user to decide whether a message has arrived.
func (s *sim) checkDoubtHasCause(d *v1alpha1.Delegation) {
	isInDoubt := d.Status.Phase == v1alpha1.PhaseUnknown || d.Status.Reason() == v1alpha1.ReasonJournalInvalid
	if s.plan.faultless && isInDoubt {
		s.violate(promiseRealDoubt, "%s is %s", d.Name, formatStatus(d))
	}
}

// checkOwnResult is P4. It runs when a job binds a task. Inputs count if they can be read, unless the task is this Delegation's own or
// has no result.
func (s *sim) checkOwnResult(write *writeRequest, old, next *v1alpha1.Delegation) {
	task := s.taskOf(next)
	if task == nil || old.Status.TaskID != "" || isReply(next) {
		return
	}

	sent := task.firstMessage.content
	hasOtherInputs := knownToDiffer(sent.Inputs, write.content.Inputs) && !hasNoResult(next, task) && !wasAttempted(old)
	if sent.Message != write.content.Message || hasOtherInputs {
		s.violate(promiseOwnResult, "%s takes task %s, which was made of the text %q", next.Name, task.id, sent.Text)
	}
}

// hasNoResult reports whether the task of a job has ended without completing.
func hasNoResult(d *v1alpha1.Delegation, task *fakeTask) bool {
	state := cmp.Or(d.Status.State, task.current().state) // the status has no state while the results can't be stored
	return state.Terminal() && state != v1alpha1.TaskStateCompleted
}

// checkTaskEnd runs when a job with a task ends without completing. The agent has to say so, or has to have had time for that.
func (s *sim) checkTaskEnd(write *writeRequest, old, next *v1alpha1.Delegation) {
	task := s.taskOf(next)
	failsNow := !old.Status.Phase.Finished() && next.Status.Phase.Retryable()
	if task == nil || isReply(next) || !failsNow {
		return
	}

	switch {
	case next.Status.State.Terminal():
		// The agent has ended it.
	case next.Status.Reason() == v1alpha1.ReasonTaskNotFound:
		s.checkTaskIsLost(next, task)
	case hasCancelingRejection(next):
		// No deadline has ended it.
	default:
		uptime := s.elapsed - write.replica.startedAt
		wasDecidedEarlier := record.Read(old).End != nil // perhaps by another process
		if !wasDecidedEarlier && uptime < deadlineGrace {
			s.violate(promiseDeadline, "%s gives up task %s of %s %s after its start", write.replica.name, task.id, next.Name, uptime)
		}
	}
}

// checkTaskIsLost runs when a job fails or begins a retry because it can't find its task.
func (s *sim) checkTaskIsLost(d *v1alpha1.Delegation, task *fakeTask) {
	if !task.gone {
		s.violate(promiseTaskKept, "%s has lost task %s, which its agent has", d.Name, task.id)
	}
}

// checkWayOut is P7: describe has a step for what is stalled, and no condition has a command or an unfilled placeholder.
func (s *sim) checkWayOut(d *v1alpha1.Delegation) {
	for _, condition := range d.Status.Conditions {
		if strings.Contains(condition.Message, "kubectl ") || strings.Contains(condition.Message, "{cause}") {
			s.violate(promiseWayOut, "the condition %s of %s says: %s", condition.Type, d.Name, condition.Message)
		}
	}

	isStalled := meta.IsStatusConditionTrue(d.Status.Conditions, v1alpha1.ConditionStalled) && !d.Status.Phase.Finished()
	if isStalled && viewstate.NextStep(viewstate.Prompt{}, d, nil).Advice == "" {
		s.violate(promiseWayOut, "%s is Stalled with reason %s, and describe suggests nothing", d.Name, d.Status.Reason())
	}
}

// checkClass checks that other programs can rely on the class of a reason.
func (s *sim) checkClass(d *v1alpha1.Delegation) {
	for _, condition := range d.Status.Conditions {
		if v1alpha1.Reason(condition.Reason).Class() == "" {
			s.violate(promiseClass, "%s of %s has the reason %q, which has no class", condition.Type, d.Name, condition.Reason)
		}
	}

	class := d.Status.Reason().Class()
	isFinal := class == v1alpha1.ClassReady || class.Unsuccessful()
	if isFinal != d.Status.Phase.Finished() {
		s.violate(promiseClass, "%s has a reason of class %q; it is %s", d.Name, class, formatStatus(d))
	}
}

func (s *sim) checkSucceeded(d *v1alpha1.Delegation) {
	if len(d.Status.Conditions) == 0 {
		return // a reply that a lookup has found may write only recoveredBy at first
	}

	want := metav1.ConditionUnknown
	switch {
	case d.Status.Phase == v1alpha1.PhaseCompleted && d.Status.Reason() != v1alpha1.ReasonResultMissing:
		want = metav1.ConditionTrue
	case d.Status.Phase.Finished():
		want = metav1.ConditionFalse
	}

	if !meta.IsStatusConditionPresentAndEqual(d.Status.Conditions, v1alpha1.ConditionSucceeded, want) {
		s.violate(promiseSucceeded, "Succeeded of %s isn't %s; it is %s", d.Name, want, formatStatus(d))
	}
}

// checkDeadlinePause checks that only a wait for a user, for another job or for the start time stops a deadline.
func (s *sim) checkDeadlinePause(write *writeRequest, old, next *v1alpha1.Delegation) {
	if old.Status.Delivery.Internal.DeadlinePaused || !next.Status.Delivery.Internal.DeadlinePaused {
		return
	}

	reason := next.Status.Reason()
	waitsForJob := len(next.Spec.Refines) > 0 || reason == v1alpha1.ReasonWaitingForContext || reason == v1alpha1.ReasonWaitingForDelegation
	waitsForStart := reason == v1alpha1.ReasonWaitingForStart || startsAfter(next, write.sentAt)
	waits := next.Spec.Suspend || waitsForJob || waitsForStart
	if !waits || isReply(next) || next.Status.Delivery.State == v1alpha1.DeliveryInDoubt {
		s.violate(promiseInTime, "the deliveryDeadline of %s stops while it is %s", next.Name, reason)
	}
}

// checkDeadlineRestart checks that only the end of a wait restarts the deadlines.
func (s *sim) checkDeadlineRestart(old, next *v1alpha1.Delegation) {
	resumeTime := next.Status.Delivery.Internal.ResumeTime
	restarts := resumeTime != nil && !resumeTime.Equal(old.Status.Delivery.Internal.ResumeTime)
	hasWaited := old.Status.Delivery.Internal.DeadlinePaused || old.Status.OpenQuestion() != nil

	if restarts && !hasWaited && !record.Read(old).IsFromBackup() {
		s.violate(promiseInTime, "the deadlines of %s restart, although it wasn't waiting", next.Name)
	}
}
