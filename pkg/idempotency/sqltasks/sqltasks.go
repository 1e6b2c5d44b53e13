// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package sqltasks is a durable task store for the A2A Go SDK, backed by SQLite or PostgreSQL.
// The SDK's in-memory store loses its tasks on restart, which leaves nothing to replay for a duplicate message.
package sqltasks

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv/taskstore"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/internal/dialect"
)

const schema = `
CREATE TABLE IF NOT EXISTS a2a_tasks (
	id          TEXT PRIMARY KEY,
	principal   TEXT NOT NULL,
	context_id  TEXT NOT NULL,
	state       TEXT NOT NULL,
	status_time BIGINT NOT NULL, -- Unix microseconds
	version     BIGINT NOT NULL,
	task        BYTEA NOT NULL
);
CREATE INDEX IF NOT EXISTS a2a_tasks_time ON a2a_tasks (principal, status_time, id);
CREATE INDEX IF NOT EXISTS a2a_tasks_context ON a2a_tasks (principal, context_id, status_time, id)`

// addFinishTime is schema version 2. finished_at is NULL until the task ends, and then the database's time in Unix
// milliseconds. Expiry can't use status_time, because the executor chooses that value.
const addFinishTime = `
ALTER TABLE a2a_tasks ADD COLUMN finished_at BIGINT;
UPDATE a2a_tasks SET finished_at = $now
WHERE state IN ('TASK_STATE_COMPLETED', 'TASK_STATE_FAILED', 'TASK_STATE_CANCELED', 'TASK_STATE_REJECTED');
CREATE INDEX a2a_tasks_finished ON a2a_tasks (finished_at) WHERE finished_at IS NOT NULL`

const updateTimeout = 15 * time.Second

// Store is a [taskstore.Store] in which callers see only their own tasks. [Store.Sweep] deletes old tasks.
type Store struct {
	db        *dialect.DB
	principal taskstore.Authenticator
}

// New returns a store, and creates or upgrades the a2a_tasks table. principal returns the caller's name.
// Requests with an empty name fail with [a2a.ErrUnauthenticated].
func New(ctx context.Context, db *sql.DB, principal taskstore.Authenticator) (*Store, error) {
	d, err := dialect.New(ctx, db, "a2a_tasks", schema, addFinishTime)
	if err != nil {
		return nil, err
	}
	return &Store{db: d, principal: principal}, nil
}

// Create implements [taskstore.Store].
func (s *Store) Create(ctx context.Context, task *a2a.Task) (taskstore.TaskVersion, error) {
	args, err := s.writeArgs(ctx, task)
	if err != nil {
		return 0, err
	}

	const insert = `
		INSERT INTO a2a_tasks (id, principal, context_id, state, status_time, task, finished_at, version)
		VALUES ($1, $2, $3, $4, $5, $6, CASE WHEN $7 THEN $now END, 1) ON CONFLICT DO NOTHING`
	inserted, err := s.db.Exec(ctx, insert, args...)
	if err != nil {
		return 0, err
	}
	if inserted == 0 {
		return 0, taskstore.ErrTaskAlreadyExists
	}
	return 1, nil
}

// Update implements [taskstore.Store]. It ignores the cancellation of ctx, because a2a-go v2 stores an executor's
// failure with a canceled context. Without that write, the failed task would be resumed at the next startup.
func (s *Store) Update(ctx context.Context, req *taskstore.UpdateRequest) (taskstore.TaskVersion, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), updateTimeout)
	defer cancel()

	args, err := s.writeArgs(ctx, req.Task)
	if err != nil {
		return 0, err
	}
	args = append(args, req.PrevVersion)

	const update = `
		UPDATE a2a_tasks SET context_id = $3, state = $4, status_time = $5, task = $6,
			finished_at = CASE WHEN $7 THEN $now END, version = version + 1
		WHERE id = $1 AND principal = $2 AND (version = $8 OR $8 = 0)
		RETURNING version`
	var version taskstore.TaskVersion
	scan := func(rows *sql.Rows) error { return rows.Scan(&version) }
	if err := s.db.Query(ctx, scan, update, args...); err != nil {
		return 0, err
	}
	if version == 0 {
		return 0, s.diagnoseUpdate(ctx, req.Task.ID)
	}
	return version, nil
}

// diagnoseUpdate returns the error for an Update that matched no row.
func (s *Store) diagnoseUpdate(ctx context.Context, id a2a.TaskID) error {
	if _, err := s.Get(ctx, id); err != nil {
		return err
	}
	return taskstore.ErrConcurrentModification
}

// Get implements [taskstore.Store].
func (s *Store) Get(ctx context.Context, id a2a.TaskID) (*taskstore.StoredTask, error) {
	caller, err := s.caller(ctx)
	if err != nil {
		return nil, err
	}

	rows, err := s.find(ctx, "WHERE id = $1 AND principal = $2", id, caller)
	if err != nil {
		return nil, err
	}
	if len(rows) == 0 {
		return nil, a2a.ErrTaskNotFound
	}
	return &rows[0].StoredTask, nil
}

func (s *Store) caller(ctx context.Context) (string, error) {
	name, err := s.principal(ctx)
	if err != nil {
		return "", err
	}
	if name == "" {
		return "", a2a.ErrUnauthenticated
	}
	return name, nil
}

// writeArgs returns the statement arguments that Create and Update share.
func (s *Store) writeArgs(ctx context.Context, task *a2a.Task) ([]any, error) {
	caller, err := s.caller(ctx)
	if err != nil {
		return nil, err
	}

	body, err := encode(task)
	if err != nil {
		return nil, err
	}

	statusTime := cmp.Or(task.Status.Timestamp, new(time.Now()))
	return []any{
		task.ID,                      // $1
		caller,                       // $2
		task.ContextID,               // $3
		string(task.Status.State),    // $4
		statusTime.UnixMicro(),       // $5
		body,                         // $6
		task.Status.State.Terminal(), // $7
	}, nil
}

type taskRow struct {
	taskstore.StoredTask
	cursor cursor
}

// find returns the rows that the SQL clauses select. If some can't be decoded, it returns the rest and ErrUndecodable.
func (s *Store) find(ctx context.Context, clauses string, args ...any) ([]taskRow, error) {
	var found []taskRow
	var skipped []error
	scan := func(rows *sql.Rows) error {
		var row taskRow
		var body []byte
		err := rows.Scan(&row.cursor.id, &row.cursor.statusTime, &row.User, &row.Version, &body)
		if err != nil {
			return err
		}

		row.Task, err = decode(a2a.TaskID(row.cursor.id), body)
		if err != nil {
			skipped = append(skipped, err)
			return nil
		}

		found = append(found, row)
		return nil
	}

	query := "SELECT id, status_time, principal, version, task FROM a2a_tasks " + clauses
	if err := s.db.Query(ctx, scan, query, args...); err != nil {
		return nil, err
	}
	return found, errors.Join(skipped...)
}
