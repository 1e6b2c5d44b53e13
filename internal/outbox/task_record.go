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

// TaskRecord distinguishes a Delegation's task from another task with the same id. Some agents number their tasks, and
// start again at 1 after a restart. A poll or a cancellation would then reach somebody else's task.
type TaskRecord struct {
	// ContextID is the contextId in the status; empty if there is none.
	ContextID string
	// MessageIDs are the ids of the messages that the operator has sent to the task.
	MessageIDs []string
}

// ReadTaskRecord returns the TaskRecord of the task that d has started or continues.
func ReadTaskRecord(d *v1alpha1.Delegation, related Related) TaskRecord {
	own := record.Read(d)
	r := TaskRecord{ContextID: d.Status.ContextID, MessageIDs: []string{own.SentMessageID()}}
	if job := related.Job; job != nil && job.TaskID == own.Address(related.Targets, false).TaskID {
		r.ContextID = cmp.Or(r.ContextID, job.ContextID)
		r.MessageIDs = append(r.MessageIDs, job.SentMessageID)
	}
	if related.Replier != nil {
		r.MessageIDs = append(r.MessageIDs, related.Replier.MessageID)
	}
	return r
}

// Check returns ex unchanged, unless it shows another task under the same id. Then the agent doesn't have the
// Delegation's task: the outcome is Absent with the code ForeignTask, and nothing of the other task is passed on.
func (r TaskRecord) Check(ex wire.Result) wire.Result {
	if ex.Task == nil || !r.isAnother(ex.Task) {
		return ex
	}
	return wire.Result{Outcome: wire.Absent, Code: wire.CodeTaskMismatch, Detail: fmt.Sprintf(
		"the agent shows another task under the id %s: its contextId is not %q, and its history does not have message %s",
		ex.Task.ID, r.ContextID, r.MessageIDs[0])}
}

// isAnother reports whether a task has another contextId and a history without any of the messages. A missing contextId
// or history proves nothing.
func (r TaskRecord) isAnother(t *wire.Task) bool {
	shown := slices.Concat(t.History, t.OtherTasksHistory)
	return r.ContextID != "" && t.ContextID != "" && t.ContextID != r.ContextID && len(shown) > 0 &&
		!slices.ContainsFunc(r.MessageIDs, func(id string) bool { return slices.Contains(shown, id) })
}
