// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package steps lets a task continue after a crash without repeating its effects.
// An agent made by idempotency.New calls idempotency.Step, which needs neither a [Store] nor a [Run].
//
// Write the task as a sequence of calls to [Do], and run it from the top after a restart. A finished step returns its
// recorded result. An interrupted step runs again with its recorded input and the same key, a2a:<taskId>:step:<n>.
// Pass that key to every API that accepts an idempotency key: only the API can make the second call harmless.
//
// Code between steps must reach the same steps in the same order each time. Put anything that can vary, such as a
// language model's plan, into a step.
package steps

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
)

// ErrDiverged means that the task recorded a step with another name at this position.
var ErrDiverged = errors.New("steps: the code doesn't match the recorded steps")

// Key returns the idempotency key of a task's step.
func Key(task a2a.TaskID, number int) string { return fmt.Sprintf("a2a:%s:step:%d", task, number) }

// Run is one pass over a task's steps. It isn't safe for concurrent use, and steps can't be nested.
type Run struct {
	store    Store
	task     a2a.TaskID
	finished int
	// attempted is the last step that Do was asked for. It has failed if its number is above finished.
	attempted Step
}

// NewRun returns a run whose next step is number 1.
func NewRun(store Store, task a2a.TaskID) *Run { return &Run{store: store, task: task} }

// Do records the run's next step, calls action and records the result. If the step has a result, Do only returns it.
// Input and result always pass through JSON, so the first run sees the same values as a replay.
//
// After an error the step stays unfinished, because it may have had its effect. The run can then only try the same
// step again, with the same name and input, and Do refuses any other step. To go on after an expected failure, action
// has to return that failure as part of its result.
func Do[In, Out any](
	ctx context.Context, run *Run, name string, input In,
	action func(ctx context.Context, key string, input In) (Out, error),
) (result Out, err error) {
	step := Step{Number: run.finished + 1, Name: name}
	if step.Input, err = json.Marshal(input); err != nil {
		return result, fmt.Errorf("encode the input of step %q: %w", name, err)
	}
	if last := run.attempted; last.Number == step.Number && (last.Name != name || !bytes.Equal(last.Input, step.Input)) {
		return result, fmt.Errorf("can't run step %q, because step %q is unfinished: try that step again with the same "+
			"input, or have it return an expected failure as part of its result", name, last.Name)
	}
	run.attempted = step
	if step, err = run.store.Record(ctx, run.task, step); err != nil {
		return result, fmt.Errorf("record step %q: %w", name, err)
	}
	if step.Name != name {
		return result, fmt.Errorf("%w: step %d was %q and is now %q", ErrDiverged, step.Number, step.Name, name)
	}
	if step.Result == nil {
		var recorded In
		if err := json.Unmarshal(step.Input, &recorded); err != nil {
			return result, fmt.Errorf("decode the input of step %q: %w", name, err)
		}
		output, err := action(ctx, Key(run.task, step.Number), recorded)
		if err != nil {
			return result, err
		}
		// The effect has happened, so record it even if the task was canceled.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
		defer cancel()
		if step.Result, err = json.Marshal(output); err == nil {
			step, err = run.store.Record(ctx, run.task, step)
		}
		if err != nil {
			return result, fmt.Errorf("record the result of step %q: %w", name, err)
		}
	}
	if err := json.Unmarshal(step.Result, &result); err != nil {
		return result, fmt.Errorf("decode the result of step %q: %w", name, err)
	}
	run.finished++
	return result, nil
}
