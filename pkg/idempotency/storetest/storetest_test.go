// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package storetest_test

import (
	"context"
	"database/sql"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/postgres"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/seen"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/sqlite"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/sqltasks"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/steps"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/storetest"
)

func TestMemoryStores(t *testing.T) {
	t.Run("dedup", func(t *testing.T) { storetest.Dedup(t, dedup.NewMemory()) })
	t.Run("seen", func(t *testing.T) { storetest.Seen(t, seen.NewMemory(time.Hour)) })
	t.Run("seen ids expire", func(t *testing.T) { wantIDsToExpireImmediately(t, seen.NewMemory(0)) })
	t.Run("steps", func(t *testing.T) { storetest.Steps(t, steps.NewMemory()) })
}

func TestSQLiteStores(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "odd ?#%.db")

	testSQLStores(t, func() (*sql.DB, error) { return sqlite.Open(t.Context(), path) })

	info, err := os.Stat(path)
	noError(t, err)
	if info.Mode() != 0o600 {
		t.Errorf("the file has mode %v, want 0600", info.Mode())
	}
}

// The operator's test/conformance starts PostgreSQL and runs this test.
func TestPostgresStores(t *testing.T) {
	t.Parallel()
	url := os.Getenv("TEST_POSTGRES_URL")
	if url == "" {
		t.Skip("set TEST_POSTGRES_URL to an empty database")
	}

	testSQLStores(t, func() (*sql.DB, error) { return postgres.Open(url) })
}

// SQLite returns the rows of a statement before it commits. A deferred constraint fails the commit, as a full disk would.
func TestSQLiteClaimReportsAFailedCommit(t *testing.T) {
	db, err := sqlite.Open(t.Context(), filepath.Join(t.TempDir(), "db"))
	noError(t, err)
	defer func() { _ = db.Close() }()

	store, err := dedup.NewSQL(t.Context(), db)
	noError(t, err)
	execSQL(t, db, `PRAGMA foreign_keys = ON;
		CREATE TABLE orphans (id BLOB REFERENCES a2a_dedup_messages DEFERRABLE INITIALLY DEFERRED);
		CREATE TRIGGER spoil AFTER INSERT ON a2a_dedup_messages BEGIN INSERT INTO orphans VALUES ('none'); END`)

	row, err := store.Claim(t.Context(), dedup.Claim{Owner: "me", Retention: time.Hour})

	if err == nil {
		t.Errorf("Claim returned %+v, which was never committed; want an error", row)
	}
}

type openFunc func() (*sql.DB, error)

// testSQLStores runs all tests in one database. The first test needs it empty, and the last one leaves it unusable.
func testSQLStores(t *testing.T, open openFunc) {
	t.Run("replicas that start together share one table and one id", func(t *testing.T) { testConcurrentStart(t, open) })

	db, err := open()
	noError(t, err)
	defer func() { _ = db.Close() }()

	t.Run("dedup", func(t *testing.T) {
		store, err := dedup.NewSQL(t.Context(), db)
		noError(t, err)

		storetest.Dedup(t, store)
	})

	t.Run("seen", func(t *testing.T) {
		store, err := seen.NewSQL(t.Context(), db, time.Hour)
		noError(t, err)

		storetest.Seen(t, store)
	})

	t.Run("seen ids expire and are deleted", func(t *testing.T) {
		store, err := seen.NewSQL(t.Context(), db, 0)
		noError(t, err)

		wantIDsToExpireImmediately(t, store)
		wantRows(t, db, "a2a_seen", 1) // only the last id
	})

	t.Run("steps", func(t *testing.T) {
		store, err := steps.NewSQL(t.Context(), db)
		noError(t, err)

		storetest.Steps(t, store)
	})

	t.Run("tasks are written by version and owner", func(t *testing.T) { testTaskErrors(t, db) })
	t.Run("tasks are listed newest first", func(t *testing.T) { testTaskListing(t, db) })
	t.Run("only All returns the tasks of other callers", func(t *testing.T) { testTasksOfOtherCallers(t, db) })
	t.Run("only finished tasks expire, with their steps", func(t *testing.T) { testTaskExpiry(t, db) })
	t.Run("an older schema is upgraded", func(t *testing.T) { testSchemaUpgrade(t, db) })
	t.Run("a newer schema is refused", func(t *testing.T) { testNewerSchema(t, db) })
}

func testConcurrentStart(t *testing.T, open openFunc) {
	const replicas = 6

	owners := make([]string, replicas)
	errs := make([]error, replicas)
	var group sync.WaitGroup
	for i := range replicas {
		group.Go(func() { owners[i], errs[i] = startReplicaAndClaim(t.Context(), open, strconv.Itoa(i)) })
	}
	group.Wait()
	noError(t, errors.Join(errs...))

	if want := slices.Repeat(owners[:1], replicas); !slices.Equal(owners, want) {
		t.Errorf("the replicas see the owners %q, want one owner", owners)
	}
}

// startReplicaAndClaim claims the same row for every replica, and returns the row's owner with the store's id.
func startReplicaAndClaim(ctx context.Context, open openFunc, name string) (string, error) {
	db, err := open()
	if err != nil {
		return "", err
	}
	defer func() { _ = db.Close() }()

	store, err := dedup.NewSQL(ctx, db)
	if err != nil {
		return "", err
	}

	id, err := store.ID(ctx)
	if err != nil {
		return "", err
	}

	row, err := store.Claim(ctx, dedup.Claim{Owner: name, Lease: time.Hour, Retention: 9000 * time.Hour})
	return row.Owner + " in " + id, err
}

func testSchemaUpgrade(t *testing.T, db *sql.DB) {
	resetTasks(t, db)
	leaveOneFinishedTask(t, db)
	downgradeToSchemaVersion1(t, db)

	_, err := sqltasks.New(t.Context(), db, dedup.SingleCaller)
	noError(t, err)

	wantRows(t, db, "a2a_tasks WHERE finished_at IS NOT NULL", 1)
}

func testNewerSchema(t *testing.T, db *sql.DB) {
	markSchemaAsNewer(t, db)

	errs := map[string]error{
		"dedup":    errorOf(dedup.NewSQL(t.Context(), db)),
		"seen":     errorOf(seen.NewSQL(t.Context(), db, 0)),
		"steps":    errorOf(steps.NewSQL(t.Context(), db)),
		"sqltasks": errorOf(sqltasks.New(t.Context(), db, dedup.SingleCaller)),
	}

	for store, err := range errs {
		if err == nil || !strings.Contains(err.Error(), "has schema version 99") {
			t.Errorf("%s: got error %v, want one that names version 99", store, err)
		}
	}
}

func wantIDsToExpireImmediately(t *testing.T, store seen.Store) {
	t.Helper()

	for _, id := range []string{"a", "b", "c"} {
		noError(t, store.Remember(t.Context(), id))

		remembered, err := store.Seen(t.Context(), id)
		noError(t, err)
		if remembered {
			t.Errorf("id %s is still remembered, want it expired", id)
		}
	}
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("unexpected error: %v", err)
	}
}

func errorOf[T any](_ T, err error) error { return err }

func execSQL(t *testing.T, db *sql.DB, statement string) {
	t.Helper()

	_, err := db.Exec(statement)
	noError(t, err)
}

// countRows takes a table and an optional WHERE clause.
func countRows(t *testing.T, db *sql.DB, from string) int {
	t.Helper()

	var rows int
	noError(t, db.QueryRow("SELECT count(*) FROM "+from).Scan(&rows))
	return rows
}

func wantRows(t *testing.T, db *sql.DB, from string, want int) {
	t.Helper()
	if got := countRows(t, db, from); got != want {
		t.Errorf("%s: got %d rows, want %d", from, got, want)
	}
}

// leaveOneFinishedTask deletes the task that resetTasks has finished, and fails task 0 without setting finished_at.
func leaveOneFinishedTask(t *testing.T, db *sql.DB) {
	t.Helper()
	execSQL(t, db, `DELETE FROM a2a_tasks WHERE id = '4';
		UPDATE a2a_tasks SET state = 'TASK_STATE_FAILED' WHERE id = '0'`)
}

// downgradeToSchemaVersion1 removes finished_at, which version 1 lacked.
func downgradeToSchemaVersion1(t *testing.T, db *sql.DB) {
	t.Helper()
	execSQL(t, db, `DROP INDEX a2a_tasks_finished;
		ALTER TABLE a2a_tasks DROP COLUMN finished_at;
		UPDATE a2a_schema_versions SET version = 1`)
}

// markSchemaAsNewer makes the tables look as if a later release had migrated them.
func markSchemaAsNewer(t *testing.T, db *sql.DB) {
	t.Helper()
	execSQL(t, db, "UPDATE a2a_schema_versions SET version = 99")
}
