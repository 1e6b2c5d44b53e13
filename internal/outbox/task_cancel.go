// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file cancels tasks: because of spec.cancel, or because spec.activeDeadlineSeconds has passed.
// lifecycle_deletion.go cancels the task of a deleted job, and task_duplicates.go the tasks that the agent shouldn't have made.

const (
	// cancelInterval is the time between two requests to cancel a task.
	cancelInterval = 5 * time.Second
	// deadlineGrace is how long a task may take to stop after its active deadline.
	deadlineGrace = time.Minute
)

// planCancel asks the agent to cancel the task if the spec or the deadline says so, until it responds. It returns nil
// if nothing is to be done now.
func (dec jobDecision) planCancel() Step {
	if (!dec.spec.Cancel && !dec.isOverdue()) || dec.hasCancelResponse() {
		return nil
	}
	call := Call{Operation: wire.CancelTask, TaskID: dec.status.TaskID, Until: dec.nextDeadline()}
	r, poll := dec.Calls[call.Key()], dec.Calls[CallKey{wire.GetTask, dec.status.TaskID}]
	s := dec.newDraft()
	switch {
	case r == nil && poll != nil && poll.Outcome == wire.Absent:
		return nil // polls find out whether the task is lost
	case r == nil:
		return call
	case r.Outcome == wire.Absent:
		if poll == nil || poll.Outcome != wire.Accepted || poll.At.Before(r.At) {
			return nil
		}
		return call
	case r.Outcome == wire.Accepted:
		s.Delivery.Cancellation = v1alpha1.CancellationAccepted
	case r.Outcome == wire.Refused:
		s.Delivery.Cancellation = v1alpha1.CancellationRefused
	case !dec.Now.Before(nextCancelTime(r)):
		return call
	case r.isFromEarlierPass && dec.status.Delivery.Cancellation == v1alpha1.CancellationRequested:
		return nil // another process may have written a newer error
	default:
		s.Delivery.Cancellation = v1alpha1.CancellationRequested
	}
	s.report(dec.describeTask(s))
	return dec.planUpdate(s, nil)
}

func (dec jobDecision) hasCancelResponse() bool {
	return dec.status.Delivery.Cancellation == v1alpha1.CancellationAccepted ||
		dec.status.Delivery.Cancellation == v1alpha1.CancellationRefused
}

// endCanceledQuestion ends a canceled job whose task only waits for a reply, if the agent doesn't cancel that task. No
// reply will come, so the task would never end. It returns nil until a poll and a request to cancel have confirmed
// that.
func (dec jobDecision) endCanceledQuestion() Step {
	end, task := dec.canceledQuestionEnd(), dec.status.TaskID
	poll, cancel := dec.Calls[CallKey{wire.GetTask, task}], dec.Calls[CallKey{wire.CancelTask, task}]
	if end.IsZero() || poll == nil || poll.Started.Before(end) || (!dec.hasCancelResponse() && cancel.At.Before(end)) {
		return nil
	}
	return dec.reportTask(dec.explain(textQuestionLeftOpen), nil)
}

// canceledQuestionEnd is when the operator stops waiting for the agent to cancel a task that asks; zero if the job is
// in another situation, or if a reply may still arrive. The agent gets some time, because a task may show its question
// a moment before it can be canceled.
func (dec jobDecision) canceledQuestionEnd() time.Time {
	q, r := dec.status.OpenQuestion(), dec.Calls[CallKey{wire.CancelTask, dec.status.TaskID}]
	hasResponse := dec.hasCancelResponse() || (r != nil && r.IsErrorResponse())
	if !dec.spec.Cancel || !hasResponse || q == nil || dec.status.State != v1alpha1.TaskStateInputRequired ||
		dec.pendingReplyID() != "" {
		return time.Time{}
	}
	r = cmp.Or(r, &CallResult{})
	return latest(q.Time.Time, cmp.Or(r.FailingSince, r.Since)).Add(cancelInterval)
}

// nextCancelTime is when a request to cancel is repeated. An agent that keeps failing is asked less often.
func nextCancelTime(r *CallResult) time.Time {
	return r.At.Add(max(cancelInterval, callBackoff.AfterWaiting(r.At.Sub(cmp.Or(r.FailingSince, r.At)))))
}

// explainCancellation says what became of the request to cancel the task. state describes the task.
func (dec jobDecision) explainCancellation(s *statusDraft, state string) *record.Report {
	r, p := dec.Calls[CallKey{wire.CancelTask, s.TaskID}], dec.explain(textCanceling)
	switch {
	case s.Delivery.Cancellation == v1alpha1.CancellationAccepted:
		p = dec.explain(textCancelAccepted)
	case s.Delivery.Cancellation == v1alpha1.CancellationRefused:
		p = dec.explain(textCancelRefused)
	case dec.hasCancelFailed(r):
		return dec.explainFailedCancel(r)
	case r != nil:
		return dec.explainFailedCall(r, p)
	default:
		return p
	}
	p.Message += ". " + state
	return p
}

// hasCancelFailed reports whether the agent has responded to a request to cancel with an error that may be temporary.
// Many frameworks say "not supported" in this way. r is the latest request of this process, or nil.
func (dec jobDecision) hasCancelFailed(r *CallResult) bool {
	isInStatus := dec.waitsFor(v1alpha1.WaitsForCancellation)
	return (r == nil && isInStatus) || (r != nil && r.IsErrorResponse())
}

func (dec jobDecision) explainFailedCancel(r *CallResult) *record.Report {
	r = cmp.Or(r, &CallResult{})
	return dec.keepFirstMessage(dec.explain(textCancelFailed, "task", dec.status.TaskID, "error", dec.quoteError(r)))
}

// activeDeadline is when spec.activeDeadlineSeconds ends and the operator cancels the task; zero for never. After that
// time the task is overdue.
func (dec jobDecision) activeDeadline() time.Time {
	if dec.spec.ActiveDeadlineSeconds == nil || dec.status.StartTime == nil {
		return time.Time{}
	}
	return dec.status.StartTime.Add(time.Duration(*dec.spec.ActiveDeadlineSeconds) * time.Second)
}

// isOverdue reports whether the active deadline has passed.
func (dec jobDecision) isOverdue() bool {
	return dec.hasPassed(dec.activeDeadline())
}

// overdueGraceEnd is when the grace period of an overdue task ends; zero if that period hasn't begun. It doesn't begin
// before this process has polled the task, since the task may have ended in time while no manager was running.
func (dec jobDecision) overdueGraceEnd() time.Time {
	task := dec.status.TaskID
	poll, cancel := dec.Calls[CallKey{wire.GetTask, task}], dec.Calls[CallKey{wire.CancelTask, task}]
	if !dec.isOverdue() || poll == nil {
		return time.Time{}
	}
	return latest(dec.activeDeadline(), poll.Since, cmp.Or(cancel, poll).Since).Add(deadlineGrace)
}

// isAfterOverdueGrace reports whether a poll began after the grace period of an overdue task.
func (dec jobDecision) isAfterOverdueGrace(poll *CallResult) bool {
	end := dec.overdueGraceEnd()
	return !end.IsZero() && !poll.Started.Before(end)
}

// isOverdueAndUnreachable reports whether the polls of an overdue task have failed for the whole grace period. It stays
// true until a poll reaches the agent, even across a restart or if the error changes.
func (dec jobDecision) isOverdueAndUnreachable() bool {
	poll := dec.Calls[CallKey{wire.GetTask, dec.status.TaskID}]
	if poll != nil && (poll.isConclusive() || poll.Outcome == wire.Unauthorized) {
		return false
	}
	return dec.isAfterOverdueGrace(poll) || (dec.isOverdue() && dec.waitsFor(v1alpha1.WaitsForOverdueTask))
}

// nextDeadline is when the operator has to act even if the task doesn't change: at the active deadline, or to repeat a
// request to cancel. It is zero for never.
func (dec jobDecision) nextDeadline() time.Time {
	end := dec.activeDeadline()
	if dec.isOverdue() {
		end = time.Time{}
	}
	r := dec.Calls[CallKey{wire.CancelTask, dec.status.TaskID}]
	if r != nil && dec.status.Delivery.Cancellation == v1alpha1.CancellationRequested && nextCancelTime(r).After(dec.Now) {
		end = earliest(end, nextCancelTime(r))
	}
	return earliest(end, dec.nextDuplicateCancel())
}
