// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// TaskIdentity distinguishes a Delegation's task from another task with the same ID. An agent that numbers its tasks
// may start again at 1 after a restart, and a poll or a cancel request would then reach someone else's task. See
// TestRecycledTaskID.
type TaskIdentity struct {
	// ContextID is the task's contextId as recorded in the status. It is empty if none is known.
	ContextID string

	// MessageIDs are the IDs of the messages that the operator has sent to the task, starting with the Delegation's own.
	MessageIDs []string
}

// NewTaskIdentity returns the TaskIdentity of the task that a Delegation has started or continues.
func NewTaskIdentity(delegation *v1alpha1.Delegation, related Related) TaskIdentity {
	own := record.Read(delegation)
	taskRecord := TaskIdentity{
		ContextID:  delegation.Status.ContextID,
		MessageIDs: []string{own.SentMessageID()},
	}

	job := related.Job
	if job != nil && job.TaskID == own.Envelope(related.Targets, false).TaskID {
		taskRecord.ContextID = cmp.Or(taskRecord.ContextID, job.ContextID)
		taskRecord.MessageIDs = append(taskRecord.MessageIDs, job.SentMessageID)
	}

	if related.ClaimingReply != nil {
		taskRecord.MessageIDs = append(taskRecord.MessageIDs, related.ClaimingReply.MessageID)
	}
	return taskRecord
}

// Check returns the result unchanged, unless it contains a different task under the same ID. In that case the agent no
// longer has the Delegation's task, so Check returns [wire.Absent] with [wire.CodeTaskMismatch] and none of the other
// task's data.
func (r TaskIdentity) Check(result wire.Result) wire.Result {
	if result.Task == nil || !r.isMismatch(result.Task) {
		return result
	}

	return wire.Result{
		Outcome: wire.Absent,
		Code:    wire.CodeTaskMismatch,
		Detail: fmt.Sprintf("the agent returned another task with the id %s: "+
			"its contextId is not %q, and its history does not have message %s",
			result.Task.ID, r.ContextID, r.MessageIDs[0]),
	}
}

// NeedsHistory reports whether only the whole history of a shortened task can show that it is the Delegation's.
func (r TaskIdentity) NeedsHistory(task *wire.Task) bool {
	return task != nil && task.Shortened && knownToDiffer(r.ContextID, task.ContextID)
}

// isMismatch reports whether a task has both a different contextId and a history without any of the messages. A missing
// contextId or history proves nothing.
func (r TaskIdentity) isMismatch(task *wire.Task) bool {
	if !knownToDiffer(r.ContextID, task.ContextID) {
		return false
	}

	history := slices.Concat(task.History, task.OtherTasksHistory)
	hasOwnMessage := slices.ContainsFunc(r.MessageIDs, func(id string) bool {
		return slices.Contains(history, id)
	})
	return len(history) > 0 && !hasOwnMessage
}
