// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestASlowSendLooksForItsMessage(t *testing.T) {
	tests := map[string]struct {
		given    func(*world)
		wantCall wire.Operation
	}{
		"a job searches the agent's tasks": {
			given:    func(*world) {},
			wantCall: wire.ListTasks,
		},
		"a reply searches the task that it continues": {
			given:    func(w *world) { w.ReplyToQuestion() },
			wantCall: wire.SearchTask,
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			test.given(w)
			w.JournalAttempt(1)
			w.SetAttemptDeadline(2 * deadlineExtension)
			w.ResponseDeadline = start.Add(time.Hour)
			w.SetClock(deadlineExtension + time.Second)
			w.Apply(updateWhileSending(w))

			step := NextWhileSending(w.state())

			assert.Equal(t, "the next step", describeStep(step), string(test.wantCall))
		})
	}
}
