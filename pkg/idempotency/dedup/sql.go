// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"database/sql"
	"errors"
	"fmt"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/internal/dialect"
)

const schema = `
CREATE TABLE IF NOT EXISTS a2a_dedup_messages (
	id           BYTEA PRIMARY KEY,
	principal    TEXT NOT NULL, -- for people only, like message_id
	message_id   TEXT NOT NULL,
	digest       TEXT NOT NULL,
	owner        TEXT NOT NULL,
	is_takeover  BOOLEAN NOT NULL DEFAULT FALSE,
	is_open      BOOLEAN NOT NULL DEFAULT TRUE,
	lease_end    BIGINT NOT NULL,
	expiry       BIGINT NOT NULL,
	planned_task BYTEA,
	task_id      BYTEA,
	message      BYTEA
);
CREATE INDEX IF NOT EXISTS a2a_dedup_messages_expiry ON a2a_dedup_messages (expiry)`

// NewSQL returns a store in SQLite or PostgreSQL, and creates the table a2a_dedup_messages if it is missing.
// It uses the database's clock, so a replica with a wrong clock does no harm.
// The packages sqlite and postgres open a database with suitable settings.
func NewSQL(ctx context.Context, db *sql.DB) (Store, error) {
	d, err := dialect.New(ctx, db, "a2a_dedup_messages", schema)
	if err != nil {
		return nil, err
	}
	return sqlStore{d}, nil
}

type sqlStore struct{ db *dialect.DB }

func (s sqlStore) Claim(ctx context.Context, c Claim) (Row, error) {
	const columns = "digest, owner, is_takeover, planned_task, task_id, message"
	const insert = `
		INSERT INTO a2a_dedup_messages AS m (id, principal, message_id, digest, owner, lease_end, expiry)
		VALUES ($1, $2, $3, $4, $5, $now + $6, $now + $7)
		ON CONFLICT (id) DO UPDATE SET
			digest = $4, owner = $5, lease_end = excluded.lease_end, expiry = excluded.expiry,
			is_open = TRUE, task_id = NULL, message = NULL,
			is_takeover = m.expiry > $now, planned_task = CASE WHEN m.expiry > $now THEN m.planned_task END
		WHERE m.expiry <= $now OR (m.is_open AND m.digest = $4 AND m.lease_end <= $now)
		RETURNING ` + columns
	var row *Row
	for row == nil { // repeats only if the row was deleted between the two statements
		err := s.db.Write(ctx, insert, func(ctx context.Context, stmt *sql.Stmt) (err error) {
			row, err = scanRow(stmt.QueryRowContext(ctx, hashKey(c.Key), escape(c.Key.Principal), escape(c.Key.MessageID),
				c.Digest, c.Owner, c.Lease.Milliseconds(), c.Retention.Milliseconds()))
			return err
		})
		if row == nil && err == nil {
			row, err = scanRow(s.db.QueryRow(ctx, `SELECT `+columns+` FROM a2a_dedup_messages WHERE id = $1`, hashKey(c.Key)))
		}
		if err != nil {
			return Row{}, err
		}
	}
	return *row, nil
}

func (s sqlStore) Renew(ctx context.Context, c Claim, planned a2a.TaskID) error {
	n, err := s.db.Exec(ctx, `
		UPDATE a2a_dedup_messages SET lease_end = $now + $3, expiry = $now + $4, planned_task = coalesce($5, planned_task)
		WHERE id = $1 AND owner = $2 AND is_open`,
		hashKey(c.Key), c.Owner, c.Lease.Milliseconds(), c.Retention.Milliseconds(), nullIfEmpty([]byte(planned)))
	if n == 0 {
		return cmp.Or(err, ErrNotHeld)
	}
	return nil
}

func (s sqlStore) Bind(ctx context.Context, key Key, outcome Outcome) error {
	n, err := s.db.Exec(ctx, `
		UPDATE a2a_dedup_messages SET is_open = FALSE, task_id = $2, message = $3
		WHERE id = $1 AND (is_open OR task_id = $2 OR message = $3)`,
		hashKey(key), nullIfEmpty([]byte(outcome.TaskID)), nullIfEmpty(outcome.Message))
	if err != nil || n > 0 {
		return err
	}
	err = s.db.QueryRow(ctx, `SELECT count(*) FROM a2a_dedup_messages WHERE id = $1`, hashKey(key)).Scan(&n)
	if n == 0 {
		return cmp.Or(err, ErrNoRow)
	}
	return ErrBound
}

func (s sqlStore) Delete(ctx context.Context, key Key, owner string) error {
	_, err := s.db.Exec(ctx, `DELETE FROM a2a_dedup_messages WHERE id = $1 AND owner = $2 AND is_open`,
		hashKey(key), owner)
	return err
}

func (s sqlStore) DeleteExpired(ctx context.Context, limit int) (int, error) {
	return s.db.DeleteExpired(ctx, "a2a_dedup_messages", limit)
}

// scanRow returns nil if there is no row.
func scanRow(result *sql.Row) (*Row, error) {
	row := &Row{}
	var planned, task, message []byte
	err := result.Scan(&row.Digest, &row.Owner, &row.IsTakeover, &planned, &task, &message)
	if errors.Is(err, sql.ErrNoRows) {
		return nil, nil
	}
	row.PlannedTask, row.Outcome = a2a.TaskID(planned), Outcome{TaskID: a2a.TaskID(task), Message: message}
	return row, err
}

// hashKey returns the primary key. It must never change, or an upgrade would forget every message.
func hashKey(key Key) []byte {
	sum := sha256.Sum256(fmt.Appendf(nil, "%x/%x/%x", key.Tenant, key.Principal, key.MessageID))
	return sum[:]
}

// escape shortens a name and makes it valid text. PostgreSQL refuses zero bytes and invalid UTF-8.
func escape(name string) string {
	quoted := fmt.Sprintf("%.200q", name)
	return quoted[1 : len(quoted)-1]
}

func nullIfEmpty(b []byte) sql.Null[[]byte] { return sql.Null[[]byte]{V: b, Valid: len(b) > 0} }
