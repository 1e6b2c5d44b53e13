// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// A retry runs a failed job again, inside the same Delegation. It begins with one write of the journal. The status
// follows in a second write, and from there the message takes the same path as a new one.

// maxRetryHistory is how many entries status.retryHistory keeps.
const maxRetryHistory = 100

// maxRetries is the limit of spec.retryRequest.number. It also keeps the number in an edited journal from overflowing.
const maxRetries = 1_000_000

// CanRetry reports whether a person may request a retry of d.
func CanRetry(d *v1alpha1.Delegation) bool {
	return d.Status.Phase.Retryable() && d.Spec.Continues == nil && !isCanceledOrDeleted(d)
}

// NeedsForce reports whether the work of a failed job may have been done, so that a retry could repeat it. That is so
// if the agent never reported the end of the task, if a duplicate task has completed, or if the agent may have the
// message from any Delegation.
func NeedsForce(d *v1alpha1.Delegation) bool {
	if d.Status.TaskID != "" {
		return !d.Status.State.Terminal() || hasCompletedDuplicate(&d.Status)
	}
	reason := d.Status.Reason()
	return d.Status.Delivery.State == v1alpha1.DeliveryOpen ||
		reason == v1alpha1.ReasonMessageIDInUse || reason == v1alpha1.ReasonEarlierDeliveryUnknown
}

func hasCompletedDuplicate(s *v1alpha1.DelegationStatus) bool {
	return slices.ContainsFunc(s.Delivery.Duplicates, func(t v1alpha1.DuplicateTask) bool {
		return t.State == v1alpha1.TaskStateCompleted
	})
}

// NextRetryRequest returns the request that runs d once more. The caller adds Force and Author.
func NextRetryRequest(d *v1alpha1.Delegation) v1alpha1.RetryRequest {
	retry := readRetry(d)
	last := retry.Request
	if hasNewRequest(d, retry) {
		last = d.Spec.RetryRequest.Number
	}
	return v1alpha1.RetryRequest{Number: last + 1, MessageID: retry.messageID(d)}
}

func hasNewRequest(d *v1alpha1.Delegation, retry Retry) bool {
	return d.Spec.RetryRequest != nil && d.Spec.RetryRequest.Number > retry.Request
}

// explainRefusedRequest says why the operator doesn't carry out spec.retryRequest; empty if it does.
func explainRefusedRequest(d *v1alpha1.Delegation, retry Retry) string {
	switch request := d.Spec.RetryRequest; {
	case isCanceledOrDeleted(d):
		return "the job was canceled"
	case !CanRetry(d):
		return fmt.Sprintf("the job is %s", d.Status.Phase)
	case retry.Number >= maxRetries:
		return "the job has had too many retries"
	case request.MessageID != retry.messageID(d):
		return fmt.Sprintf("it is about message %s, and the latest one is %s", request.MessageID, retry.messageID(d))
	case NeedsForce(d) && !request.Force:
		return "the work may have been done, and the request lacks force"
	}
	return ""
}

// describeRefusedRequest returns the Event for a request that a finished Delegation ignores; nil if there is none.
func (dec *decision) describeRefusedRequest() *Event {
	if !hasNewRequest(dec.Delegation, dec.retry) {
		return nil
	}
	message := "spec.retryRequest is ignored: " + explainRefusedRequest(dec.Delegation, dec.retry)
	return &Event{IsWarning: true, Reason: "RetryRefused", Message: message}
}

// canRetryAutomatically reports whether spec.retry allows another task to start at the given time, after a task that
// has ended in the given state.
func (dec *decision) canRetryAutomatically(state v1alpha1.TaskState, at time.Time) bool {
	policy, notAfter := dec.spec.Retry, dec.spec.NotAfter
	return state == v1alpha1.TaskStateFailed && policy != nil && dec.retry.EarlierTasks < policy.Limit &&
		dec.retry.Number < maxRetries && !hasCompletedDuplicate(dec.status) && (notAfter == nil || at.Before(notAfter.Time))
}

// scheduleRetry keeps a job Pending after its task has ended without completing, if spec.retry allows another task, or
// if a retry may already exist at the agent. So the phase never shows a failure that isn't final. It reports whether it
// has kept the job Pending.
func (dec *decision) scheduleRetry(s *statusDraft) bool {
	if !s.State.Terminal() || s.State == v1alpha1.TaskStateCompleted {
		return false
	}
	if policy := dec.spec.Retry; policy != nil {
		due := stampTime(dec.Now.Add(policy.Backoff.Duration + time.Second - 1))
		if dec.canRetryAutomatically(s.State, due.Time) {
			s.Delivery.NextAttemptTime = due
			s.report(dec.explainScheduledRetry(s))
			return true
		}
	}
	// Only a task that had already ended when a lookup found it can have an unknown retry.
	if dec.status.State != "" || s.RecoveredBy != v1alpha1.RecoveredByLookup {
		return false
	}
	s.report(dec.explain(textFindingRetry, "task", s.TaskID))
	return true
}

func (dec *decision) explainScheduledRetry(s *statusDraft) *Problem {
	return dec.explain(textRetryScheduled, "failure", dec.describeTask(s).Message,
		"time", cmp.Or(s.Delivery.NextAttemptTime, stampTime(dec.Now)).UTC().Format(time.RFC3339),
		"number", fmt.Sprint(dec.retry.EarlierTasks+1), "limit", fmt.Sprint(dec.spec.Retry.Limit))
}

// awaitRetry returns the step for a job that scheduleRetry has kept Pending. It begins the retry when that is due, or
// ends the job if no retry follows.
func (dec *decision) awaitRetry() Step {
	if step := dec.findNextRetry(); step != nil {
		return step
	}
	s, planned := dec.newDraft(), dec.status.Delivery.NextAttemptTime
	due := latest(dec.Now, cmp.Or(planned, &metav1.Time{}).Time)
	switch {
	case planned == nil || !dec.canRetryAutomatically(s.State, due): // spec.notAfter may have passed meanwhile
		s.report(dec.describeTask(s))
	case dec.spec.Cancel:
		s.report(dec.explain(textCanceledRetry, "task", s.TaskID))
	case dec.Now.Before(due):
		s.report(dec.explainScheduledRetry(s))
	default:
		return dec.beginRetry(nil)
	}
	return dec.updateStatus(s, Wait{Until: earliest(due, dec.nextDuplicateCancel())})
}

// beginRetry writes the next retry into the journal. The request is nil for an automatic retry.
func (dec *decision) beginRetry(request *v1alpha1.RetryRequest) Step {
	if hasUncanceledDuplicates(dec.status) { // such a task may still do the work
		return Wait{Until: dec.nextDuplicateCancel()}
	}
	next := dec.retry
	next.Number++
	next.Started, next.IsRequested = dec.Now.UTC(), request != nil
	next.EarlierAttempts = max(next.EarlierAttempts, dec.status.Attempts)
	if dec.attempt != nil {
		next.EarlierAttempts = max(next.EarlierAttempts, dec.attempt.Number)
	}
	if dec.status.TaskID != "" { // a message that the agent never accepted keeps its messageId
		next.EarlierTasks++
	}
	if request != nil {
		next.Request, next.Author = request.Number, request.Author
	}
	return BeginRetry{Journal{Retry: next, Resolution: dec.status.Delivery.Resolution}}
}

// isJournalAhead reports whether the status describes an earlier retry than the journal, and so proves nothing about
// the latest one. Completed and Canceled never change, whatever a journal says.
func (dec *decision) isJournalAhead() bool {
	phase := dec.status.Phase
	return dec.retry.Number > dec.status.Delivery.Retry && phase != v1alpha1.PhaseCompleted &&
		phase != v1alpha1.PhaseCanceled
}

// resetStatus replaces the status by that of the journal's retry. It keeps only what belongs to the whole job.
func (dec *decision) resetStatus() Step {
	old := dec.newDraft()
	s := &statusDraft{decision: dec, DelegationStatus: v1alpha1.DelegationStatus{
		Attempts: dec.retry.EarlierAttempts, RetryHistory: old.RetryHistory,
		Delivery: v1alpha1.DeliveryStatus{
			MessageID: dec.envelope.MessageID, Retry: dec.retry.Number,
			Duplicates: old.Delivery.Duplicates, Resolution: old.Delivery.Resolution,
		},
	}}
	if dec.status.Delivery.MessageID != "" { // a restore may have dropped the status
		reason := dec.status.Reason()
		if dec.status.Phase == v1alpha1.PhasePending && dec.status.State.Terminal() {
			reason = classifyState(dec.status.State).Reason
		}
		message := cmp.Or(dec.status.StateMessage, dec.status.Delivery.LastError.Message, dec.status.Delivery.LastError.Code)
		s.RetryHistory = append(s.RetryHistory, v1alpha1.RetryRecord{
			MessageID: dec.status.Delivery.MessageID, TaskID: dec.status.TaskID, Reason: reason,
			Message: shorten(message),
			Time:    *stampTime(cmp.Or(dec.retry.Started, dec.Now)),
		})
		s.RetryHistory = s.RetryHistory[max(0, len(s.RetryHistory)-maxRetryHistory):]
	}
	p := dec.explain(textRetrying, "number", fmt.Sprint(dec.retry.Number), "message", dec.envelope.MessageID)
	if dec.attempt != nil { // a restore has dropped the outcome, so the agent may have the message
		dec.recordAttempt(s)
		s.Delivery.State, p.Phase = v1alpha1.DeliveryOpen, v1alpha1.PhaseSending
	}
	s.report(p)
	return dec.updateStatus(s, Wait{})
}

// listTasks returns the ids of the job's earlier tasks and of its latest one.
func listTasks(job *v1alpha1.Delegation) []string {
	var tasks []string
	for _, earlier := range job.Status.RetryHistory {
		tasks = append(tasks, earlier.TaskID)
	}
	return slices.DeleteFunc(append(tasks, job.Status.TaskID), func(task string) bool { return task == "" })
}

// HasTask reports whether a task is the latest or an earlier task of a job.
func HasTask(job *v1alpha1.Delegation, task string) bool {
	return slices.Contains(listTasks(job), task)
}

// ExplainFailedDependency returns why a message waits for a job that has failed: a person may still retry that job.
func ExplainFailedDependency(job *v1alpha1.Delegation) *Problem {
	dec := &decision{State: State{Delegation: job}}
	return dec.explain(textDependencyFailed, "phase", string(job.Status.Phase), "retry", dec.describeRetryCommand(job))
}

// describeRetryCommand returns the command that retries a failed job. If that may repeat work, the text says so.
func (dec *decision) describeRetryCommand(job *v1alpha1.Delegation) string {
	if NeedsForce(job) {
		return dec.fill("The work may have been done. To run it again, perhaps for the second time: " +
			retryCommand + " --force")
	}
	return dec.fill("To run it again: " + retryCommand)
}
