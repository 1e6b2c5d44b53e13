// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package steps lets a task resume after a crash without repeating its side effects.
// An agent returned by idempotency.New calls idempotency.Step instead, which needs neither a [Store] nor a [Run].
//
// Write the task as a sequence of calls to [Do], and run it from the top after a restart. A finished step replays its
// recorded result. An interrupted step runs again with its recorded input and the same key, a2a:<taskId>:step:<n>.
// Pass that key to every API that accepts an idempotency key: only the API can make the second call harmless.
// The key doesn't cover a retry in a new task. For that, pass a business key instead, such as refund:order-17.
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

const recordTimeout = 10 * time.Second

// ErrDiverged means that the task recorded a step with a different name at this position.
var ErrDiverged = errors.New("steps: the code doesn't match the recorded steps")

// Key returns the idempotency key of a step, a2a:<taskId>:step:<n>. Steps are numbered from 1.
func Key(task a2a.TaskID, number int) string { return fmt.Sprintf("a2a:%s:step:%d", task, number) }

// Run is one pass over a task's steps. It isn't safe for concurrent use, and steps can't be nested.
type Run struct {
	store    Store
	task     a2a.TaskID
	finished int
	// attempted is the step most recently passed to Do. It has failed if its number is greater than finished.
	attempted Step
}

// NewRun returns a run whose next step is number 1.
func NewRun(store Store, task a2a.TaskID) *Run { return &Run{store: store, task: task} }

// Do records the run's next step, calls action and records the result. If the step already has a result, Do replays it.
// The input and the result always round-trip through JSON, so the first run sees the same values as a replay.
// Do returns [ErrDiverged] if the recorded step has a different name.
//
// After an error the step stays unfinished, because its side effect is in doubt. The run can then only retry it with
// the same name and input, and Do rejects any other step. To continue after an expected failure, action must return
// the failure as part of its result.
func Do[In, Out any](
	ctx context.Context, run *Run, name string, input In,
	action func(ctx context.Context, key string, input In) (Out, error),
) (Out, error) {
	var result Out

	step, err := run.begin(ctx, name, input)
	if err != nil {
		return result, err
	}

	if step.Result == nil {
		step, err = execute(ctx, run, step, action)
		if err != nil {
			return result, err
		}
	}

	if err := json.Unmarshal(step.Result, &result); err != nil {
		return result, fmt.Errorf("decode the result of step %q: %w", name, err)
	}

	run.finished++
	return result, nil
}

// begin records the next step and returns the stored one, which may come from an earlier run.
func (r *Run) begin(ctx context.Context, name string, input any) (Step, error) {
	encoded, err := json.Marshal(input)
	if err != nil {
		return Step{}, fmt.Errorf("encode the input of step %q: %w", name, err)
	}
	step := Step{Number: r.finished + 1, Name: name, Input: encoded}

	last := r.attempted
	lastFailed := last.Number == step.Number
	isRetry := last.Name == name && bytes.Equal(last.Input, step.Input)
	if lastFailed && !isRetry {
		return Step{}, fmt.Errorf("can't run step %q while step %q is unfinished: retry that step with the same "+
			"input, or have it return an expected failure as part of its result", name, last.Name)
	}
	r.attempted = step

	stored, err := r.store.Record(ctx, r.task, step)
	if err != nil {
		return Step{}, fmt.Errorf("record step %q: %w", name, err)
	}
	if stored.Name != name {
		return Step{}, fmt.Errorf("%w: step %d was %q and is now %q", ErrDiverged, stored.Number, stored.Name, name)
	}
	return stored, nil
}

// execute calls action with the step's recorded input, and returns the step with its recorded result.
func execute[In, Out any](
	ctx context.Context, run *Run, step Step, action func(context.Context, string, In) (Out, error),
) (Step, error) {
	var input In
	if err := json.Unmarshal(step.Input, &input); err != nil {
		return Step{}, fmt.Errorf("decode the input of step %q: %w", step.Name, err)
	}

	output, err := action(ctx, Key(run.task, step.Number), input)
	if err != nil {
		return Step{}, err
	}

	step.Result, err = json.Marshal(output)
	if err != nil {
		return Step{}, fmt.Errorf("encode the result of step %q: %w", step.Name, err)
	}

	// The side effect has happened, so record it even if the task was canceled.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()

	stored, err := run.store.Record(ctx, run.task, step)
	if err != nil {
		return Step{}, fmt.Errorf("record the result of step %q: %w", step.Name, err)
	}
	return stored, nil
}
