// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package caller

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestResponseTakesOnlyTheGroundsOfItsOwnQuestion(t *testing.T) {
	tests := map[string]struct {
		polledQuestion string
		want           string
	}{
		"from a poll with that question":   {polledQuestion: "Restart?", want: "It leaks."},
		"from a poll that omits questions": {want: "It leaks."},
		"not from a poll with another one": {polledQuestion: "Delete?"},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			task := &wire.Task{State: v1alpha1.TaskStateInputRequired, Message: "Restart?"}

			CopyGrounds(task, &wire.Task{State: task.State, Message: tc.polledQuestion, LastWords: "It leaks."})

			assert.Same(t, "the last words", task.LastWords, tc.want)
		})
	}
}
