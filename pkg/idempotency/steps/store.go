// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package steps

import (
	"context"
	"encoding/json"

	"github.com/a2aproject/a2a-go/v2/a2a"
)

// Store holds the steps of tasks and is safe for concurrent use. Test an implementation with storetest.Steps.
type Store interface {
	// Record atomically adds the step, or only its result if the stored step has none. It returns the stored step.
	Record(ctx context.Context, task a2a.TaskID, step Step) (Step, error)
	// Delete removes a task's steps. Call it only after the task's terminal state is stored.
	// sqltasks.Store.Sweep calls it for each task that expires.
	Delete(ctx context.Context, task a2a.TaskID) error
}

// Step is the record of one step. Its JSON must not be modified.
type Step struct {
	// Number is the step's position in the task, starting at 1.
	Number int
	// Name is the name passed to [Do].
	Name string
	// Input is the input of the first attempt.
	Input json.RawMessage
	// Result is nil until the step has finished. The side effect of an unfinished step is in doubt.
	Result json.RawMessage
}
