// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// The write conflicts if a reply has claimed the question at the last moment.
func TestTheCancellationOfATimedOutQuestionIsWrittenBeforeItIsRequested(t *testing.T) {
	w := newWorld(t)
	w.Delegation.Spec.InputTimeout.Duration = time.Hour
	w.AskQuestion()
	w.SetClock(time.Hour + time.Second)
	w.AddTaskCall(wire.GetTask, defaultTaskID, pollResult(askingTask(firstQuestion)))

	got := w.Decide()

	assert.Equal(t, "the cancellation", got.Status.Delivery.Cancellation, v1alpha1.CancellationRequested)
	assert.Equal(t, "the next call", got.Call.Operation, wire.CancelTask)
}
