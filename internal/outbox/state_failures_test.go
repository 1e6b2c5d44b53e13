// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestTheCountOfFailedAttempts(t *testing.T) {
	tests := map[string]struct {
		taskReturnedBy wire.Operation
		wantCount      int
	}{
		"is reset by an attempt that returns the task": {taskReturnedBy: wire.SendMessage},
		"is reset by a lookup that finds the task":     {taskReturnedBy: wire.ListTasks},
		"is kept after a poll, which precedes each attempt of a reply": {
			taskReturnedBy: wire.GetTask,
			wantCount:      3,
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			failures := Failures{Count: 3}
			result := wire.Result{Outcome: wire.Accepted, Task: taskIn(v1alpha1.TaskStateWorking)}

			failures.Observe(&CallResult{Operation: test.taskReturnedBy, Result: result})

			assert.Equal(t, "the count", failures.Count, test.wantCount)
		})
	}
}
