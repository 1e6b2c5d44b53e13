// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package idempotency_test

import (
	"context"
	"errors"
	"iter"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
	"github.com/a2aproject/a2a-go/v2/a2asrv/push"
)

func TestAgentHidesARunningTaskFromOtherCallers(t *testing.T) {
	// Both the execution and a cancelation of ann's task are in progress, so another caller could join either.
	canceling := make(chan struct{})
	config := newConfig(t)
	config.Options = append(config.Options, a2asrv.WithPushNotifications(push.NewInMemoryStore(), push.NewHTTPPushSender(nil)))
	config.Executor = cancelHook{
		AgentExecutor: newBlockingExecutor(t),
		onCancel: func() {
			close(canceling)
			<-t.Context().Done()
		},
	}
	agent := startAgent(t, config)
	handler := agent.RequestHandler()
	task := sendWithoutWaiting(t, agent, "ann")
	go func() { _, _ = handler.CancelTask(asUser(t, "ann"), &a2a.CancelTaskRequest{ID: task.ID}) }()
	<-canceling

	requests := map[string]func(context.Context) error{
		"SendMessage": func(ctx context.Context) error {
			return errorOf(handler.SendMessage(ctx, newReply(task)))
		},
		"SendStreamingMessage": func(ctx context.Context) error {
			return firstError(handler.SendStreamingMessage(ctx, newReply(task)))
		},
		"CreateTaskPushConfig": func(ctx context.Context) error {
			return errorOf(handler.CreateTaskPushConfig(ctx, &a2a.PushConfig{TaskID: task.ID, URL: "https://example.com"}))
		},
		"GetTaskPushConfig": func(ctx context.Context) error {
			return errorOf(handler.GetTaskPushConfig(ctx, &a2a.GetTaskPushConfigRequest{TaskID: task.ID, ID: "p"}))
		},
		"ListTaskPushConfigs": func(ctx context.Context) error {
			return errorOf(handler.ListTaskPushConfigs(ctx, &a2a.ListTaskPushConfigRequest{TaskID: task.ID}))
		},
		"DeleteTaskPushConfig": func(ctx context.Context) error {
			return handler.DeleteTaskPushConfig(ctx, &a2a.DeleteTaskPushConfigRequest{TaskID: task.ID, ID: "p"})
		},
		"SubscribeToTask": func(ctx context.Context) error {
			return firstError(handler.SubscribeToTask(ctx, &a2a.SubscribeToTaskRequest{ID: task.ID}))
		},
		"CancelTask": func(ctx context.Context) error {
			return errorOf(handler.CancelTask(ctx, &a2a.CancelTaskRequest{ID: task.ID}))
		},
	}
	for name, request := range requests {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(asUser(t, "bob"), patience)
			defer cancel()

			err := request(ctx)

			if !errors.Is(err, a2a.ErrTaskNotFound) {
				t.Errorf("got error %v, want %v", err, a2a.ErrTaskNotFound)
			}
		})
	}
}

// firstError returns the error that comes with a stream's first event.
func firstError(events iter.Seq2[a2a.Event, error]) error {
	for _, err := range events {
		return err
	}
	return nil
}
