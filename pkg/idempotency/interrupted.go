// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package idempotency

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2aevent"
	"github.com/a2aproject/a2a-go/v2/a2asrv/taskstore"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/sqltasks"
)

const interruptedText = "The agent restarted while it was working on this task. " +
	"The task wasn't run again, because some of its work may be done."

// listInterruptedTasks returns the tasks that the previous process didn't finish. A task that awaits a reply wasn't
// interrupted.
func listInterruptedTasks(
	ctx context.Context, tasks *sqltasks.Store, logger *slog.Logger,
) ([]*taskstore.StoredTask, error) {
	interrupted, err := tasks.All(ctx, a2a.TaskStateSubmitted, a2a.TaskStateWorking)
	if errors.Is(err, sqltasks.ErrUndecodable) {
		logger.Warn("can't read some interrupted tasks", "error", err)
	} else if err != nil {
		return nil, fmt.Errorf("list interrupted tasks: %w", err)
	}

	return interrupted, nil
}

// failInterruptedTasks fails the tasks that the previous process didn't finish. logger may be nil.
func failInterruptedTasks(ctx context.Context, tasks *sqltasks.Store, logger *slog.Logger) error {
	logger = cmp.Or(logger, slog.New(slog.DiscardHandler))

	interrupted, err := listInterruptedTasks(ctx, tasks, logger)
	if err != nil {
		return err
	}

	for _, stored := range interrupted {
		err := failTask(ctx, tasks, stored)
		if errors.Is(err, taskstore.ErrConcurrentModification) {
			continue // the previous process is still shutting down, and has updated the task
		}
		if err != nil {
			return fmt.Errorf("fail the interrupted task %s: %w", stored.Task.ID, err)
		}

		logger.Warn("failed an interrupted task, because Config.Resume isn't set", "task", stored.Task.ID)
	}
	return nil
}

// failTask keeps the task's history and artifacts, which show how far it got.
func failTask(ctx context.Context, tasks *sqltasks.Store, stored *taskstore.StoredTask) error {
	reason := a2a.NewMessageForTask(a2a.MessageRoleAgent, stored.Task, a2a.NewTextPart(interruptedText))
	event := a2a.NewStatusUpdateEvent(stored.Task, a2a.TaskStateFailed, reason)
	failed, err := a2aevent.ApplyShallowUpdate(stored.Task, event)
	if err != nil {
		return err
	}

	ctx = context.WithValue(ctx, taskOwnerKey{}, stored.User)
	_, err = tasks.Update(ctx, &taskstore.UpdateRequest{Task: failed, PrevVersion: stored.Version})
	return err
}
