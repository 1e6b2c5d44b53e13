// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// This file cancels the extra tasks that an agent has created for a single message, typically because a gateway has
// retried the request. The task that was bound first is the one that stays.

// maxDuplicates is the maximum length of status.delivery.duplicates.
const maxDuplicates = 100

// planDuplicateCancel returns the next step toward canceling all duplicate tasks, or nil if there is nothing to do
// right now.
func (dec *decision) planDuplicateCancel() Step {
	if step := dec.planLateDuplicate(); step != nil {
		return step
	}
	if !dec.canCancelDuplicates() {
		return nil
	}

	for i, duplicate := range dec.status.Delivery.Duplicates {
		if duplicate.Cancellation != "" {
			continue
		}

		call := Call{Operation: wire.CancelTask, TaskID: duplicate.TaskID, Until: dec.deletionDeadline()}
		last := dec.Calls[call.Key()]
		if dec.isDuplicateCancelDue(last) {
			return call
		}

		if last.isDefiniteResponse() {
			draft := dec.newDraft()
			draft.Delivery.Duplicates[i] = duplicateAfterCancel(duplicate.TaskID, last)
			return dec.planUpdate(draft, nil)
		}
	}
	return nil
}

// planLateDuplicate returns the update that lists duplicates if a late response has other tasks than the bound one.
// Otherwise it returns nil.
func (dec *decision) planLateDuplicate() Step {
	if dec.record.IsReply() || dec.status.TaskID == "" {
		return nil
	}

	sent := dec.Calls[CallKey{Operation: wire.SendMessage}]
	if sent == nil || sent.Task == nil {
		return nil
	}

	draft := dec.newDraft()
	if dec.status.RecoveredBy == v1alpha1.RecoveredByLookup {
		// That lookup may have come too early to see them.
		jobDecision{dec}.applyDuplicates(draft, sent)
	}
	if sent.Task.ID != dec.status.TaskID {
		draft.addDuplicate(sent.Task.ID)
		return dec.planUpdateWithOutcome(draft)
	}

	// Keep the response, because it may have content for the bound task.
	return dec.planUpdate(draft, nil)
}

// canCancelDuplicates reports whether the agent is usable and a deletion, if any, hasn't timed out.
func (dec *decision) canCancelDuplicates() bool {
	return dec.Agent.Problem == nil && !dec.hasPassed(dec.deletionDeadline())
}

// isDuplicateCancelDue reports whether a duplicate needs a cancel request now. last is the previous request, or nil.
func (dec *decision) isDuplicateCancelDue(last *CallResult) bool {
	if last == nil {
		return true
	}

	if last.isDefiniteResponse() {
		// Only a result from the current reconcile still has the task's state.
		return last.fromEarlierReconcile
	}
	return !dec.Now.Before(last.At.Add(maxBackoff))
}

// nextDuplicateCancel returns when to repeat a request to cancel a duplicate, or the zero time if none is pending.
func (dec *decision) nextDuplicateCancel() time.Time {
	if !dec.canCancelDuplicates() {
		return time.Time{}
	}

	var next time.Time
	for _, duplicate := range dec.status.Delivery.Duplicates {
		last := dec.Calls[CallKey{wire.CancelTask, duplicate.TaskID}]
		if last != nil && duplicate.Cancellation == "" {
			next = earliest(next, last.At.Add(maxBackoff))
		}
	}
	return next
}

// duplicateAfterCancel returns the status entry for a duplicate, given the agent's response to the cancel request.
func duplicateAfterCancel(taskID string, result *CallResult) v1alpha1.DuplicateTask {
	duplicate := v1alpha1.DuplicateTask{TaskID: taskID, Cancellation: v1alpha1.CancellationRefused}
	if result.Task != nil {
		duplicate.State = result.Task.State
	}

	tooLate := duplicate.State.Terminal() && duplicate.State != v1alpha1.TaskStateCanceled
	if result.Outcome == wire.Accepted && !tooLate {
		duplicate.Cancellation = v1alpha1.CancellationAccepted
	}
	return duplicate
}

// addDuplicate lists a task that the agent shouldn't have created. Tasks beyond maxDuplicates aren't canceled.
func (s *statusDraft) addDuplicate(taskID string) {
	listed := slices.ContainsFunc(s.Delivery.Duplicates, func(d v1alpha1.DuplicateTask) bool {
		return d.TaskID == taskID
	})
	if taskID == s.TaskID || listed || len(s.Delivery.Duplicates) >= maxDuplicates {
		return
	}

	s.Delivery.Duplicates = append(s.Delivery.Duplicates, v1alpha1.DuplicateTask{TaskID: taskID})
}
