// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package storetest_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv/taskstore"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/postgres"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/seen"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/sqlite"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/sqltasks"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/steps"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/storetest"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func TestMemoryStores(t *testing.T) {
	t.Run("dedup", func(t *testing.T) { storetest.Dedup(t, dedup.NewMemory()) })
	t.Run("seen", func(t *testing.T) { storetest.Seen(t, seen.NewMemory(time.Hour)) })
	t.Run("seen ids expire", func(t *testing.T) { checkExpiry(t, seen.NewMemory(0)) })
	t.Run("steps", func(t *testing.T) { storetest.Steps(t, steps.NewMemory()) })
}

func TestSQLiteStores(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "odd ?#%.db")
	checkSQLStores(t, func() (*sql.DB, error) { return sqlite.Open(t.Context(), path) })
	if mode := must(os.Stat(path)).Mode(); mode != 0o600 {
		t.Errorf("the file has mode %v, want 0600", mode)
	}
}

// SQLite returns the rows of a statement before it commits. A deferred constraint fails the commit, as a full disk would.
func TestSQLiteClaimReportsAFailedCommit(t *testing.T) {
	db := must(sqlite.Open(t.Context(), filepath.Join(t.TempDir(), "db")))
	defer func() { _ = db.Close() }()
	store := must(dedup.NewSQL(t.Context(), db))
	must(db.Exec(`PRAGMA foreign_keys = ON;
		CREATE TABLE orphans (id BLOB REFERENCES a2a_dedup_messages DEFERRABLE INITIALLY DEFERRED);
		CREATE TRIGGER spoil AFTER INSERT ON a2a_dedup_messages BEGIN INSERT INTO orphans VALUES ('none'); END`))
	if row, err := store.Claim(t.Context(), dedup.Claim{Owner: "me", Retention: time.Hour}); err == nil {
		t.Errorf("Claim returned %+v, which was never committed", row)
	}
}

// The operator's test/conformance starts PostgreSQL and runs this test.
func TestPostgresStores(t *testing.T) {
	t.Parallel()
	url := os.Getenv("TEST_POSTGRES_URL")
	if url == "" {
		t.Skip("set TEST_POSTGRES_URL to an empty database")
	}
	checkSQLStores(t, func() (*sql.DB, error) { return postgres.Open(url) })
}

func checkSQLStores(t *testing.T, open func() (*sql.DB, error)) {
	ctx := t.Context()
	t.Run("replicas that start together share one table", func(t *testing.T) {
		var replicas sync.WaitGroup
		var owners [6]string
		for i := range owners {
			replicas.Go(func() {
				db := must(open())
				defer func() { _ = db.Close() }()
				owners[i] = must(must(dedup.NewSQL(ctx, db)).
					Claim(ctx, dedup.Claim{Owner: fmt.Sprint(i), Lease: time.Hour, Retention: 9000 * time.Hour})).Owner
			})
		}
		replicas.Wait()
		if strings.Join(owners[:], "") != strings.Repeat(owners[0], len(owners)) {
			t.Errorf("the replicas see the owners %q", owners)
		}
	})
	db := must(open())
	defer func() { _ = db.Close() }()
	t.Run("dedup", func(t *testing.T) { storetest.Dedup(t, must(dedup.NewSQL(ctx, db))) })
	t.Run("seen", func(t *testing.T) { storetest.Seen(t, must(seen.NewSQL(ctx, db, time.Hour))) })
	t.Run("seen ids expire and are deleted", func(t *testing.T) {
		checkExpiry(t, must(seen.NewSQL(ctx, db, 0)))
		var rows int
		if err := db.QueryRow("SELECT count(*) FROM a2a_seen").Scan(&rows); err != nil || rows != 1 {
			t.Errorf("%d rows, error %v; want only the last", rows, err)
		}
	})
	t.Run("steps", func(t *testing.T) { storetest.Steps(t, must(steps.NewSQL(ctx, db))) })
	t.Run("tasks", func(t *testing.T) { checkTasks(t, db) })
	t.Run("only finished tasks expire, with their steps", func(t *testing.T) { checkTaskExpiry(t, db) })
	t.Run("an older schema is upgraded", func(t *testing.T) {
		must(db.Exec(`DROP INDEX a2a_tasks_finished; ALTER TABLE a2a_tasks DROP COLUMN finished_at;
			UPDATE a2a_schema_versions SET version = 1; UPDATE a2a_tasks SET state = 'TASK_STATE_FAILED' WHERE id = '0'`))
		must(sqltasks.New(ctx, db, dedup.SingleCaller))
		if n := countRows(t, db, "a2a_tasks WHERE finished_at IS NOT NULL"); n != 1 {
			t.Errorf("%d tasks can expire after the upgrade, want 1", n)
		}
	})
	t.Run("a newer schema is refused", func(t *testing.T) {
		must(db.Exec("UPDATE a2a_schema_versions SET version = 99"))
		for _, err := range []error{
			errorOf(dedup.NewSQL(ctx, db)),
			errorOf(seen.NewSQL(ctx, db, 0)),
			errorOf(steps.NewSQL(ctx, db)),
			errorOf(sqltasks.New(ctx, db, dedup.SingleCaller)),
		} {
			if err == nil || !strings.Contains(err.Error(), "has schema version 99") {
				t.Errorf("got error %v", err)
			}
		}
	})
}

func countRows(t *testing.T, db *sql.DB, from string) (n int) {
	t.Helper()
	if err := db.QueryRow("SELECT count(*) FROM " + from).Scan(&n); err != nil {
		t.Fatal(err)
	}
	return n
}

// checkTaskExpiry starts from the tasks of checkTasks: "0" to "3" are working, and "4" has just completed.
func checkTaskExpiry(t *testing.T, db *sql.DB) {
	ctx, stop := context.WithCancel(t.Context())
	tasks, stepStore := must(sqltasks.New(ctx, db, dedup.SingleCaller)), must(steps.NewSQL(ctx, db))
	must(db.Exec("UPDATE a2a_tasks SET finished_at = finished_at - 3600001"))
	must(tasks.Create(ctx, &a2a.Task{ID: "recent", Status: a2a.TaskStatus{State: a2a.TaskStateCompleted, Timestamp: new(time.Unix(0, 0))}}))
	for _, id := range []a2a.TaskID{"3", "4"} {
		must(stepStore.Record(ctx, id, steps.Step{Number: 1, Name: "expiry"}))
	}
	var sweep sync.WaitGroup
	sweep.Go(func() { tasks.Sweep(ctx, time.Hour, stepStore, nil) })
	for deadline := time.Now().Add(30 * time.Second); countRows(t, db, "a2a_tasks WHERE id = '4'") > 0 && time.Now().Before(deadline); {
		time.Sleep(10 * time.Millisecond)
	}
	stop()
	sweep.Wait()
	if left, leftSteps := countRows(t, db, "a2a_tasks"), countRows(t, db, "a2a_steps WHERE name = 'expiry'"); left != 5 || leftSteps != 1 {
		t.Errorf("%d tasks and %d steps are left, want 5 and 1", left, leftSteps)
	}
	must(db.Exec("DELETE FROM a2a_tasks WHERE id = 'recent'"))
}

func checkExpiry(t *testing.T, store seen.Store) {
	for _, id := range []string{"a", "b", "c"} {
		if err := store.Remember(t.Context(), id); err != nil || must(store.Seen(t.Context(), id)) {
			t.Errorf("id %s didn't expire; error %v", id, err)
		}
	}
}

func errorOf[T any](_ T, err error) error { return err }

func checkTasks(t *testing.T, db *sql.DB) {
	ctx := t.Context()
	as := func(name string) *sqltasks.Store {
		return must(sqltasks.New(ctx, db, func(context.Context) (string, error) { return name, nil }))
	}
	ann, bob := as("ann"), as("bob")
	var last *a2a.Task
	for i := range 5 {
		last = &a2a.Task{
			ID:        a2a.TaskID(fmt.Sprint(i)),
			ContextID: fmt.Sprint("c", i%2),
			Artifacts: []*a2a.Artifact{{ID: "a"}},
			History:   []*a2a.Message{{ID: "old"}, {ID: "new"}},
			Status:    a2a.TaskStatus{State: a2a.TaskStateWorking, Timestamp: new(time.Unix(int64(i/2), 0))},
		}
		must(ann.Create(ctx, last))
	}
	last.Status.State = a2a.TaskStateCompleted
	update := &taskstore.UpdateRequest{Task: last, PrevVersion: 1}
	if version := must(ann.Update(ctx, update)); version != 2 {
		t.Errorf("version %d after one update", version)
	}
	for name, errs := range map[string][2]error{
		"second Create":            {errorOf(ann.Create(ctx, last)), taskstore.ErrTaskAlreadyExists},
		"stale Update":             {errorOf(ann.Update(ctx, update)), taskstore.ErrConcurrentModification},
		"Update without version":   {errorOf(ann.Update(ctx, &taskstore.UpdateRequest{Task: last})), nil},
		"Update by another caller": {errorOf(bob.Update(ctx, &taskstore.UpdateRequest{Task: last})), a2a.ErrTaskNotFound},
		"Get by another caller":    {errorOf(bob.Get(ctx, last.ID)), a2a.ErrTaskNotFound},
		"Get without a caller":     {errorOf(as("").Get(ctx, last.ID)), a2a.ErrUnauthenticated},
		"wrong page token":         {errorOf(ann.List(ctx, &a2a.ListTasksRequest{PageToken: "1-zz"})), a2a.ErrInvalidParams},
		"wrong page size":          {errorOf(ann.List(ctx, &a2a.ListTasksRequest{PageSize: 101})), a2a.ErrInvalidParams},
	} {
		if !errors.Is(errs[0], errs[1]) {
			t.Errorf("%s: got %v, want %v", name, errs[0], errs[1])
		}
	}
	for want, req := range map[string]*a2a.ListTasksRequest{
		"43210": {}, "31": {ContextID: "c1"}, "4": {Status: a2a.TaskStateCompleted}, "432": {StatusTimestampAfter: new(time.Unix(1, 0))},
	} {
		req.PageSize, req.HistoryLength = 2, new(1)
		got := ""
		for hasMore := true; hasMore; hasMore = req.PageToken != "" {
			page := must(ann.List(ctx, req))
			for _, task := range page.Tasks {
				got += string(task.ID)
				if task.History[0].ID != "new" || task.Artifacts != nil || page.TotalSize != len(want) {
					t.Errorf("List(%+v) returned %+v, of %d tasks", req, task, page.TotalSize)
				}
			}
			req.PageToken = page.NextPageToken
		}
		if got != want {
			t.Errorf("List(%+v) returned the tasks %s, want %s", req, got, want)
		}
	}
	if tasks := must(bob.List(ctx, &a2a.ListTasksRequest{})).Tasks; tasks == nil || len(tasks) > 0 {
		t.Errorf("another caller's list is %#v, want an empty slice", tasks)
	}
	all, working := must(bob.All(ctx)), must(bob.All(ctx, a2a.TaskStateWorking))
	if len(all) != 5 || len(working) != 4 || all[0].User != "ann" {
		t.Errorf("All returned %v, of which %v are working", all, working)
	}
}
