// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedup

import (
	"context"
	"errors"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv/taskstore"
)

// Track wraps a task store so that [Handler] can recover from a crash. Call it once, before the table is used, and
// pass the result to a2asrv.WithTaskStore. Without it, a message whose first copy was interrupted fails with
// [ErrOutcomeUnknown] until its row expires.
//
// The returned store records the task id in the message's row before it writes the task. After a crash, the next copy
// looks up that id. If the task was never written, the copy runs only with [Table.StoresTaskFirst], because another
// executor may have done its work before its first event. Track doesn't resume interrupted tasks.
//
// A process that is paused between the two writes for longer than the lease can still store a duplicate task.
// It marks that task as failed when it finds the row bound or deleted.
//
// The store creates tasks only for messages that came through Handler, so it doesn't support the SDK's cluster mode.
func (t *Table) Track(tasks taskstore.Store) taskstore.Store {
	t.tasks = tasks
	return trackedTasks{Store: tasks}
}

func (t *Table) tracksTasks() bool { return t.tasks != nil }

// worksOnlyInTasks reports whether a message that has stored no task certainly had no effect.
func (t *Table) worksOnlyInTasks() bool { return t.tracksTasks() && t.StoresTaskFirst }

// WaitForTask blocks an executor until the task that it has yielded is stored or ctx is done, and returns ctx.Err().
// The SDK stores events asynchronously, and after a crash the side effects of an unstored task would be repeated under
// a new task id. WaitForTask returns immediately unless the message came through a [Handler] whose table tracks tasks.
func WaitForTask(ctx context.Context) error {
	first, ok := firstCopyFrom(ctx)
	mustWait := ok && first.ticket.table.tracksTasks() && first.createsTask
	if !mustWait {
		return ctx.Err()
	}

	select {
	case <-first.stored:
	case <-ctx.Done():
	}
	return ctx.Err()
}

type trackedTasks struct{ taskstore.Store }

func (s trackedTasks) Create(ctx context.Context, task *a2a.Task) (taskstore.TaskVersion, error) {
	first, ok := firstCopyFrom(ctx)
	if !ok {
		return 0, errors.New("dedup: a tracked task store requires dedup.Handler and doesn't support cluster mode")
	}
	return first.writeTask(ctx, task, func() (taskstore.TaskVersion, error) { return s.Store.Create(ctx, task) })
}

func (s trackedTasks) Update(ctx context.Context, req *taskstore.UpdateRequest) (taskstore.TaskVersion, error) {
	first, ok := firstCopyFrom(ctx)
	if !ok {
		return s.Store.Update(ctx, req)
	}
	return first.writeTask(ctx, req.Task, func() (taskstore.TaskVersion, error) { return s.Store.Update(ctx, req) })
}

// writeTask calls write. For a message's first write, it records the planned task before and binds the row after.
func (f *firstCopy) writeTask(
	ctx context.Context, task *a2a.Task, write func() (taskstore.TaskVersion, error),
) (taskstore.TaskVersion, error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	select {
	case <-f.stored:
		return write()
	default:
	}

	if err := f.ticket.renew(f.ticket.claim.Lease, task.ID); err != nil {
		f.ticket.warn("can't record a message's task", err)
		return 0, errUnavailable
	}

	f.mayHaveTask = true
	version, err := write()
	if err != nil {
		return 0, err
	}

	// After a transient error the task continues, and recordResponse or the next copy binds the row.
	err = f.bind(ctx, task)
	if isRowLost(err) && f.createsTask {
		f.ticket.warn("stopping duplicate task "+string(task.ID), err)
		return 0, errors.Join(errUnavailable, f.failDuplicate(ctx, task, version))
	}

	close(f.stored)
	return version, nil
}

// failDuplicate marks a duplicate task as failed, so that it isn't resumed after a restart.
func (f *firstCopy) failDuplicate(ctx context.Context, task *a2a.Task, version taskstore.TaskVersion) error {
	failed := *task
	failed.Status.State = a2a.TaskStateFailed

	_, err := f.ticket.table.tasks.Update(ctx, &taskstore.UpdateRequest{
		Task:        &failed,
		Event:       &failed,
		PrevTask:    task,
		PrevVersion: version,
	})
	return err
}
