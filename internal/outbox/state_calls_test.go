// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestDropSnapshotsKeepsOnlyTheResponseToTheMessage(t *testing.T) {
	send := CallKey{Operation: wire.SendMessage}
	poll := CallKey{Operation: wire.GetTask, TaskID: defaultTaskID}
	calls := Calls{}
	for _, key := range []CallKey{send, poll} {
		calls.Add(key, &CallResult{Result: wire.Result{Outcome: wire.Accepted, Task: &wire.Task{ID: defaultTaskID}}}, start)
	}

	calls.DropSnapshots()

	if calls[send].Task == nil {
		t.Error("the response to the message has no task, want it kept")
	}
	assert.Equal(t, "the poll's task", calls[poll].Task, nil)
}

func TestResponseBeyondTheBudgetKeepsItsTask(t *testing.T) {
	tests := map[string]struct {
		reply     bool
		wantState v1alpha1.TaskState
	}{
		"a job's task is polled again": {
			wantState: v1alpha1.TaskStateSubmitted,
		},
		"the response to a reply keeps the task's terminal state": {
			reply:     true,
			wantState: v1alpha1.TaskStateCompleted,
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			task := taskIn(v1alpha1.TaskStateCompleted)
			task.Artifacts = []wire.Artifact{{Parts: []wire.ArtifactPart{{Content: make([]byte, 1<<20)}}}}
			result := CallResult{Result: wire.Result{Outcome: wire.Accepted, Task: task}}

			result.DropContent(test.reply)

			assert.Equal(t, "the task's id", result.Task.ID, defaultTaskID)
			assert.Equal(t, "the task's state", result.Task.State, test.wantState)
			assert.Equal(t, "ContentLost", result.ContentLost, true)
			if size := result.Size(); size > 4096 {
				t.Errorf("the result has %d bytes, want at most 4096", size)
			}
		})
	}
}

func TestCallsHaveAPayloadUntilItIsDropped(t *testing.T) {
	w := newWorld(t)

	w.Poll(taskIn(v1alpha1.TaskStateWorking))
	assert.Equal(t, "HasPayload after a poll", w.Calls.HasPayload(), true)

	w.Calls.DropPayload()
	assert.Equal(t, "HasPayload after DropPayload", w.Calls.HasPayload(), false)
}
