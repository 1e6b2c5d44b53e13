// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package server

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2aevent"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
	"github.com/a2aproject/a2a-go/v2/a2asrv/push"
)

// A call that meets the start or the end of an execution is tried again, for about ten seconds.
const (
	retryInterval = 10 * time.Millisecond
	maxRetries    = 1000
)

// conformingHandler corrects the SDK's handler where it departs from A2A 1.0, or responds with an internal error
// although it did nothing. After an internal error a client can't know whether its message was accepted.
type conformingHandler struct {
	a2asrv.RequestHandler
	tasks   *watchedTasks
	canPush bool
}

// SendMessage implements [a2asrv.RequestHandler].
func (h *conformingHandler) SendMessage(
	ctx context.Context, req *a2a.SendMessageRequest,
) (result a2a.SendMessageResult, err error) {
	err = h.checkAndSend(ctx, req, func() error {
		result, err = h.RequestHandler.SendMessage(ctx, req)
		return err
	})
	return result, err
}

// SendStreamingMessage implements [a2asrv.RequestHandler].
func (h *conformingHandler) SendStreamingMessage(
	ctx context.Context, req *a2a.SendMessageRequest,
) iter.Seq2[a2a.Event, error] {
	return func(yield func(a2a.Event, error) bool) {
		err := h.checkAndSend(ctx, req, func() error {
			for event, err := range h.RequestHandler.SendStreamingMessage(ctx, req) {
				if err != nil || !yield(event, nil) {
					return err
				}
			}
			return nil
		})
		if err != nil {
			yield(nil, err)
		}
	}
}

// checkAndSend tries again while another execution occupies the task. A fast reply thus waits for the execution that
// asked, and the second of two concurrent replies is refused.
func (h *conformingHandler) checkAndSend(ctx context.Context, req *a2a.SendMessageRequest, send func() error) error {
	// The SDK would refuse a push configuration only after it has stored the reply.
	if req.Config != nil && req.Config.PushConfig != nil {
		if !h.canPush {
			return a2a.ErrPushNotificationNotSupported
		}
		if _, err := push.NewInMemoryStore().Save(ctx, "trial", req.Config.PushConfig); err != nil {
			return err
		}
	}
	for try := 0; ; try++ {
		if err := h.checkMessage(ctx, req.Message); err != nil {
			return err
		}
		err := send()
		// The SDK doesn't export its errors for an execution or a cancellation in progress.
		isBusy := err != nil && strings.HasSuffix(err.Error(), " in progress")
		if !isBusy || try == maxRetries || sleep(ctx, retryInterval) != nil {
			return err
		}
	}
}

func (h *conformingHandler) checkMessage(ctx context.Context, msg *a2a.Message) error {
	switch {
	case msg == nil || msg.Role != a2a.MessageRoleUser:
		return a2a.NewError(a2a.ErrInvalidParams, "send a message with the role ROLE_USER")
	case slices.Contains(msg.Parts, nil):
		return a2a.NewError(a2a.ErrInvalidParams, "message.parts contains null: leave it out")
	case msg.TaskID == "":
		return nil
	}
	stored, err := h.tasks.Get(ctx, msg.TaskID)
	if err != nil {
		return err
	}
	switch task := stored.Task; {
	case msg.ContextID != "" && msg.ContextID != task.ContextID:
		return a2a.NewError(a2a.ErrInvalidParams, fmt.Sprintf("contextId is not that of task %s", task.ID))
	case task.Status.State.Terminal():
		return a2a.NewError(a2a.ErrUnsupportedOperation, fmt.Sprintf(
			"task %s is in the terminal state %s: send a new message without taskId, with its id in referenceTaskIds",
			task.ID, task.Status.State))
	case task.Status.State != a2a.TaskStateInputRequired:
		return a2a.NewError(a2a.ErrUnsupportedOperation,
			fmt.Sprintf("task %s is in the state %s and waits for no message", task.ID, task.Status.State))
	}
	return nil
}

// CancelTask tries again if the task is still open. The SDK fails if the execution ends with a question meanwhile.
func (h *conformingHandler) CancelTask(ctx context.Context, req *a2a.CancelTaskRequest) (*a2a.Task, error) {
	for try := 0; ; try++ {
		task, err := h.RequestHandler.CancelTask(ctx, req)
		if err == nil || try == maxRetries {
			return task, err
		}
		stored, getErr := h.tasks.Get(ctx, req.ID)
		if getErr != nil || stored.Task.Status.State.Terminal() || sleep(ctx, retryInterval) != nil {
			return nil, err
		}
	}
}

// ListTasks returns [] instead of null, and reports a wrong page token or size as invalid params.
func (h *conformingHandler) ListTasks(ctx context.Context, req *a2a.ListTasksRequest) (*a2a.ListTasksResponse, error) {
	page, err := h.RequestHandler.ListTasks(ctx, req)
	switch {
	case errors.Is(err, a2a.ErrParseError):
		return nil, a2a.NewError(a2a.ErrInvalidParams, "pageToken: send the nextPageToken of the previous page")
	case errors.Is(err, a2a.ErrInvalidRequest):
		return nil, a2a.NewError(a2a.ErrInvalidParams, "pageSize: send a number from 1 to 100")
	case err == nil && page.Tasks == nil:
		page.Tasks = []*a2a.Task{}
	}
	return page, err
}

// SubscribeToTask keeps the stream of a task that waits for a reply open, until the task ends or asks again. The SDK
// would close it after the first event.
func (h *conformingHandler) SubscribeToTask(
	ctx context.Context, req *a2a.SubscribeToTaskRequest,
) iter.Seq2[a2a.Event, error] {
	return func(yield func(a2a.Event, error) bool) {
		last, err := h.tasks.Get(ctx, req.ID)
		if err != nil || last.Task.Status.State != a2a.TaskStateInputRequired {
			h.RequestHandler.SubscribeToTask(ctx, req)(yield)
			return
		}
		if !yield(last.Task, nil) {
			return
		}
		for {
			written := h.tasks.nextWrite(req.ID) // before Get, so that no write is missed
			current, err := h.tasks.Get(ctx, req.ID)
			if err != nil {
				yield(nil, err)
				return
			}
			for _, event := range a2aevent.Recover(last.Task, current.Task) {
				if !yield(event, nil) || a2aevent.IsFinal(event) {
					return
				}
			}
			if receive(ctx, written) != nil {
				return
			}
			last = current
		}
	}
}

// receive waits for a value or for the end of ctx, and returns the context's error.
func receive[T any](ctx context.Context, c <-chan T) error {
	select {
	case <-c:
	case <-ctx.Done():
	}
	return ctx.Err()
}

func sleep(ctx context.Context, d time.Duration) error { return receive(ctx, time.After(d)) }
