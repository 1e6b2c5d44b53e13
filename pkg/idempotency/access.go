// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package idempotency

import (
	"context"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
)

// accessGuard rejects requests for a task that the caller can't read. Only the task store knows a task's owner, but in
// these methods a2a-go v2 looks at its running executions first. Its other methods start with the store.
type accessGuard struct{ a2asrv.RequestHandler }

func (g accessGuard) SendMessage(ctx context.Context, req *a2a.SendMessageRequest) (a2a.SendMessageResult, error) {
	if err := g.checkAccess(ctx, req.Tenant, req.Message.TaskID); err != nil {
		return nil, err
	}
	return g.RequestHandler.SendMessage(ctx, req)
}

func (g accessGuard) SendStreamingMessage(ctx context.Context, req *a2a.SendMessageRequest) events {
	if err := g.checkAccess(ctx, req.Tenant, req.Message.TaskID); err != nil {
		return failedStream(err)
	}
	return g.RequestHandler.SendStreamingMessage(ctx, req)
}

func (g accessGuard) SubscribeToTask(ctx context.Context, req *a2a.SubscribeToTaskRequest) events {
	if err := g.checkAccess(ctx, req.Tenant, req.ID); err != nil {
		return failedStream(err)
	}
	return g.RequestHandler.SubscribeToTask(ctx, req)
}

func (g accessGuard) CancelTask(ctx context.Context, req *a2a.CancelTaskRequest) (*a2a.Task, error) {
	if err := g.checkAccess(ctx, req.Tenant, req.ID); err != nil {
		return nil, err
	}
	return g.RequestHandler.CancelTask(ctx, req)
}

func (g accessGuard) checkAccess(ctx context.Context, tenant string, id a2a.TaskID) error {
	if id == "" {
		return nil
	}

	_, err := g.GetTask(ctx, &a2a.GetTaskRequest{Tenant: tenant, ID: id})
	return err
}

// failedStream returns a stream that yields only err.
func failedStream(err error) events {
	return func(yield func(a2a.Event, error) bool) {
		yield(nil, err)
	}
}
