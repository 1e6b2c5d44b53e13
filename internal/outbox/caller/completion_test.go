// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package caller

import (
	"os"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/decode"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestOnlyLangGraphsCompletionNeedsAConfirmation(t *testing.T) {
	for name, want := range map[string]bool{
		"langgraph-0.16-stopped-response": true,
		"langgraph-0.16-passed-interrupt": true,
		"langgraph-0.16-stopped-poll":     false,
		"adk-2.17-streamed":               false,
	} {
		t.Run(name, func(t *testing.T) {
			assert.Same(t, "NeedsConfirmation", NeedsConfirmation(readRecording(t, name)), want)
		})
	}
}

func TestTheResponseForAStoppedRun(t *testing.T) {
	response := readRecording(t, "langgraph-0.16-stopped-response").Task

	t.Run("gives way to a poll that disagrees", func(t *testing.T) {
		task := ConfirmedTask(response, readRecording(t, "langgraph-0.16-stopped-poll").Task)

		assert.Same(t, "state", task.State, v1alpha1.TaskStateCanceled)
		assert.Same(t, "artifacts", len(task.Artifacts), 0)
	})

	t.Run("counts as submitted if the poll fails", func(t *testing.T) {
		task := ConfirmedTask(response, nil)

		assert.Same(t, "state", task.State, v1alpha1.TaskStateSubmitted)
		assert.Same(t, "id", task.ID, response.ID)
	})

	t.Run("keeps its artifacts if the poll agrees", func(t *testing.T) {
		task := ConfirmedTask(response, &wire.Task{State: v1alpha1.TaskStateCompleted})

		assert.Same(t, "artifacts", len(task.Artifacts), 1)
	})
}

func readRecording(t *testing.T, name string) wire.Result {
	t.Helper()

	recorded, err := os.ReadFile("../../a2a/decode/testdata/" + name + ".json")
	if err != nil {
		t.Fatal(err)
	}
	return decode.TaskResult(gjson.ParseBytes(recorded), "")
}
