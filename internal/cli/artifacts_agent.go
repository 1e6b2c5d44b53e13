// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/results"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
)

// fetchTimeout bounds the GetTask call of --from-agent.
const fetchTimeout = 2 * time.Minute

// saveFromAgent writes the results that the job's task has at the agent.
func (a *artifactsCommand) saveFromAgent(ctx context.Context, d *v1alpha1.Delegation) error {
	result, err := a.getTask(ctx, d)
	if err != nil {
		return fmt.Errorf("--from-agent: %w", err)
	}
	if taskState := result.Task.State; taskState != v1alpha1.TaskStateCompleted {
		a.note("warning: the task is in %s, so these aren't the results of completed work.", taskState)
	}

	parts := results.Collect(&result, results.EarlierTurns(&d.Status))
	err = a.save(withFileNames(nameArtifacts(results.Describe(parts))), func(i int) ([]byte, error) {
		if parts[i].URL != "" {
			return nil, results.ErrLink
		}
		return parts[i].Content, nil
	})

	if result.Task.UnreadArtifactCount() > 0 {
		return fmt.Errorf("the agent's response is too large to be read completely: ask the agent's owner for task %s",
			screen.Line(d.Status.TaskID, 200))
	}
	return err
}

// getTask reads a job's task from its agent. The result has a task unless there is an error.
func (a *artifactsCommand) getTask(ctx context.Context, d *v1alpha1.Delegation) (wire.Result, error) {
	if d.Status.TaskID == "" {
		return wire.Result{}, fmt.Errorf("%s has no task", d.Name)
	}
	taskID := screen.Line(d.Status.TaskID, 200)

	ra, err := a.getAgent(ctx, d.AgentKey().String())
	if err != nil {
		return wire.Result{}, fmt.Errorf("%w; ask the agent's owner for task %s", err, taskID)
	}

	agent, err := a.connectToAgent(ctx, ra, "It reads task "+taskID+".")
	if err != nil {
		return wire.Result{}, err
	}
	defer agent.Close()

	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()

	result := agent.With(agentclient.CallOptions{Session: d.Status.Delivery.Session}).GetTask(ctx, d.Status.TaskID)
	if result.Task == nil {
		return wire.Result{}, fmt.Errorf("the agent didn't return the task (%s); ask the agent's owner for task %s",
			screen.CallResult(result), taskID)
	}
	if belongsToAnotherJob(result.Task, d) {
		return wire.Result{}, fmt.Errorf("the agent's task %s now belongs to another job, so nothing was saved", taskID)
	}
	return result, nil
}

// belongsToAnotherJob reports whether a task is in another context than the job, and doesn't contain the job's message.
// An agent that numbers its tasks may reuse their IDs after a restart.
func belongsToAnotherJob(task *wire.Task, d *v1alpha1.Delegation) bool {
	if d.Status.ContextID == "" || task.ContextID == "" {
		return false
	}
	if wire.NormalizeContextID(task.ContextID) == wire.NormalizeContextID(d.Status.ContextID) {
		return false
	}

	job := record.Read(d)
	return !slices.Contains(task.History, job.SentMessageID())
}
