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
	return d.Status.Phase.Retryable() && d.Spec.Continues == nil && !isStopped(d)
}

// isStopped reports whether a person has canceled or deleted d.
func isStopped(d *v1alpha1.Delegation) bool { return d.Spec.Cancel || d.DeletionTimestamp != nil }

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

// IsRetryPending reports whether a job is unfinished although its phase says that it has failed. Either the operator
// has yet to carry out a request, or the journal has a retry that the status doesn't show yet.
func IsRetryPending(d *v1alpha1.Delegation) bool {
	if !d.Status.Phase.Retryable() {
		return false
	}
	retry := readRetry(d)
	return retry.Number > d.Status.Delivery.Retry || (hasNewRequest(d, retry) && explainRefusedRequest(d, retry) == "")
}

func hasNewRequest(d *v1alpha1.Delegation, retry Retry) bool {
	return d.Spec.RetryRequest != nil && d.Spec.RetryRequest.Number > retry.Request
}

// explainRefusedRequest says why the operator doesn't carry out spec.retryRequest; empty if it does.
func explainRefusedRequest(d *v1alpha1.Delegation, retry Retry) string {
	switch request := d.Spec.RetryRequest; {
	case isStopped(d):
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
func (c *decision) describeRefusedRequest() *Event {
	if !hasNewRequest(c.Delegation, c.retry) {
		return nil
	}
	message := "spec.retryRequest is ignored: " + explainRefusedRequest(c.Delegation, c.retry)
	return &Event{IsWarning: true, Reason: "RetryRefused", Message: message}
}

// canRetryAutomatically reports whether spec.retry allows a further task that starts at a time, after one in a state.
func (c *decision) canRetryAutomatically(state v1alpha1.TaskState, at time.Time) bool {
	policy, notAfter := c.spec.Retry, c.spec.NotAfter
	return state == v1alpha1.TaskStateFailed && policy != nil && c.retry.EarlierTasks < policy.Limit &&
		c.retry.Number < maxRetries && !hasCompletedDuplicate(c.status) && (notAfter == nil || at.Before(notAfter.Time))
}

// scheduleRetry keeps a job Pending whose task has just ended without completing, if a further task may follow it or
// may have followed it. So the phase never shows a failure that isn't final. It reports whether it has done so.
func (c *decision) scheduleRetry(s *draft) bool {
	if !s.State.Terminal() || s.State == v1alpha1.TaskStateCompleted {
		return false
	}
	if policy := c.spec.Retry; policy != nil {
		due := stampTime(c.Now.Add(policy.Backoff.Duration + time.Second - 1))
		if c.canRetryAutomatically(s.State, due.Time) {
			s.Delivery.NextAttemptTime = due
			s.report(c.explainScheduledRetry(s))
			return true
		}
	}
	if c.status.State != "" || s.RecoveredBy != v1alpha1.RecoveredByLookup { // no retry follows a task that was seen open
		return false
	}
	s.report(c.explain(textFindingRetry, "task", s.TaskID))
	return true
}

func (c *decision) explainScheduledRetry(s *draft) *Problem {
	return c.explain(textRetryScheduled, "failure", c.describeTask(s).Message,
		"time", cmp.Or(s.Delivery.NextAttemptTime, stampTime(c.Now)).UTC().Format(time.RFC3339),
		"number", fmt.Sprint(c.retry.EarlierTasks+1), "limit", fmt.Sprint(c.spec.Retry.Limit))
}

// awaitRetry is the step between a task that has ended and the retry that scheduleRetry has expected.
func (c *decision) awaitRetry() Step {
	if step := c.findNextRetry(); step != nil {
		return step
	}
	s, planned := c.newDraft(), c.status.Delivery.NextAttemptTime
	due := latest(c.Now, cmp.Or(planned, &metav1.Time{}).Time)
	switch {
	case planned == nil || !c.canRetryAutomatically(s.State, due): // spec.notAfter may have passed meanwhile
		s.report(c.describeTask(s))
	case c.spec.Cancel:
		s.report(c.explain(textCanceledRetry, "task", s.TaskID))
	case c.Now.Before(due):
		s.report(c.explainScheduledRetry(s))
	default:
		return c.beginRetry(nil)
	}
	return c.update(s, Wait{Until: earliest(due, c.nextDuplicateCancel())})
}

// beginRetry writes the next retry into the journal. The request is nil for an automatic retry.
func (c *decision) beginRetry(request *v1alpha1.RetryRequest) Step {
	if hasUncanceledDuplicates(c.status) { // such a task may still do the work
		return Wait{Until: c.nextDuplicateCancel()}
	}
	next := c.retry
	next.Number++
	next.Started, next.IsRequested = c.Now.UTC(), request != nil
	next.EarlierAttempts = max(next.EarlierAttempts, c.status.Attempts)
	if c.attempt != nil {
		next.EarlierAttempts = max(next.EarlierAttempts, c.attempt.Number)
	}
	if c.status.TaskID != "" { // a message that the agent never accepted keeps its messageId
		next.EarlierTasks++
	}
	if request != nil {
		next.Request, next.Author = request.Number, request.Author
	}
	return BeginRetry{Journal{Retry: next, Resolution: c.status.Delivery.Resolution}}
}

// isJournalAhead reports whether the status describes an earlier retry than the journal, and so proves nothing about
// the latest one. Completed and Canceled never change, whatever a journal says.
func (c *decision) isJournalAhead() bool {
	phase := c.status.Phase
	return c.retry.Number > c.status.Delivery.Retry && phase != v1alpha1.PhaseCompleted && phase != v1alpha1.PhaseCanceled
}

// resetStatus replaces the status by that of the journal's retry. It keeps only what belongs to the whole job.
func (c *decision) resetStatus() Step {
	old := c.newDraft()
	s := &draft{decision: c, DelegationStatus: v1alpha1.DelegationStatus{
		Attempts: c.retry.EarlierAttempts, RetryHistory: old.RetryHistory,
		Delivery: v1alpha1.DeliveryStatus{
			MessageID: c.envelope.MessageID, Retry: c.retry.Number,
			Duplicates: old.Delivery.Duplicates, Resolution: old.Delivery.Resolution,
		},
	}}
	if c.status.Delivery.MessageID != "" { // a restore may have dropped the status
		reason := c.status.Reason()
		if c.status.Phase == v1alpha1.PhasePending && c.status.State.Terminal() {
			reason = classifyState(c.status.State).Reason
		}
		message := cmp.Or(c.status.StateMessage, c.status.Delivery.LastError.Message, c.status.Delivery.LastError.Code)
		s.RetryHistory = append(s.RetryHistory, v1alpha1.RetryRecord{
			MessageID: c.status.Delivery.MessageID, TaskID: c.status.TaskID, Reason: reason,
			Message: shorten(message),
			Time:    *stampTime(cmp.Or(c.retry.Started, c.Now)),
		})
		s.RetryHistory = s.RetryHistory[max(0, len(s.RetryHistory)-maxRetryHistory):]
	}
	p := c.explain(textRetrying, "number", fmt.Sprint(c.retry.Number), "message", c.envelope.MessageID)
	if c.attempt != nil { // a restore has dropped the outcome, so the agent may have the message
		c.copyJournal(s)
		s.Delivery.State, p.Phase = v1alpha1.DeliveryOpen, v1alpha1.PhaseSending
	}
	s.report(p)
	return c.update(s, Wait{})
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
	c := &decision{State: State{Delegation: job}}
	return c.explain(textDependencyFailed, "phase", string(job.Status.Phase), "retry", c.describeRetryCommand(job))
}

// describeRetryCommand returns the command that retries a failed job. If that may repeat work, the text says so.
func (c *decision) describeRetryCommand(job *v1alpha1.Delegation) string {
	if NeedsForce(job) {
		return c.fill("The work may have been done. To run it again, perhaps for the second time: " +
			retryCommand + " --force")
	}
	return c.fill("To run it again: " + retryCommand)
}
