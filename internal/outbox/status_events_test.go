// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestTheEventForAQuestionIsAWarningThatQuotesIt(t *testing.T) {
	w := newWorld(t)
	w.JournalAttempt(1)
	w.RespondWithTask(wire.SendMessage, defaultTaskID, v1alpha1.TaskStateInputRequired)

	event := nextStep[Update](w).Event

	if event == nil {
		t.Fatal("the update has no Event, want one for the question")
	}
	assert.Equal(t, "Warning", event.Warning, true)
	assert.Contains(t, "the Event's message", event.Message, firstQuestion)
}
