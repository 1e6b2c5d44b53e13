// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedup

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"database/sql"
	"errors"
	"fmt"
	"math"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/internal/dialect"
)

const schema = `
CREATE TABLE IF NOT EXISTS a2a_dedup_messages (
	id           BYTEA PRIMARY KEY,
	principal    TEXT NOT NULL, -- for debugging only, like message_id
	message_id   TEXT NOT NULL,
	digest       TEXT NOT NULL,
	owner        TEXT NOT NULL,
	is_takeover  BOOLEAN NOT NULL DEFAULT FALSE,
	is_open      BOOLEAN NOT NULL DEFAULT TRUE,
	lease_end    BIGINT NOT NULL,
	expiry       BIGINT NOT NULL,
	planned_task BYTEA,
	task_id      BYTEA,
	message      BYTEA,
	error        BYTEA
);
CREATE INDEX IF NOT EXISTS a2a_dedup_messages_expiry ON a2a_dedup_messages (expiry)`

// idRow is the primary key and the digest of the row whose owner column holds the store's id. That row is in the table
// of the messages, so that it is lost with them. It never expires, and its key is shorter than that of any message.
const idRow = "store-id"

// rowColumns are the columns that scanRow reads.
const rowColumns = "digest, owner, is_takeover, planned_task, task_id, message, error"

// NewSQL returns a store backed by SQLite or PostgreSQL, and creates the a2a_dedup_messages table if it is missing.
// The store uses the database clock, so it tolerates clock skew between replicas.
// Open db with the sqlite or postgres package, which apply the required settings.
func NewSQL(ctx context.Context, db *sql.DB) (Store, error) {
	d, err := dialect.New(ctx, db, "a2a_dedup_messages", schema)
	if err != nil {
		return nil, err
	}
	return sqlStore{db: d}, nil
}

type sqlStore struct{ db *dialect.DB }

// ID reads the id each time, because the database may be emptied or replaced while this process runs.
func (s sqlStore) ID(ctx context.Context) (string, error) {
	id, err := s.readID(ctx)
	if !errors.Is(err, sql.ErrNoRows) {
		return id, err
	}

	const insert = `
		INSERT INTO a2a_dedup_messages (id, principal, message_id, digest, owner, lease_end, expiry)
		VALUES ($1, '', '', $2, $3, $4, $4) ON CONFLICT DO NOTHING`
	_, insertErr := s.db.Exec(ctx, insert, []byte(idRow), idRow, rand.Text(), int64(math.MaxInt64))

	// If another replica was faster, its id counts. Under serializable isolation, that also fails the insert.
	id, err = s.readID(ctx)
	if err != nil {
		return "", errors.Join(insertErr, err)
	}
	return id, nil
}

func (s sqlStore) readID(ctx context.Context) (id string, err error) {
	err = s.db.QueryRow(ctx, `SELECT owner FROM a2a_dedup_messages WHERE id = $1`, []byte(idRow)).Scan(&id)
	return id, err
}

func (s sqlStore) Claim(ctx context.Context, claim Claim) (Row, error) {
	const query = `SELECT ` + rowColumns + ` FROM a2a_dedup_messages WHERE id = $1`

	// The loop repeats only if the row is deleted between the two statements.
	for {
		row, claimed, err := s.tryClaim(ctx, claim)
		if err != nil {
			return Row{}, err
		}
		if claimed {
			return row, nil
		}

		row, found, err := scanRow(s.db.QueryRow(ctx, query, hashKey(claim.Key)))
		if err != nil || found {
			return row, err
		}
	}
}

// tryClaim inserts the row, replaces an expired one or takes over an abandoned one. It leaves any other row unchanged.
func (s sqlStore) tryClaim(ctx context.Context, claim Claim) (row Row, claimed bool, err error) {
	const insert = `
		INSERT INTO a2a_dedup_messages AS m (id, principal, message_id, digest, owner, lease_end, expiry)
		VALUES ($1, $2, $3, $4, $5, $now + $6, $now + $7)
		ON CONFLICT (id) DO UPDATE SET
			digest = $4, owner = $5, lease_end = excluded.lease_end, expiry = excluded.expiry,
			is_open = TRUE, task_id = NULL, message = NULL, error = NULL,
			is_takeover = m.expiry > $now, planned_task = CASE WHEN m.expiry > $now THEN m.planned_task END
		WHERE m.expiry <= $now OR (m.is_open AND m.digest = $4 AND m.lease_end <= $now)
		RETURNING ` + rowColumns

	err = s.db.Write(ctx, insert, func(ctx context.Context, stmt *sql.Stmt) (err error) {
		result := stmt.QueryRowContext(ctx,
			hashKey(claim.Key), escape(claim.Key.Principal), escape(claim.Key.MessageID),
			claim.Digest, claim.Owner, claim.Lease.Milliseconds(), claim.Retention.Milliseconds())
		row, claimed, err = scanRow(result)
		return err
	})
	return row, claimed, err
}

func (s sqlStore) Renew(ctx context.Context, claim Claim, planned a2a.TaskID) error {
	const update = `
		UPDATE a2a_dedup_messages
		SET lease_end = $now + $3, expiry = $now + $4, planned_task = coalesce($5, planned_task)
		WHERE id = $1 AND owner = $2 AND is_open`

	updated, err := s.db.Exec(ctx, update, hashKey(claim.Key), claim.Owner,
		claim.Lease.Milliseconds(), claim.Retention.Milliseconds(), nullIfEmpty([]byte(planned)))
	if err != nil {
		return err
	}
	if updated == 0 {
		return ErrNotHeld
	}
	return nil
}

func (s sqlStore) Bind(ctx context.Context, key Key, outcome Outcome) error {
	const update = `
		UPDATE a2a_dedup_messages SET is_open = FALSE, task_id = $2, message = $3, error = $4
		WHERE id = $1 AND (is_open OR task_id = $2 OR message = $3 OR error = $4)`

	updated, err := s.db.Exec(ctx, update,
		hashKey(key), nullIfEmpty([]byte(outcome.TaskID)), nullIfEmpty(outcome.Message), nullIfEmpty(outcome.Error))
	if err != nil {
		return err
	}
	if updated == 0 {
		return s.diagnoseBind(ctx, key)
	}
	return nil
}

// diagnoseBind returns the error for a Bind that updated no row.
func (s sqlStore) diagnoseBind(ctx context.Context, key Key) error {
	var count int
	err := s.db.QueryRow(ctx, `SELECT count(*) FROM a2a_dedup_messages WHERE id = $1`, hashKey(key)).Scan(&count)
	if err != nil {
		return err
	}
	if count == 0 {
		return ErrNoRow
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

func scanRow(result *sql.Row) (row Row, found bool, err error) {
	var planned, task, message, failure []byte
	err = result.Scan(&row.Digest, &row.Owner, &row.Takeover, &planned, &task, &message, &failure)
	if errors.Is(err, sql.ErrNoRows) {
		return Row{}, false, nil
	}
	if err != nil {
		return Row{}, false, err
	}

	row.PlannedTask = a2a.TaskID(planned)
	row.Outcome = Outcome{TaskID: a2a.TaskID(task), Message: message, Error: failure}
	return row, true, nil
}

// hashKey returns the primary key. It must never change, or an upgrade would forget every message.
func hashKey(key Key) []byte {
	sum := sha256.Sum256(fmt.Appendf(nil, "%x/%x/%x", key.Tenant, key.Principal, key.MessageID))
	return sum[:]
}

// escape truncates a name and makes it valid text. PostgreSQL rejects NUL bytes and invalid UTF-8.
func escape(name string) string {
	quoted := fmt.Sprintf("%.200q", name)
	return quoted[1 : len(quoted)-1]
}

func nullIfEmpty(b []byte) sql.Null[[]byte] { return sql.Null[[]byte]{V: b, Valid: len(b) > 0} }
