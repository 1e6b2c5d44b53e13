// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"context"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
)

// This file cancels the tasks that a trial has left at the agent.

// TaskIDs returns the sorted IDs of all tasks that the trial has created.
func (t *Trial) TaskIDs() []string {
	return sets.List(t.tasks)
}

// MessageID returns the id of the harmless message, by which a user can find a task that the agent didn't report.
func (t *Trial) MessageID() string {
	return t.messageID
}

// CancelTask cancels a task, and describes the outcome.
func (t *Trial) CancelTask(ctx context.Context, id string) (outcome string, ended bool) {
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
