// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/results"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
)

// fetchTimeout bounds each call of --from-agent.
const fetchTimeout = 2 * time.Minute

// saveFromAgent writes the results that the job's task has at the agent.
func (a *artifactsCommand) saveFromAgent(ctx context.Context, d *v1alpha1.Delegation) error {
	ex, err := a.getTask(ctx, d)
	if err != nil {
		return fmt.Errorf("--from-agent: %w", err)
	}
	parts := results.Collect(&ex)
	err = a.save(results.Describe(parts), func(i int) ([]byte, error) {
		if parts[i].URL != "" {
			return nil, results.ErrLink
		}
		return parts[i].Content, nil
	})
	if ex.Task.UnreadArtifactCount() > 0 {
		return fmt.Errorf("the agent's response is too large to be read completely: ask the agent's owner for task %s",
			screen.Line(d.Status.TaskID, 200))
	}
	return err
}

// getTask reads a job's task at its agent. The exchange has a task unless there is an error.
func (a *artifactsCommand) getTask(ctx context.Context, d *v1alpha1.Delegation) (none wire.Result, _ error) {
	if d.Status.TaskID == "" {
		return none, fmt.Errorf("%s has no task", d.Name)
	}
	askOwner := "ask the agent's owner for task " + screen.Line(d.Status.TaskID, 200)
	ra, err := a.getAgent(ctx, d.AgentKey().String())
	if err != nil {
		return none, fmt.Errorf("%w; %s", err, askOwner)
	}
	c, err := a.connectToAgent(ctx, ra, fetchTimeout)
	if err != nil {
		return none, fmt.Errorf("%w; %s", err, askOwner)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	ex := c.With(agentclient.CallOptions{Session: d.Status.Delivery.Session}).GetTask(ctx, d.Status.TaskID)
	if ex.Task == nil {
		return none, fmt.Errorf("the agent didn't return the task to this machine (%s); %s", describeExchange(ex), askOwner)
	}
	return ex, nil
}
