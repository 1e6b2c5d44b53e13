// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package server

import (
	"context"
	"sync"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv/taskstore"
)

// watchedTasks is a task store that lets callers wait for a write.
type watchedTasks struct {
	taskstore.Store
	// watches maps a task ID to the channel that nextWrite returned.
	watches sync.Map
}

// Create implements [taskstore.Store].
func (w *watchedTasks) Create(ctx context.Context, task *a2a.Task) (taskstore.TaskVersion, error) {
	version, err := w.Store.Create(ctx, task)
	if err != nil {
		return version, err
	}

	w.notify(task.ID)

	return version, nil
}

// Update implements [taskstore.Store].
func (w *watchedTasks) Update(ctx context.Context, req *taskstore.UpdateRequest) (taskstore.TaskVersion, error) {
	version, err := w.Store.Update(ctx, req)
	if err != nil {
		return version, err
	}

	w.notify(req.Task.ID)

	return version, nil
}

// emit yields an event, and waits until the SDK has stored it in the background. All earlier events of the task must
// be stored already. It returns an error if the execution has been canceled.
func (w *watchedTasks) emit(ctx context.Context, event a2a.Event, yield yieldFunc) error {
	stored := w.nextWrite(event.TaskInfo().TaskID)
	if !yield(event, nil) {
		return context.Canceled
	}

	return waitFor(ctx, stored)
}

// nextWrite returns a channel that is closed after the task's next write.
func (w *watchedTasks) nextWrite(id a2a.TaskID) <-chan struct{} {
	written, _ := w.watches.LoadOrStore(id, make(chan struct{}))
	return written.(chan struct{})
}

func (w *watchedTasks) notify(id a2a.TaskID) {
	written, watched := w.watches.LoadAndDelete(id)
	if watched {
		close(written.(chan struct{}))
	}
}

// waitFor blocks until c is ready or ctx is done, and returns the context's error.
func waitFor[T any](ctx context.Context, c <-chan T) error {
	select {
	case <-c:
	case <-ctx.Done():
	}

	return ctx.Err()
}

func sleep(ctx context.Context, d time.Duration) error {
	return waitFor(ctx, time.After(d))
}
