// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"context"
	"maps"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
)

// This file waits for the tasks of a trial, and cancels those that don't end by themselves. A cancellation is the last
// resort: at BeeAI 0.1.85, a single one makes every later task fail until the agent restarts.

// startedTask is what a trial knows about a task that it has created.
type startedTask struct {
	// latest is the task as the agent last showed it. It is zero if the agent has only named the task.
	latest wire.Task
	// deadline is when the task has outlasted the timeout.
	deadline time.Time
	// polled is true once a poll has returned the task.
	polled bool
}

// track returns the record of a task, and starts the task's timeout if it is new.
func (t *Trial) track(id string) *startedTask {
	if t.tasks[id] == nil {
		t.tasks[id] = &startedTask{deadline: time.Now().Add(t.options.Timeout)}
	}
	return t.tasks[id]
}

// awaitTasks polls each task at least once, and until it has ended, asks, or has outlasted the timeout.
func (t *Trial) awaitTasks(ctx context.Context) {
	for _, id := range t.TaskIDs() {
		task := t.tasks[id]

		_ = wait.PollUntilContextCancel(ctx, pollInterval, true, func(ctx context.Context) (bool, error) {
			t.getTask(ctx, id)
			return task.latest.State.Terminal() || task.needsCancellation(), nil
		})
	}
}

// needsCancellation reports whether an unfinished task asks, or has outlasted the timeout.
func (s *startedTask) needsCancellation() bool {
	return s.latest.State.Interrupted() || time.Now().After(s.deadline)
}

// TaskIDs returns the sorted IDs of all tasks that the trial has created.
func (t *Trial) TaskIDs() []string {
	return slices.Sorted(maps.Keys(t.tasks))
}

// MessageID returns the id of the harmless message, by which a user can find a task that the agent didn't report.
func (t *Trial) MessageID() string {
	return t.messageID
}

// CleanUp cancels one of the trial's tasks if that is necessary, and describes the outcome.
func (t *Trial) CleanUp(ctx context.Context, id string) (outcome string, ended bool) {
	task := t.tasks[id]
	if state := task.latest.State; state.Terminal() {
		return "ended as " + string(state), true
	}
	if !task.needsCancellation() {
		return "the probe stopped waiting for it, so it may still run", false
	}

	return t.cancelTask(ctx, id)
}

func (t *Trial) cancelTask(ctx context.Context, id string) (outcome string, ended bool) {
	ctx, cancel := context.WithTimeout(ctx, t.options.Timeout)
	defer cancel()

	var result wire.Result
	hasEnded := func() bool { return result.Task != nil && result.Task.State.Terminal() }

	_ = wait.ExponentialBackoffWithContext(ctx, retryBackoff, func(ctx context.Context) (bool, error) {
		result = t.client.CancelTask(ctx, id)
		if result.Task == nil { // some agents report an error for a task that has ended
			result.Task = t.client.GetTask(ctx, id).Task
		}
		return hasEnded() || result.Outcome == wire.Absent || result.Outcome == wire.Refused, nil
	})

	switch {
	case hasEnded():
		return "ended as " + string(result.Task.State), true
	case result.Outcome == wire.Absent:
		return "the agent no longer has it", true
	case result.Outcome == wire.Accepted:
		return "the agent is canceling it", false
	}
	return "the agent didn't cancel it (" + screen.CallResult(result) + "), so it may still run", false
}
