// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package sqltasks is a durable task store for the A2A Go SDK, in SQLite or PostgreSQL.
// The SDK's own store forgets its tasks at a restart, and a repeated message then finds none.
package sqltasks

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv/taskstore"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/internal/dialect"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/steps"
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

// ErrUndecodable means that the JSON of a task can't be decoded. The store refuses to write such a task.
var ErrUndecodable = errors.New("can't decode the task")

// Store is a [taskstore.Store] in which callers see only their own tasks. [Store.Sweep] deletes old tasks.
type Store struct {
	db        *dialect.DB
	principal taskstore.Authenticator
}

// New creates the table a2a_tasks if it is missing. principal names the caller; an empty name is refused.
func New(ctx context.Context, db *sql.DB, principal taskstore.Authenticator) (*Store, error) {
	d, err := dialect.New(ctx, db, "a2a_tasks", schema, addFinishTime)
	if err != nil {
		return nil, err
	}
	return &Store{d, principal}, nil
}

// Create implements [taskstore.Store].
func (s *Store) Create(ctx context.Context, task *a2a.Task) (taskstore.TaskVersion, error) {
	values, err := s.encode(ctx, task)
	if err != nil {
		return 0, err
	}
	n, err := s.db.Exec(ctx, `
		INSERT INTO a2a_tasks (id, principal, context_id, state, status_time, task, finished_at, version)
		VALUES ($1, $2, $3, $4, $5, $6, CASE WHEN $7 THEN $now END, 1) ON CONFLICT DO NOTHING`, values...)
	if n == 0 {
		return 0, cmp.Or(err, taskstore.ErrTaskAlreadyExists)
	}
	return 1, nil
}

// Update implements [taskstore.Store]. It writes even if ctx has ended, because the SDK stores an executor's failure
// with a canceled context. Without that write, the next start would resume the failed task.
func (s *Store) Update(ctx context.Context, req *taskstore.UpdateRequest) (version taskstore.TaskVersion, err error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 15*time.Second)
	defer cancel()
	values, err := s.encode(ctx, req.Task)
	if err != nil {
		return 0, err
	}
	err = s.db.Query(ctx, func(rows *sql.Rows) error { return rows.Scan(&version) }, `
		UPDATE a2a_tasks SET context_id = $3, state = $4, status_time = $5, task = $6,
			finished_at = CASE WHEN $7 THEN $now END, version = version + 1
		WHERE id = $1 AND principal = $2 AND (version = $8 OR $8 = 0) RETURNING version`,
		append(values, req.PrevVersion)...)
	if err == nil && version == 0 {
		_, err = s.Get(ctx, req.Task.ID)
		return 0, cmp.Or(err, taskstore.ErrConcurrentModification)
	}
	return version, err
}

// Get implements [taskstore.Store].
func (s *Store) Get(ctx context.Context, id a2a.TaskID) (*taskstore.StoredTask, error) {
	caller, err := s.identifyCaller(ctx)
	if err != nil {
		return nil, err
	}
	tasks, _, err := s.find(ctx, "WHERE id = $1 AND principal = $2", id, caller)
	if err != nil || len(tasks) == 0 {
		return nil, cmp.Or(err, a2a.ErrTaskNotFound)
	}
	return tasks[0], nil
}

// List implements [taskstore.Store]. The task with the newest status comes first.
func (s *Store) List(ctx context.Context, req *a2a.ListTasksRequest) (*a2a.ListTasksResponse, error) {
	caller, err := s.identifyCaller(ctx)
	if err != nil {
		return nil, err
	}
	page := &a2a.ListTasksResponse{Tasks: []*a2a.Task{}, PageSize: cmp.Or(req.PageSize, 50)}
	if page.PageSize < 1 || page.PageSize > 100 {
		return nil, a2a.NewError(a2a.ErrInvalidParams, "pageSize must be between 1 and 100")
	}
	lastTime, lastID := int64(math.MaxInt64), ""
	if _, err := fmt.Sscanf(req.PageToken, "%d-%x\n", &lastTime, &lastID); err != nil && req.PageToken != "" {
		return nil, a2a.NewError(a2a.ErrInvalidParams, "pageToken must be the nextPageToken of an earlier response")
	}
	var args []any
	param := func(value any) string {
		args = append(args, value)
		return fmt.Sprint("$", len(args))
	}
	where := "WHERE principal = " + param(caller)
	if req.ContextID != "" {
		where += " AND context_id = " + param(req.ContextID)
	}
	if req.Status != a2a.TaskStateUnspecified {
		where += " AND state = " + param(string(req.Status))
	}
	if req.StatusTimestampAfter != nil {
		where += " AND status_time >= " + param(req.StatusTimestampAfter.UnixMicro())
	}
	if err := s.db.QueryRow(ctx, "SELECT count(*) FROM a2a_tasks "+where, args...).Scan(&page.TotalSize); err != nil {
		return nil, err
	}
	where += fmt.Sprintf(" AND (status_time, id) < (%s, %s) ORDER BY status_time DESC, id DESC LIMIT %d",
		param(lastTime), param(lastID), page.PageSize+1)
	tasks, tokens, err := s.find(ctx, where, args...)
	if err != nil {
		return nil, err
	}
	if len(tasks) > page.PageSize {
		tasks, page.NextPageToken = tasks[:page.PageSize], tokens[page.PageSize-1]
	}
	for _, stored := range tasks {
		task := stored.Task
		if req.HistoryLength != nil && len(task.History) > *req.HistoryLength {
			task.History = task.History[len(task.History)-max(*req.HistoryLength, 0):]
		}
		if !req.IncludeArtifacts {
			task.Artifacts = nil
		}
		page.Tasks = append(page.Tasks, task)
	}
	return page, nil
}

// All returns the tasks of all callers, oldest status first. If states are given, it returns only tasks in those.
// An agent calls it at its start to find the tasks that a crash interrupted.
// If the error is [ErrUndecodable], it names the skipped tasks, and the result has all other tasks.
func (s *Store) All(ctx context.Context, states ...a2a.TaskState) ([]*taskstore.StoredTask, error) {
	where, args := "WHERE $1", []any{len(states) == 0}
	for _, state := range states {
		args = append(args, string(state))
		where += fmt.Sprint(" OR state = $", len(args))
	}
	tasks, _, err := s.find(ctx, where+" ORDER BY status_time, id", args...)
	return tasks, err
}

// Sweep deletes the tasks that ended more than retention ago, and their steps, once a minute until ctx ends.
// retention must be at least that of the deduplication table, or a repeated message would not find its task.
// Errors go to logger unless that is nil.
func (s *Store) Sweep(ctx context.Context, retention time.Duration, stepStore steps.Store, logger *slog.Logger) {
	const batch = 500
	for ctx.Err() == nil {
		deleted, err := s.deleteExpired(ctx, retention, stepStore, batch)
		if err != nil && ctx.Err() == nil && logger != nil {
			logger.Warn("can't delete expired tasks", "error", err)
		}
		if deleted < batch {
			select {
			case <-time.After(time.Minute):
			case <-ctx.Done():
			}
		}
	}
}

func (s *Store) deleteExpired(
	ctx context.Context, retention time.Duration, stepStore steps.Store, limit int,
) (int, error) {
	var expired []a2a.TaskID
	err := s.db.Query(ctx, func(rows *sql.Rows) error {
		expired = append(expired, "")
		return rows.Scan(&expired[len(expired)-1])
	}, "SELECT id FROM a2a_tasks WHERE finished_at <= $now - $1 LIMIT $2", retention.Milliseconds(), limit)
	if err != nil {
		return 0, err
	}
	for deleted, id := range expired {
		// The steps go first. In the other order, a crash would leave steps that no later sweep finds.
		if err := stepStore.Delete(ctx, id); err != nil {
			return deleted, err
		}
		if _, err := s.db.Exec(ctx, "DELETE FROM a2a_tasks WHERE id = $1", id); err != nil {
			return deleted, err
		}
	}
	return len(expired), nil
}

func (s *Store) identifyCaller(ctx context.Context) (string, error) {
	name, err := s.principal(ctx)
	if name == "" {
		err = cmp.Or(err, a2a.ErrUnauthenticated)
	}
	return name, err
}

// encode returns the values of id, principal, context_id, state, status_time and task, and whether the task has ended.
func (s *Store) encode(ctx context.Context, task *a2a.Task) ([]any, error) {
	caller, err := s.identifyCaller(ctx)
	if err != nil {
		return nil, err
	}
	restoreEmptyFiles(task)
	body, err := json.Marshal(task)
	if err == nil {
		_, err = decode(task.ID, body)
	}
	statusTime := cmp.Or(task.Status.Timestamp, new(time.Now()))
	state := task.Status.State
	return []any{task.ID, caller, task.ContextID, string(state), statusTime.UnixMicro(), body, state.Terminal()}, err
}

// restoreEmptyFiles undoes an effect of the SDK's deep copy, which turns an empty file into nil. The SDK encodes nil as
// "raw":null and can't decode that. The task is changed in place, because the SDK also sends its parts to clients.
func restoreEmptyFiles(task *a2a.Task) {
	var parts []*a2a.Part
	for _, message := range append([]*a2a.Message{task.Status.Message}, task.History...) {
		if message != nil {
			parts = append(parts, message.Parts...)
		}
	}
	for _, artifact := range task.Artifacts {
		if artifact != nil {
			parts = append(parts, artifact.Parts...)
		}
	}
	for _, part := range parts {
		if part == nil {
			continue
		}
		if raw, ok := part.Content.(a2a.Raw); ok && raw == nil {
			part.Content = a2a.Raw{}
		}
	}
}

func decode(id a2a.TaskID, body []byte) (*a2a.Task, error) {
	task := &a2a.Task{}
	if err := json.Unmarshal(body, task); err != nil {
		return nil, fmt.Errorf("%w %s: %w", ErrUndecodable, id, err)
	}
	return task, nil
}

// find returns the selected tasks, and for each the token of the page that begins after it.
func (s *Store) find(
	ctx context.Context, clauses string, args ...any,
) (tasks []*taskstore.StoredTask, tokens []string, err error) {
	var skipped []error
	err = s.db.Query(ctx, func(rows *sql.Rows) (err error) {
		var stored taskstore.StoredTask
		var id, body []byte
		var statusTime int64
		if err := rows.Scan(&id, &statusTime, &stored.User, &stored.Version, &body); err != nil {
			return err
		}
		if stored.Task, err = decode(a2a.TaskID(id), body); err != nil {
			skipped = append(skipped, err)
			return nil
		}
		tasks, tokens = append(tasks, &stored), append(tokens, fmt.Sprintf("%d-%x", statusTime, id))
		return nil
	}, "SELECT id, status_time, principal, version, task FROM a2a_tasks "+clauses, args...)
	return tasks, tokens, cmp.Or(err, errors.Join(skipped...))
}
