// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
)

// This file cancels tasks: because of spec.cancel, because spec.activeDeadlineSeconds has passed, or because a task is
// a duplicate. deletion.go cancels the task of a deleted Delegation.

const (
	// cancelInterval is the time between two requests to cancel a task.
	cancelInterval = 5 * time.Second
	// deadlineGrace is how long a task may take to stop after its active deadline.
	deadlineGrace = time.Minute
)

// cancelTask asks the agent to cancel the task if the spec or the deadline says so, until it responds. It returns nil
// if nothing is to be done now.
func (dec *decision) cancelTask() Step {
	if (!dec.spec.Cancel && !dec.isOverdue()) || dec.hasCancelResponse() {
		return nil
	}
	call := Call{Operation: CancelTask, TaskID: dec.status.TaskID, Until: dec.nextDeadline()}
	r, poll := dec.Calls[call.Key()], dec.Calls[CallKey{GetTask, dec.status.TaskID}]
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
	return dec.updateStatus(s, nil)
}

func (dec *decision) hasCancelResponse() bool {
	return dec.status.Delivery.Cancellation == v1alpha1.CancellationAccepted ||
		dec.status.Delivery.Cancellation == v1alpha1.CancellationRefused
}

// nextCancelTime is when a request to cancel is repeated. An agent that keeps failing is asked less often.
func nextCancelTime(r *Result) time.Time {
	return r.At.Add(max(cancelInterval, lookupInterval(r.At.Sub(cmp.Or(r.FailingSince, r.At)))))
}

// explainCancellation says what became of the request to cancel the task. state describes the task.
func (dec *decision) explainCancellation(s *statusDraft, state string) *Problem {
	r, p := dec.Calls[CallKey{CancelTask, s.TaskID}], dec.explain(textCanceling, "task", s.TaskID)
	switch {
	case s.Delivery.Cancellation == v1alpha1.CancellationAccepted:
		p = dec.explain(textCancelAccepted, "task", s.TaskID)
	case s.Delivery.Cancellation == v1alpha1.CancellationRefused:
		p = dec.explain(textCancelRefused, "task", s.TaskID)
	case dec.hasCancelFailed(r):
		return dec.explainFailedCancel(r)
	case r != nil:
		p = dec.explainFailedCall(r, p)
	}
	p.Message += ". " + state
	return p
}

// hasCancelFailed reports whether the agent has responded to a request to cancel with an error that may be temporary.
// Many frameworks say "not supported" in this way. r is the latest request of this process, or nil.
func (dec *decision) hasCancelFailed(r *Result) bool {
	isInStatus := dec.status.Reason() == v1alpha1.ReasonCancelRefused
	return (r == nil && isInStatus) || (r != nil && r.IsErrorResponse())
}

func (dec *decision) explainFailedCancel(r *Result) *Problem {
	r = cmp.Or(r, &Result{})
	return dec.keepFirstMessage(dec.explain(textCancelFailed, "task", dec.status.TaskID, "error", dec.quoteError(r)))
}

// activeDeadline is when spec.activeDeadlineSeconds ends and the operator cancels the task; zero for never. After that
// time the task is overdue.
func (dec *decision) activeDeadline() time.Time {
	if dec.spec.ActiveDeadlineSeconds == nil || dec.status.StartTime == nil {
		return time.Time{}
	}
	return dec.status.StartTime.Add(time.Duration(*dec.spec.ActiveDeadlineSeconds) * time.Second)
}

// isOverdue reports whether the active deadline has passed.
func (dec *decision) isOverdue() bool {
	end := dec.activeDeadline()
	return !end.IsZero() && !dec.Now.Before(end)
}

// overdueGraceEnd is when the grace period of an overdue task ends; zero if that period hasn't begun. It doesn't begin
// before this process has polled the task, since the task may have ended in time while no manager was running.
func (dec *decision) overdueGraceEnd() time.Time {
	poll, cancel := dec.Calls[CallKey{GetTask, dec.status.TaskID}], dec.Calls[CallKey{CancelTask, dec.status.TaskID}]
	if !dec.isOverdue() || poll == nil {
		return time.Time{}
	}
	return latest(dec.activeDeadline(), poll.Since, cmp.Or(cancel, poll).Since).Add(deadlineGrace)
}

// isAfterOverdueGrace reports whether a poll began after the grace period of an overdue task.
func (dec *decision) isAfterOverdueGrace(poll *Result) bool {
	end := dec.overdueGraceEnd()
	return !end.IsZero() && !poll.Started.Before(end)
}

// isOverdueAndUnreachable reports whether the polls of an overdue task have failed for the whole grace period. It stays
// true until a poll reaches the agent, even across a restart or if the error changes.
func (dec *decision) isOverdueAndUnreachable() bool {
	poll := dec.Calls[CallKey{GetTask, dec.status.TaskID}]
	if poll != nil && (poll.isConclusive() || poll.Outcome == wire.Unauthorized) {
		return false
	}
	return dec.isAfterOverdueGrace(poll) || (dec.isOverdue() && dec.status.Reason() == v1alpha1.ReasonOverdue)
}

// nextDeadline is when the operator has to act even if the task doesn't change: at the active deadline, or to repeat a
// request to cancel. It is zero for never.
func (dec *decision) nextDeadline() time.Time {
	end := dec.activeDeadline()
	if dec.isOverdue() {
		end = time.Time{}
	}
	r := dec.Calls[CallKey{CancelTask, dec.status.TaskID}]
	if r != nil && dec.status.Delivery.Cancellation == v1alpha1.CancellationRequested && nextCancelTime(r).After(dec.Now) {
		end = earliest(end, nextCancelTime(r))
	}
	return earliest(end, dec.nextDuplicateCancel())
}

// cancelDuplicates cancels further tasks that the agent made of the same message. The task that was bound first stays.
// It returns nil if nothing is to be done now.
func (dec *decision) cancelDuplicates() Step {
	sent := dec.Calls[CallKey{Operation: SendMessage}]
	hasBoundTask := dec.spec.Continues == nil && dec.status.TaskID != ""
	if hasBoundTask && sent != nil && sent.Task != nil && sent.Task.ID != dec.status.TaskID {
		s := dec.newDraft()
		s.addDuplicate(sent.Task.ID) // the response to an earlier attempt was late
		if step := dec.updateWithOutcome(s); step != nil {
			return step
		}
	}
	if dec.Agent.Problem != nil || dec.hasPassed(dec.releaseTime()) {
		return nil
	}
	for i, duplicate := range dec.status.Delivery.Duplicates {
		call := Call{Operation: CancelTask, TaskID: duplicate.TaskID, Until: dec.releaseTime()}
		r := dec.Calls[call.Key()]
		switch {
		case duplicate.Cancellation != "":
		case r == nil, r.isFromEarlierPass && r.isDefiniteResponse(): // only a new response shows the state
			return call
		case r.isDefiniteResponse():
			s := dec.newDraft()
			s.Delivery.Duplicates[i] = describeDuplicate(duplicate.TaskID, r)
			return dec.updateStatus(s, nil)
		case !dec.Now.Before(r.At.Add(maxBackoff)):
			return call
		}
	}
	if next := dec.nextDuplicateCancel(); StaysFinished(dec.Delegation) && !next.IsZero() &&
		dec.Delegation.DeletionTimestamp == nil {
		return Wait{Until: next}
	}
	return nil
}

// nextDuplicateCancel is when the agent is asked again to cancel a duplicate task; zero for never.
func (dec *decision) nextDuplicateCancel() (next time.Time) {
	if dec.Agent.Problem != nil || dec.hasPassed(dec.releaseTime()) {
		return next
	}
	for _, duplicate := range dec.status.Delivery.Duplicates {
		if r := dec.Calls[CallKey{CancelTask, duplicate.TaskID}]; r != nil && duplicate.Cancellation == "" {
			next = earliest(next, r.At.Add(maxBackoff))
		}
	}
	return next
}

// describeDuplicate says what the agent's response to a cancellation shows of a duplicate task.
func describeDuplicate(task string, r *Result) v1alpha1.DuplicateTask {
	d := v1alpha1.DuplicateTask{TaskID: task, Cancellation: v1alpha1.CancellationRefused}
	if r.Task != nil {
		d.State = r.Task.State
	}
	if r.Outcome == wire.Accepted && (!d.State.Terminal() || d.State == v1alpha1.TaskStateCanceled) {
		d.Cancellation = v1alpha1.CancellationAccepted
	}
	return d
}
