// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"fmt"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/results"
)

// saveFromAgent writes the results that the job's task has at the agent.
func (a *artifactsCommand) saveFromAgent(ctx context.Context, d *v1alpha1.Delegation) error {
	agent, _, err := a.connectForTask(ctx, d)
	if err != nil {
		return fmt.Errorf("--from-agent: %w", err)
	}
	defer agent.Close()

	result, err := getTask(ctx, agent, d, agentclient.CallOptions{})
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
			printableTaskID(d))
	}
	return err
}
