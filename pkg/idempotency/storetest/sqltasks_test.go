// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package storetest_test

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv/taskstore"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/sqltasks"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/steps"
)

// These tests of package sqltasks are here because testSQLStores runs them on both SQLite and PostgreSQL.

func testTaskErrors(t *testing.T, db *sql.DB) {
	ann := newTaskStore(t, db, "ann")
	bob := newTaskStore(t, db, "bob")
	anonymous := newTaskStore(t, db, "")

	tests := map[string]struct {
		call    func(context.Context, *a2a.Task) error
		wantErr error
	}{
		"a task is created only once": {
			call:    func(ctx context.Context, task *a2a.Task) error { return errorOf(ann.Create(ctx, task)) },
			wantErr: taskstore.ErrTaskAlreadyExists,
		},
		"an update of a stale version conflicts": {
			call: func(ctx context.Context, task *a2a.Task) error {
				return errorOf(ann.Update(ctx, &taskstore.UpdateRequest{Task: task, PrevVersion: 1}))
			},
			wantErr: taskstore.ErrConcurrentModification,
		},
		"an update without a version succeeds": {
			call: func(ctx context.Context, task *a2a.Task) error {
				return errorOf(ann.Update(ctx, &taskstore.UpdateRequest{Task: task}))
			},
		},
		"another caller can't update a task": {
			call: func(ctx context.Context, task *a2a.Task) error {
				return errorOf(bob.Update(ctx, &taskstore.UpdateRequest{Task: task}))
			},
			wantErr: a2a.ErrTaskNotFound,
		},
		"another caller can't get a task": {
			call:    func(ctx context.Context, task *a2a.Task) error { return errorOf(bob.Get(ctx, task.ID)) },
			wantErr: a2a.ErrTaskNotFound,
		},
		"a request needs a caller": {
			call:    func(ctx context.Context, task *a2a.Task) error { return errorOf(anonymous.Get(ctx, task.ID)) },
			wantErr: a2a.ErrUnauthenticated,
		},
		"a malformed page token is invalid": {
			call: func(ctx context.Context, _ *a2a.Task) error {
				return errorOf(ann.List(ctx, &a2a.ListTasksRequest{PageToken: "1-zz"}))
			},
			wantErr: a2a.ErrInvalidParams,
		},
		"a page size above 100 is invalid": {
			call: func(ctx context.Context, _ *a2a.Task) error {
				return errorOf(ann.List(ctx, &a2a.ListTasksRequest{PageSize: 101}))
			},
			wantErr: a2a.ErrInvalidParams,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			completed := resetTasks(t, db)

			err := tc.call(t.Context(), completed)

			if !errors.Is(err, tc.wantErr) {
				t.Errorf("got error %v, want %v", err, tc.wantErr)
			}
		})
	}
}

func testTaskListing(t *testing.T, db *sql.DB) {
	resetTasks(t, db)
	ann := newTaskStore(t, db, "ann")

	tests := map[string]struct {
		filter a2a.ListTasksRequest
		want   []a2a.TaskID
	}{
		"without a filter": {
			want: []a2a.TaskID{"4", "3", "2", "1", "0"},
		},
		"by context": {
			filter: a2a.ListTasksRequest{ContextID: "c1"},
			want:   []a2a.TaskID{"3", "1"},
		},
		"by state": {
			filter: a2a.ListTasksRequest{Status: a2a.TaskStateCompleted},
			want:   []a2a.TaskID{"4"},
		},
		"by time": {
			filter: a2a.ListTasksRequest{StatusTimestampAfter: new(time.Unix(1, 0))},
			want:   []a2a.TaskID{"4", "3", "2"},
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			req := tc.filter
			req.PageSize = 2
			req.HistoryLength = new(1)

			var got []a2a.TaskID
			for _, page := range listPages(t, ann, req) {
				if page.TotalSize != len(tc.want) {
					t.Errorf("TotalSize is %d, want %d", page.TotalSize, len(tc.want))
				}
				for _, task := range page.Tasks {
					wantTrimmed(t, task)
					got = append(got, task.ID)
				}
			}

			if !slices.Equal(got, tc.want) {
				t.Errorf("got the tasks %q, want %q", got, tc.want)
			}
		})
	}
}

func testTasksOfOtherCallers(t *testing.T, db *sql.DB) {
	resetTasks(t, db)
	bob := newTaskStore(t, db, "bob")

	page, err := bob.List(t.Context(), &a2a.ListTasksRequest{})
	noError(t, err)
	if page.Tasks == nil || len(page.Tasks) > 0 {
		t.Errorf("List returned %#v, want an empty slice", page.Tasks)
	}

	all, err := bob.All(t.Context())
	noError(t, err)
	if len(all) != 5 {
		t.Fatalf("All returned %d tasks, want 5", len(all))
	}
	if all[0].User != "ann" {
		t.Errorf("All names the owner %q, want ann", all[0].User)
	}

	working, err := bob.All(t.Context(), a2a.TaskStateWorking)
	noError(t, err)
	if len(working) != 4 {
		t.Errorf("All returned %d working tasks, want 4", len(working))
	}
}

func testTaskExpiry(t *testing.T, db *sql.DB) {
	// Task 4 finished just over an hour ago.
	resetTasks(t, db)
	ageFinishedTasksByOverAnHour(t, db)

	// This task finishes now, whatever its own timestamp says.
	tasks := newTaskStore(t, db, "bob")
	recent := &a2a.Task{ID: "recent", Status: a2a.TaskStatus{State: a2a.TaskStateCompleted, Timestamp: new(time.Unix(0, 0))}}
	noError(t, errorOf(tasks.Create(t.Context(), recent)))

	stepStore, err := steps.NewSQL(t.Context(), db)
	noError(t, err)
	for _, id := range []a2a.TaskID{"3", "4"} {
		noError(t, errorOf(stepStore.Record(t.Context(), id, steps.Step{Number: 1, Name: "expiry"})))
	}

	ctx, stopSweep := context.WithTimeout(t.Context(), 30*time.Second)
	defer stopSweep()
	var sweep sync.WaitGroup
	sweep.Go(func() { tasks.Sweep(ctx, time.Hour, stepStore, nil) })
	for ctx.Err() == nil && countRows(t, db, "a2a_tasks WHERE id = '4'") > 0 {
		time.Sleep(10 * time.Millisecond)
	}
	stopSweep()
	sweep.Wait()

	wantRows(t, db, "a2a_tasks", 5)                       // four working tasks and the recent one
	wantRows(t, db, "a2a_steps WHERE name = 'expiry'", 1) // the step of task 3
}

func newTaskStore(t *testing.T, db *sql.DB, caller string) *sqltasks.Store {
	t.Helper()

	store, err := sqltasks.New(t.Context(), db, func(context.Context) (string, error) { return caller, nil })
	noError(t, err)
	return store
}

// resetTasks replaces all tasks with these tasks of ann, and returns the last one, which is at version 2:
//
//	id  context  timestamp  state
//	0   c0       0          working
//	1   c1       0          working
//	2   c0       1          working
//	3   c1       1          working
//	4   c0       2          completed
func resetTasks(t *testing.T, db *sql.DB) *a2a.Task {
	t.Helper()

	ann := newTaskStore(t, db, "ann")
	execSQL(t, db, "DELETE FROM a2a_tasks")

	var task *a2a.Task
	for i := range 5 {
		task = &a2a.Task{
			ID:        a2a.TaskID(strconv.Itoa(i)),
			ContextID: "c" + strconv.Itoa(i%2),
			Artifacts: []*a2a.Artifact{{ID: "a"}},
			History:   []*a2a.Message{{ID: "old"}, {ID: "new"}},
			Status:    a2a.TaskStatus{State: a2a.TaskStateWorking, Timestamp: new(time.Unix(int64(i/2), 0))},
		}
		noError(t, errorOf(ann.Create(t.Context(), task)))
	}

	task.Status.State = a2a.TaskStateCompleted
	version, err := ann.Update(t.Context(), &taskstore.UpdateRequest{Task: task, PrevVersion: 1})
	noError(t, err)
	if version != 2 {
		t.Errorf("the version is %d after one update, want 2", version)
	}
	return task
}

func listPages(t *testing.T, store *sqltasks.Store, req a2a.ListTasksRequest) []*a2a.ListTasksResponse {
	t.Helper()

	var pages []*a2a.ListTasksResponse
	for {
		page, err := store.List(t.Context(), &req)
		noError(t, err)
		pages = append(pages, page)

		if page.NextPageToken == "" {
			return pages
		}
		req.PageToken = page.NextPageToken
	}
}

// wantTrimmed checks that a listed task has only its newest message, and no artifacts.
func wantTrimmed(t *testing.T, task *a2a.Task) {
	t.Helper()

	if len(task.History) != 1 || task.History[0].ID != "new" {
		t.Errorf("task %s has the history %+v, want only the newest message", task.ID, task.History)
	}
	if task.Artifacts != nil {
		t.Errorf("task %s has the artifacts %+v, want none", task.ID, task.Artifacts)
	}
}

// ageFinishedTasksByOverAnHour moves their end back by an hour and a millisecond.
func ageFinishedTasksByOverAnHour(t *testing.T, db *sql.DB) {
	t.Helper()
	execSQL(t, db, "UPDATE a2a_tasks SET finished_at = finished_at - 3600001")
}
