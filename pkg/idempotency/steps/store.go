// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package steps

import (
	"context"
	"database/sql"
	"encoding/json"
	"sync"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/internal/dialect"
)

// Step is the record of one step. Treat its JSON as read-only.
type Step struct {
	// Number counts from 1 within the task.
	Number int
	Name   string
	Input  json.RawMessage
	// Result is nil until the step has finished. An unfinished step may have had its effect.
	Result json.RawMessage
}

// Store holds the steps of tasks and is safe for concurrent use. Check an implementation with storetest.Steps.
type Store interface {
	// Record atomically adds the step, or only its result if the stored step has none. It returns the stored step.
	Record(ctx context.Context, task a2a.TaskID, step Step) (Step, error)
	// Delete removes a task's steps. Call it only after the task's terminal state is stored.
	// sqltasks.Store.Sweep calls it for each task that expires.
	Delete(ctx context.Context, task a2a.TaskID) error
}

// NewMemory returns a store that lasts as long as the process.
func NewMemory() Store { return &memoryStore{tasks: map[a2a.TaskID]map[int]Step{}} }

type memoryStore struct {
	mu    sync.Mutex
	tasks map[a2a.TaskID]map[int]Step
}

func (m *memoryStore) Record(_ context.Context, task a2a.TaskID, step Step) (Step, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.tasks[task] == nil {
		m.tasks[task] = map[int]Step{}
	}
	stored, ok := m.tasks[task][step.Number]
	if !ok {
		stored = step
	} else if stored.Result == nil {
		stored.Result = step.Result
	}
	m.tasks[task][step.Number] = stored
	return stored, nil
}

func (m *memoryStore) Delete(_ context.Context, task a2a.TaskID) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.tasks, task)
	return nil
}

// NewSQL returns a store in SQLite or PostgreSQL, and creates the table a2a_steps if it is missing.
func NewSQL(ctx context.Context, db *sql.DB) (Store, error) {
	d, err := dialect.New(ctx, db, "a2a_steps", `CREATE TABLE IF NOT EXISTS a2a_steps (
		task_id TEXT, number INTEGER, name TEXT NOT NULL, input BYTEA, result BYTEA, PRIMARY KEY (task_id, number))`)
	if err != nil {
		return nil, err
	}
	return sqlStore{d}, nil
}

type sqlStore struct{ db *dialect.DB }

func (s sqlStore) Record(ctx context.Context, task a2a.TaskID, step Step) (Step, error) {
	err := s.db.QueryRow(ctx, `
		INSERT INTO a2a_steps AS s (task_id, number, name, input, result) VALUES ($1, $2, $3, $4, $5)
		ON CONFLICT (task_id, number) DO UPDATE SET result = coalesce(s.result, excluded.result)
		RETURNING name, input, result`, task, step.Number, step.Name, []byte(step.Input), []byte(step.Result),
	).Scan(&step.Name, (*[]byte)(&step.Input), (*[]byte)(&step.Result))
	return step, err
}

func (s sqlStore) Delete(ctx context.Context, task a2a.TaskID) error {
	_, err := s.db.Exec(ctx, `DELETE FROM a2a_steps WHERE task_id = $1`, task)
	return err
}
