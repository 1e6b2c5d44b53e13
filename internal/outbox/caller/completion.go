// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package caller

import (
	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// This file keeps a completion from the decision until a further poll agrees, if the agent's word isn't reliable.

// NeedsConfirmation reports whether the task in a result has to be polled before the decision may see it. If the result
// is itself from a poll, the further poll replaces it. Otherwise [ConfirmedTask] combines the two.
func NeedsConfirmation(result wire.Result) bool {
	return result.Task != nil && result.Task.UnreliableCompletion
}

// ConfirmedTask returns what to believe about a task that seems to have completed. If the poll has failed, polled is
// nil, and the task counts as submitted, so that the job's regular polls find out. That state is no news about a task
// that has begun, whereas "working" would make a question that the task still shows look like a new one.
func ConfirmedTask(task, polled *wire.Task) *wire.Task {
	if polled == nil {
		return &wire.Task{
			ID:                task.ID,
			ContextID:         task.ContextID,
			State:             v1alpha1.TaskStateSubmitted,
			History:           task.History,
			OtherTasksHistory: task.OtherTasksHistory,
			UserMessages:      task.UserMessages,
		}
	}

	if polled.State != task.State {
		return polled
	}
	return task // only the response to a message has the artifacts
}
