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
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
)

// This file reads a job's task from its agent.

// fetchTimeout bounds one GetTask call.
const fetchTimeout = 2 * time.Minute

// connectForTask returns a client for the agent that has a job's task, and its RemoteAgent. The caller must close it.
func (p *plugin) connectForTask(
	ctx context.Context, d *v1alpha1.Delegation,
) (*agentclient.Client, *v1alpha1.RemoteAgent, error) {
	if d.Status.TaskID == "" {
		return nil, nil, fmt.Errorf("%s has no task", d.Name)
	}

	ra, err := p.getAgent(ctx, d.AgentKey().String())
	if err != nil {
		return nil, nil, fmt.Errorf("%w; ask the agent's owner for task %s", err, printableTaskID(d))
	}

	agent, err := p.connectToAgent(ctx, ra, "It reads task "+printableTaskID(d)+".")
	return agent, ra, err
}

// getTask reads a job's task. The result has a task unless there is an error.
func getTask(
	ctx context.Context, agent *agentclient.Client, d *v1alpha1.Delegation, options agentclient.CallOptions,
) (wire.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()

	options.Session = d.Status.Delivery.Session
	return checkTask(agent.With(options).GetTask(ctx, d.Status.TaskID), d)
}

// checkTask returns an error unless a result has a job's task.
func checkTask(result wire.Result, d *v1alpha1.Delegation) (wire.Result, error) {
	switch {
	case result.Outcome == wire.Absent:
		return result, fmt.Errorf("the agent no longer has task %s, or doesn't show it to these credentials",
			printableTaskID(d))
	case result.Task == nil:
		return result, fmt.Errorf("the agent didn't return the task (%s); ask the agent's owner for task %s",
			screen.CallResult(result), printableTaskID(d))
	case belongsToAnotherJob(result.Task, d):
		return result, fmt.Errorf("the agent's task %s now belongs to another job", printableTaskID(d))
	default:
		return result, nil
	}
}

func printableTaskID(d *v1alpha1.Delegation) string {
	return screen.Line(d.Status.TaskID, 200)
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
