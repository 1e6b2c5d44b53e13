// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"

	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/outbox/caller"
)

// This file polls a task, and confirms a completion that is unreliable. See caller.NeedsConfirmation.

// pollTask polls a task, and does so again if the first result needs a confirmation.
func pollTask(ctx context.Context, agent *agentclient.Client, task outbox.TaskIdentity, id string) wire.Result {
	result := agent.GetTask(ctx, id)
	if caller.NeedsConfirmation(result) {
		result = agent.GetTask(ctx, id)
	}
	return task.Check(result)
}

// pollProgress is like pollTask, but leaves out the history while the task runs, or asks the known question.
func pollProgress(
	ctx context.Context, agent *agentclient.Client, task outbox.TaskIdentity, id string, known wire.QuestionMark,
) wire.Result {
	result := agent.GetProgress(ctx, id, known)
	if caller.NeedsConfirmation(result) || task.NeedsHistory(result.Task) {
		return pollTask(ctx, agent, task, id)
	}
	return task.Check(result)
}

// confirmCompletion returns the result of a message or a lookup, with a task that the decision can believe.
func confirmCompletion(ctx context.Context, agent *agentclient.Client, result wire.Result) wire.Result {
	if caller.NeedsConfirmation(result) {
		result.Task = caller.ConfirmedTask(result.Task, agent.GetTask(ctx, result.Task.ID).Task)
	}
	return result
}
