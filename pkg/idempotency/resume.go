// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package idempotency

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
	"github.com/a2aproject/a2a-go/v2/a2asrv/taskstore"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/sqltasks"
)

// The backoff for a resumed task that exceeds the SDK's concurrency limit.
const (
	initialResumeBackoff = 50 * time.Millisecond
	maxResumeBackoff     = 5 * time.Second
)

// Context keys for a resumed task. The SDK offers no other way to pass values to the task store and the executor.
type (
	// taskOwnerKey holds the principal that owns the task.
	taskOwnerKey struct{}
	// firstMessageKey holds the task's id if the task resumes with its first message rather than with a reply.
	firstMessageKey struct{}
)

// resumeTasks lists the tasks that the previous process didn't finish, and restarts them in the background after the
// delay. logger may be nil.
func resumeTasks(
	ctx context.Context, sdk a2asrv.RequestHandler, tasks *sqltasks.Store, delay *resumeDelay, logger *slog.Logger,
) error {
	logger = cmp.Or(logger, slog.New(slog.DiscardHandler))

	interrupted, err := listInterruptedTasks(ctx, tasks, logger)
	if err != nil {
		return err
	}

	for _, stored := range interrupted {
		go func() {
			if err := delay.wait(ctx); err != nil {
				return
			}

			err := resumeTask(ctx, sdk, tasks, stored)
			if err != nil && ctx.Err() == nil {
				logger.Warn("can't resume a task", "task", stored.Task.ID, "error", err)
			}
		}()
	}
	return nil
}

// resumeTask reruns the executor with the caller's last message. It bypasses the table, which would treat that message
// as a duplicate.
func resumeTask(
	ctx context.Context, sdk a2asrv.RequestHandler, tasks *sqltasks.Store, stored *taskstore.StoredTask,
) error {
	message, isFirst := lastCallerMessage(stored.Task)
	if message == nil {
		return errors.New("the executor removed the caller's message from the task history")
	}
	message.TaskID = stored.Task.ID

	ctx, call := a2asrv.NewCallContext(ctx, nil)
	call.User = a2asrv.NewAuthenticatedUser(stored.User, nil)
	ctx = context.WithValue(ctx, taskOwnerKey{}, stored.User)
	if isFirst {
		ctx = context.WithValue(ctx, firstMessageKey{}, stored.Task.ID)
	}

	current, err := tasks.Get(ctx, stored.Task.ID)
	if err != nil {
		return err
	}
	if !isStillInterrupted(current.Task, message) {
		return nil
	}

	return sendWithBackoff(ctx, sdk, message)
}

// isStillInterrupted is false if the task has been canceled since the startup, or if a newer message has restarted it.
func isStillInterrupted(task *a2a.Task, interrupted *a2a.Message) bool {
	isUnfinished := task.Status.State == a2a.TaskStateSubmitted || task.Status.State == a2a.TaskStateWorking
	last, _ := lastCallerMessage(task)

	return isUnfinished && last != nil && last.ID == interrupted.ID
}

// lastCallerMessage returns the caller's last message, or nil, and whether it is the one that created the task.
func lastCallerMessage(task *a2a.Task) (*a2a.Message, bool) {
	for i, message := range slices.Backward(task.History) {
		if message == nil || message.Role == a2a.MessageRoleAgent {
			continue
		}

		isFirst := i == 0 || message.TaskID == ""
		return message, isFirst
	}
	return nil, false
}

// sendWithBackoff sends a message, and retries for as long as the SDK's concurrency limit rejects it.
func sendWithBackoff(ctx context.Context, sdk a2asrv.RequestHandler, message *a2a.Message) error {
	backoff := initialResumeBackoff
	for {
		_, err := sdk.SendMessage(ctx, &a2a.SendMessageRequest{Message: message})
		if !isConcurrencyLimit(err) {
			return err
		}

		// Without jitter, all resumed tasks would compete for the same slots again.
		select {
		case <-time.After(backoff/2 + rand.N(backoff/2)):
		case <-ctx.Done():
			return ctx.Err()
		}
		backoff = min(2*backoff, maxResumeBackoff)
	}
}

// isConcurrencyLimit matches the error text, because a2a-go v2 has no sentinel error for its concurrency limit.
func isConcurrencyLimit(err error) bool {
	return err != nil && strings.HasPrefix(err.Error(), "create execution failure: concurrency quota exceeded")
}

func resumesFirstMessage(ctx context.Context, id a2a.TaskID) bool {
	return ctx.Value(firstMessageKey{}) == id
}

// preferTaskOwner authenticates a resumed task as its owner, since there is no request for principal to inspect.
func preferTaskOwner(principal taskstore.Authenticator) taskstore.Authenticator {
	return func(ctx context.Context) (string, error) {
		if owner, ok := ctx.Value(taskOwnerKey{}).(string); ok {
			return owner, nil
		}
		return principal(ctx)
	}
}

// resumableTasks refuses to store failures during shutdown. An executor that stops for the shutdown looks like one that
// has failed, but its task must stay unfinished to be resumed at the next startup.
type resumableTasks struct {
	taskstore.Store
	shuttingDown func() bool
}

func (s resumableTasks) Update(ctx context.Context, req *taskstore.UpdateRequest) (taskstore.TaskVersion, error) {
	if req.Task.Status.State == a2a.TaskStateFailed && s.shuttingDown() {
		return 0, errors.New("the agent is shutting down and will resume the task when it restarts")
	}
	return s.Store.Update(ctx, req)
}
