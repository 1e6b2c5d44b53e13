// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// A retry runs a failed job again, inside the same Delegation. It begins with one write of the journal. The status
// follows in a second write, and from there the message takes the same path as a new one.

// maxRetryHistory is how many entries status.retryHistory keeps.
const maxRetryHistory = 100

// canRetryAutomatically reports whether spec.retry allows another task to start at the given time, after a task that
// has ended in the given state.
func (dec jobDecision) canRetryAutomatically(state v1alpha1.TaskState, at time.Time) bool {
	policy, notAfter := dec.spec.Retry, dec.spec.NotAfter
	return state == v1alpha1.TaskStateFailed && policy != nil && dec.retry.EarlierTasks < policy.Limit &&
		dec.retry.Number < record.MaxRetries && !record.HasCompletedDuplicate(dec.status) &&
		(notAfter == nil || at.Before(notAfter.Time))
}

// scheduleRetry keeps a job Pending after its task has ended without completing, if spec.retry allows another task, or
// if a retry may already exist at the agent. So the phase never shows a failure that isn't final. It reports whether it
// has kept the job Pending.
func (dec jobDecision) scheduleRetry(s *statusDraft) bool {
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
	if (dec.status.State != "" && dec.record.Delivery != record.Storing) || s.RecoveredBy != v1alpha1.RecoveredByLookup {
		return false
	}
	s.report(dec.explain(textFindingRetry, "task", s.TaskID))
	return true
}

func (dec jobDecision) explainScheduledRetry(s *statusDraft) *record.Report {
	return dec.explain(textRetryScheduled, "failure", dec.describeEnd(s).Message,
		"time", cmp.Or(s.Delivery.NextAttemptTime, stampTime(dec.Now)).UTC().Format(time.RFC3339),
		"number", fmt.Sprint(dec.retry.EarlierTasks+1), "limit", fmt.Sprint(dec.spec.Retry.Limit))
}

// planRetry returns the step for a job that scheduleRetry has kept Pending. It begins the retry when that is due, or
// ends the job if no retry follows.
func (dec jobDecision) planRetry() Step {
	if step := dec.findNextRetry(); step != nil {
		return step
	}
	s, planned := dec.newDraft(), dec.status.Delivery.NextAttemptTime
	due := latest(dec.Now, cmp.Or(planned, &metav1.Time{}).Time)
	switch {
	case planned == nil || !dec.canRetryAutomatically(s.State, due): // spec.notAfter may have passed meanwhile
		s.report(dec.describeEnd(s))
	case dec.spec.Cancel:
		s.report(dec.explain(textCanceledRetry))
	case dec.Now.Before(due):
		s.report(dec.explainScheduledRetry(s))
	default:
		return dec.planBeginRetry(nil)
	}
	return dec.planUpdate(s, Wait{Until: earliest(due, dec.nextDuplicateCancel())})
}

// planBeginRetry writes the next retry into the journal. The request is nil for an automatic retry.
func (dec jobDecision) planBeginRetry(request *v1alpha1.RetryRequest) Step {
	if record.HasUncanceledDuplicates(dec.status) { // such a task may still do the work
		return Wait{Until: dec.nextDuplicateCancel()}
	}
	next := dec.retry
	next.Number++
	next.Started, next.IsRequested = dec.Now.UTC(), request != nil
	next.EarlierAttempts = max(next.EarlierAttempts+dec.record.CountAttempts(), dec.status.Attempts)
	if dec.status.TaskID != "" { // a message that the agent never accepted keeps its messageId
		next.EarlierTasks++
	}
	if request != nil {
		next.Request, next.Author = request.Number, request.Author
	}
	return BeginRetry{record.Journal{Retry: next, Resolution: dec.status.Delivery.Resolution}}
}

// resetStatus replaces the status by that of the journal's retry. It keeps only what belongs to the whole job.
func (dec jobDecision) resetStatus() Step {
	old := dec.newDraft()
	s := &statusDraft{decision: dec.decision, DelegationStatus: v1alpha1.DelegationStatus{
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
	return dec.planUpdate(s, Wait{})
}

// findNextRetry looks for a retry that may have followed a task which a lookup has found. It does so even without
// spec.retry, since a person may have requested the retry. It returns nil if it finds none. One call is enough, because
// each further retry is looked up before it is sent.
func (dec jobDecision) findNextRetry() Step {
	if dec.status.RecoveredBy != v1alpha1.RecoveredByLookup || !dec.canLookUp() || dec.retry.Number >= record.MaxRetries {
		return nil
	}
	query := dec.buildQuery(dec.record.AddressNextRetry(dec.Agent.ChoosesContextIDs))
	call := Call{Operation: wire.ListTasks, TaskID: dec.status.TaskID, Query: query}
	if r := dec.Calls[call.Key()]; r != nil && r.Task != nil {
		return dec.planBeginRetry(nil)
	}
	return dec.lookUpOnce([]Call{call})
}
