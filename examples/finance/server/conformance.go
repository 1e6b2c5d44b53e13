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

// A call that races with the start or the end of an execution is retried for about ten seconds.
const (
	retryInterval = 10 * time.Millisecond
	maxRetries    = 1000
)

// conformingHandler works around the cases in which the SDK (a2a-go v2.7.0) departs from A2A 1.0, or returns an
// internal error although it did nothing. An internal error leaves the client's message in doubt.
type conformingHandler struct {
	a2asrv.RequestHandler
	tasks       *watchedTasks
	pushEnabled bool
}

// SendMessage implements [a2asrv.RequestHandler].
func (h *conformingHandler) SendMessage(
	ctx context.Context, req *a2a.SendMessageRequest,
) (a2a.SendMessageResult, error) {
	var result a2a.SendMessageResult
	err := h.validateAndSend(ctx, req, func() (err error) {
		result, err = h.RequestHandler.SendMessage(ctx, req)
		return err
	})

	return result, err
}

// SendStreamingMessage implements [a2asrv.RequestHandler].
func (h *conformingHandler) SendStreamingMessage(
	ctx context.Context, req *a2a.SendMessageRequest,
) iter.Seq2[a2a.Event, error] {
	return func(yield yieldFunc) {
		err := h.validateAndSend(ctx, req, func() error {
			return forwardEvents(h.RequestHandler.SendStreamingMessage(ctx, req), yield)
		})
		if err != nil {
			yield(nil, err)
		}
	}
}

// forwardEvents returns a stream's error instead of yielding it, so that the caller can retry.
func forwardEvents(events iter.Seq2[a2a.Event, error], yield yieldFunc) error {
	for event, err := range events {
		if err != nil {
			return err
		}
		if !yield(event, nil) {
			break
		}
	}

	return nil
}

// validateAndSend retries while another execution occupies the task. A fast reply thus waits for the execution that
// asked the question. Each attempt is validated, so that the second of two concurrent replies is refused.
func (h *conformingHandler) validateAndSend(ctx context.Context, req *a2a.SendMessageRequest, send func() error) error {
	if err := h.validatePushConfig(ctx, req.Config); err != nil {
		return err
	}

	for retries := 0; ; retries++ {
		if err := h.validateMessage(ctx, req.Message); err != nil {
			return err
		}

		sendErr := send()
		if !isBusy(sendErr) || retries == maxRetries {
			return sendErr
		}

		if err := sleep(ctx, retryInterval); err != nil {
			return sendErr
		}
	}
}

// isBusy reports whether an execution or a cancellation is in progress. The SDK doesn't export these errors.
func isBusy(err error) bool {
	return err != nil && strings.HasSuffix(err.Error(), " in progress")
}

// validatePushConfig does a dry run, because the SDK refuses a configuration only after it has stored the reply.
func (h *conformingHandler) validatePushConfig(ctx context.Context, config *a2a.SendMessageConfig) error {
	if config == nil || config.PushConfig == nil {
		return nil
	}
	if !h.pushEnabled {
		return a2a.ErrPushNotificationNotSupported
	}

	_, err := push.NewInMemoryStore().Save(ctx, "trial", config.PushConfig)

	return err
}

func (h *conformingHandler) validateMessage(ctx context.Context, msg *a2a.Message) error {
	if msg == nil || msg.Role != a2a.MessageRoleUser {
		return a2a.NewError(a2a.ErrInvalidParams, "send a message with the role ROLE_USER")
	}
	if slices.Contains(msg.Parts, nil) {
		return a2a.NewError(a2a.ErrInvalidParams, "message.parts contains null: leave it out")
	}
	if msg.TaskID == "" {
		return nil
	}

	stored, err := h.tasks.Get(ctx, msg.TaskID)
	if err != nil {
		return err
	}

	return validateReply(msg, stored.Task)
}

func validateReply(reply *a2a.Message, task *a2a.Task) error {
	if reply.ContextID != "" && reply.ContextID != task.ContextID {
		return a2a.NewError(a2a.ErrInvalidParams, fmt.Sprintf("contextId is not that of task %s", task.ID))
	}

	state := task.Status.State
	if state.Terminal() {
		return a2a.NewError(a2a.ErrUnsupportedOperation, fmt.Sprintf(
			"task %s is in the terminal state %s: send a new message without taskId, with its id in referenceTaskIds",
			task.ID, state))
	}
	if state != a2a.TaskStateInputRequired {
		return a2a.NewError(a2a.ErrUnsupportedOperation,
			fmt.Sprintf("task %s is in the state %s and waits for no message", task.ID, state))
	}

	return nil
}

// CancelTask retries while the task is unfinished. The SDK fails a cancellation that races with a question.
func (h *conformingHandler) CancelTask(ctx context.Context, req *a2a.CancelTaskRequest) (*a2a.Task, error) {
	for retries := 0; ; retries++ {
		task, cancelErr := h.RequestHandler.CancelTask(ctx, req)
		if cancelErr == nil || retries == maxRetries {
			return task, cancelErr
		}

		stored, err := h.tasks.Get(ctx, req.ID)
		if err != nil || stored.Task.Status.State.Terminal() {
			return nil, cancelErr
		}

		if err := sleep(ctx, retryInterval); err != nil {
			return nil, cancelErr
		}
	}
}

// ListTasks returns [] instead of null, and reports an invalid page token or size as invalid params.
func (h *conformingHandler) ListTasks(ctx context.Context, req *a2a.ListTasksRequest) (*a2a.ListTasksResponse, error) {
	page, err := h.RequestHandler.ListTasks(ctx, req)
	if err != nil {
		return nil, translateListError(err)
	}

	if page.Tasks == nil {
		page.Tasks = []*a2a.Task{}
	}

	return page, nil
}

func translateListError(err error) error {
	switch {
	case errors.Is(err, a2a.ErrParseError):
		return a2a.NewError(a2a.ErrInvalidParams, "pageToken: send the nextPageToken of the previous page")
	case errors.Is(err, a2a.ErrInvalidRequest):
		return a2a.NewError(a2a.ErrInvalidParams, "pageSize: send a number from 1 to 100")
	default:
		return err
	}
}

// SubscribeToTask keeps the stream open while a task waits for a reply. The SDK would close it after the first event.
func (h *conformingHandler) SubscribeToTask(
	ctx context.Context, req *a2a.SubscribeToTaskRequest,
) iter.Seq2[a2a.Event, error] {
	return func(yield yieldFunc) {
		stored, err := h.tasks.Get(ctx, req.ID)
		if err == nil && stored.Task.Status.State == a2a.TaskStateInputRequired {
			h.streamFromStore(ctx, stored.Task, yield)
			return
		}

		h.RequestHandler.SubscribeToTask(ctx, req)(yield)
	}
}

// streamFromStore yields the task and then its changes, until it ends or asks another question.
func (h *conformingHandler) streamFromStore(ctx context.Context, task *a2a.Task, yield yieldFunc) {
	if !yield(task, nil) {
		return
	}

	for {
		written := h.tasks.nextWrite(task.ID) // before Get, so that no write is missed
		current, err := h.tasks.Get(ctx, task.ID)
		if err != nil {
			yield(nil, err)
			return
		}

		for _, event := range a2aevent.Recover(task, current.Task) {
			wantsMore := yield(event, nil)
			if !wantsMore || a2aevent.IsFinal(event) {
				return
			}
		}
		task = current.Task

		if err := waitFor(ctx, written); err != nil {
			return
		}
	}
}
