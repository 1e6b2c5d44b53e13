// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// This file cancels the further tasks that an agent has made of one message.

// planDuplicateCancel cancels further tasks that the agent made of the same message. The task that was bound first stays.
// It returns nil if nothing is to be done now.
func (dec *decision) planDuplicateCancel() Step {
	sent := dec.Calls[CallKey{Operation: wire.SendMessage}]
	hasBoundTask := !dec.record.IsReply() && dec.status.TaskID != ""
	if hasBoundTask && sent != nil && sent.Task != nil && sent.Task.ID != dec.status.TaskID {
		s := dec.newDraft()
		s.addDuplicate(sent.Task.ID) // the response to an earlier attempt was late
		if step := dec.planUpdateWithOutcome(s); step != nil {
			return step
		}
	}
	if dec.Agent.Problem != nil || dec.hasPassed(dec.releaseTime()) {
		return nil
	}
	for i, duplicate := range dec.status.Delivery.Duplicates {
		call := Call{Operation: wire.CancelTask, TaskID: duplicate.TaskID, Until: dec.releaseTime()}
		r := dec.Calls[call.Key()]
		switch {
		case duplicate.Cancellation != "":
		case r == nil, r.isFromEarlierPass && r.isDefiniteResponse(): // only a new response shows the state
			return call
		case r.isDefiniteResponse():
			s := dec.newDraft()
			s.Delivery.Duplicates[i] = describeDuplicate(duplicate.TaskID, r)
			return dec.planUpdate(s, nil)
		case !dec.Now.Before(r.At.Add(maxBackoff)):
			return call
		}
	}
	return nil
}

// nextDuplicateCancel is when the agent is asked again to cancel a duplicate task; zero for never.
func (dec *decision) nextDuplicateCancel() (next time.Time) {
	if dec.Agent.Problem != nil || dec.hasPassed(dec.releaseTime()) {
		return next
	}
	for _, duplicate := range dec.status.Delivery.Duplicates {
		if r := dec.Calls[CallKey{wire.CancelTask, duplicate.TaskID}]; r != nil && duplicate.Cancellation == "" {
			next = earliest(next, r.At.Add(maxBackoff))
		}
	}
	return next
}

// describeDuplicate says what the agent's response to a cancellation shows of a duplicate task.
func describeDuplicate(task string, r *CallResult) v1alpha1.DuplicateTask {
	d := v1alpha1.DuplicateTask{TaskID: task, Cancellation: v1alpha1.CancellationRefused}
	if r.Task != nil {
		d.State = r.Task.State
	}
	if r.Outcome == wire.Accepted && (!d.State.Terminal() || d.State == v1alpha1.TaskStateCanceled) {
		d.Cancellation = v1alpha1.CancellationAccepted
	}
	return d
}

// maxDuplicates is how many entries status.delivery.duplicates keeps.
const maxDuplicates = 100

// addDuplicate adds a task that the agent shouldn't have made. A task beyond maxDuplicates isn't canceled.
func (s *statusDraft) addDuplicate(task string) {
	isListed := slices.ContainsFunc(s.Delivery.Duplicates, func(d v1alpha1.DuplicateTask) bool { return d.TaskID == task })
	if task == s.TaskID || isListed || len(s.Delivery.Duplicates) >= maxDuplicates {
		return
	}
	s.Delivery.Duplicates = append(s.Delivery.Duplicates, v1alpha1.DuplicateTask{TaskID: task})
}
