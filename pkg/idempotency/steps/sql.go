// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package steps

import (
	"context"
	"database/sql"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/internal/dialect"
)

const schema = `
CREATE TABLE IF NOT EXISTS a2a_steps (
	task_id TEXT,
	number  INTEGER,
	name    TEXT NOT NULL,
	input   BYTEA,
	result  BYTEA,
	PRIMARY KEY (task_id, number)
)`

// NewSQL returns a store backed by SQLite or PostgreSQL, and creates the a2a_steps table if it is missing.
func NewSQL(ctx context.Context, db *sql.DB) (Store, error) {
	d, err := dialect.New(ctx, db, "a2a_steps", schema)
	if err != nil {
		return nil, err
	}
	return sqlStore{db: d}, nil
}

type sqlStore struct{ db *dialect.DB }

func (s sqlStore) Record(ctx context.Context, task a2a.TaskID, step Step) (Step, error) {
	const upsert = `
		INSERT INTO a2a_steps AS s (task_id, number, name, input, result) VALUES ($1, $2, $3, $4, $5)
		ON CONFLICT (task_id, number) DO UPDATE SET result = coalesce(s.result, excluded.result)
		RETURNING name, input, result`

	row := s.db.QueryRow(ctx, upsert, task, step.Number, step.Name, []byte(step.Input), []byte(step.Result))
	err := row.Scan(&step.Name, (*[]byte)(&step.Input), (*[]byte)(&step.Result))
	return step, err
}

func (s sqlStore) Delete(ctx context.Context, task a2a.TaskID) error {
	_, err := s.db.Exec(ctx, `DELETE FROM a2a_steps WHERE task_id = $1`, task)
	return err
}
