// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package seen

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"time"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/internal/dialect"
)

const schema = `
CREATE TABLE IF NOT EXISTS a2a_seen (
	id     BYTEA PRIMARY KEY,
	expiry BIGINT NOT NULL
);
CREATE INDEX IF NOT EXISTS a2a_seen_expiry ON a2a_seen (expiry)`

const sweepBatchSize = 100

// NewSQL returns a store backed by SQLite or PostgreSQL that keeps each id for retention. It creates the a2a_seen table
// if it is missing. All consumers in a database share that table, so each should prefix its ids.
func NewSQL(ctx context.Context, db *sql.DB, retention time.Duration) (Store, error) {
	d, err := dialect.New(ctx, db, "a2a_seen", schema)
	if err != nil {
		return nil, err
	}
	return sqlStore{db: d, retention: retention}, nil
}

type sqlStore struct {
	db        *dialect.DB
	retention time.Duration
}

func (s sqlStore) Seen(ctx context.Context, id string) (bool, error) {
	const query = `SELECT count(*) > 0 FROM a2a_seen WHERE id = $1 AND expiry > $now`

	var found bool
	err := s.db.QueryRow(ctx, query, hash(id)).Scan(&found)
	return found, err
}

func (s sqlStore) Remember(ctx context.Context, id string) error {
	// Each call can delete more rows than it adds, so the table needs no background job.
	if _, err := s.db.DeleteExpired(ctx, "a2a_seen", sweepBatchSize); err != nil {
		return err
	}

	const upsert = `
		INSERT INTO a2a_seen (id, expiry) VALUES ($1, $now + $2)
		ON CONFLICT (id) DO UPDATE SET expiry = excluded.expiry`
	_, err := s.db.Exec(ctx, upsert, hash(id), s.retention.Milliseconds())
	return err
}

func (s sqlStore) Forget(ctx context.Context, id string) error {
	_, err := s.db.Exec(ctx, `DELETE FROM a2a_seen WHERE id = $1`, hash(id))
	return err
}

// hash lets an id have any length and contain any bytes.
func hash(id string) []byte {
	sum := sha256.Sum256([]byte(id))
	return sum[:]
}
