// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestSummaryOfATask(t *testing.T) {
	tests := map[string]struct {
		state   v1alpha1.TaskState
		store   v1alpha1.OutputStore
		message string
		want    string
	}{
		"shows the progress of a working task": {
			state:   v1alpha1.TaskStateWorking,
			message: "Reading the ledger",
			want:    "Reading the ledger",
		},
		"is empty if the task has no message": {
			state: v1alpha1.TaskStateWorking,
		},
		"doesn't show a result": {
			state:   v1alpha1.TaskStateCompleted,
			message: "The total is 42",
		},
		"shows a question on one line": {
			state:   v1alpha1.TaskStateInputRequired,
			message: "Row 7 is odd.\nPost it?",
			want:    "Row 7 is odd. Post it?",
		},
		"shows the end of a long question": {
			state:   v1alpha1.TaskStateInputRequired,
			message: strings.Repeat("row\n", 50) + "Post?",
			want:    "… Post?",
		},
		"shows a failure": {
			state:   v1alpha1.TaskStateFailed,
			message: "Sorry. It is locked.",
			want:    "Sorry. It is locked.",
		},
		"shows the beginning of a long failure": {
			state:   v1alpha1.TaskStateFailed,
			message: strings.Repeat("ü", 99),
			want:    strings.Repeat("ü", 58) + "…",
		},
		"names the task as the cause of a failure without a message": {
			state: v1alpha1.TaskStateFailed,
			want:  "the task has failed",
		},
		"names the task as the cause of a rejection without a message": {
			state: v1alpha1.TaskStateRejected,
			want:  "the task was rejected",
		},
		"says that the agent has canceled the task": {
			state: v1alpha1.TaskStateCanceled,
			want:  "canceled by the agent",
		},
		"asks for credentials if the agent doesn't say why it waits": {
			state: v1alpha1.TaskStateAuthRequired,
			want:  "the task is waiting for credentials",
		},
		"omits the agent's progress if results aren't stored": {
			state:   v1alpha1.TaskStateWorking,
			store:   v1alpha1.OutputNone,
			message: "The total is 42",
		},
		"shows a failure even if results aren't stored": {
			state:   v1alpha1.TaskStateFailed,
			store:   v1alpha1.OutputNone,
			message: "It is locked.",
			want:    "It is locked.",
		},
		"omits the agent's words if results go to a bucket": {
			state:   v1alpha1.TaskStateFailed,
			store:   v1alpha1.OutputBucket,
			message: "The total is 42",
			want:    "the task has failed",
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.BindTask(v1alpha1.TaskStateSubmitted)
			w.Delegation.Spec.Output.Store = test.store

			status := statusWithTask(w, test.state, test.message)

			assert.Equal(t, "the summary", status.Summary, test.want)
		})
	}
}

func TestConditionsDoNotQuoteAResult(t *testing.T) {
	w := newWorld(t)
	w.BindTask(v1alpha1.TaskStateSubmitted)

	status := statusWithTask(w, v1alpha1.TaskStateCompleted, "The total is 42")

	for _, condition := range status.Conditions {
		assert.Omits(t, "the condition "+condition.Type, condition.Message, "42")
	}
}

// statusWithTask returns the status after a poll has shown the task in a state, with the agent's message.
func statusWithTask(w *world, state v1alpha1.TaskState, message string) v1alpha1.DelegationStatus {
	task := &wire.Task{
		ID:           defaultTaskID,
		State:        state,
		Message:      message,
		MessageParts: []wire.ArtifactPart{{Text: true, Content: []byte(message)}},
	}

	dec := jobDecision{newDecision(w.state())}
	draft := dec.newDraft()
	dec.setTask(draft, &CallResult{Operation: wire.GetTask, At: start, Result: wire.Result{Task: task}}, "")

	return draft.DelegationStatus
}
