// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package seen lets a consumer of a queue or of webhooks skip messages that it has already processed.
//
// It remembers an id only after the handler has succeeded, and it is no lock. Concurrent copies both run, and so does
// a copy after a crash between the handler and the write. If that must not happen, or the sender needs the first
// copy's response, use the package idempotency.
package seen

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/internal/dialect"
)

// Store is a set of ids that is safe for concurrent use. Check an implementation with storetest.Seen.
type Store interface {
	// Seen reports whether id was remembered and has neither expired nor been forgotten.
	Seen(ctx context.Context, id string) (bool, error)
	// Remember adds id, or restarts its retention.
	Remember(ctx context.Context, id string) error
	// Forget removes id. An unknown id isn't an error.
	Forget(ctx context.Context, id string) error
}

// Handler processes the message with the given id. An error asks for another delivery.
type Handler[M any] func(ctx context.Context, id string, message M) error

// Wrap returns a handler that skips the ids in store and adds an id when handler succeeds.
// A message with an empty id always runs. If the store can't be read, the message fails without running.
// If the store can't be written, the message succeeds, and the error goes to logger unless that is nil.
func Wrap[M any](store Store, logger *slog.Logger, handler Handler[M]) Handler[M] {
	return func(ctx context.Context, id string, message M) error {
		if id == "" {
			return handler(ctx, id, message)
		}
		if isSeen, err := store.Seen(ctx, id); isSeen || err != nil {
			return err
		}
		if err := handler(ctx, id, message); err != nil {
			return err
		}
		// The work is done even if the sender has left, and returning an error would only get it repeated.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer cancel()
		if err := store.Remember(ctx, id); err != nil && logger != nil {
			logger.WarnContext(ctx, "can't remember a processed message; a copy would run again", "id", id, "error", err)
		}
		return nil
	}
}

// NewMemory returns a store that keeps each id for retention, or until the process ends.
func NewMemory(retention time.Duration) Store {
	return &memoryStore{retention: retention, expiries: map[string]time.Time{}}
}

type memoryStore struct {
	retention time.Duration

	mu        sync.Mutex
	expiries  map[string]time.Time
	nextSweep time.Time
}

func (m *memoryStore) Seen(_ context.Context, id string) (bool, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Now().Before(m.expiries[id]), nil
}

func (m *memoryStore) Remember(_ context.Context, id string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	if now.After(m.nextSweep) {
		maps.DeleteFunc(m.expiries, func(_ string, expiry time.Time) bool { return now.After(expiry) })
		m.nextSweep = now.Add(m.retention / 10)
	}
	m.expiries[id] = now.Add(m.retention)
	return nil
}

func (m *memoryStore) Forget(_ context.Context, id string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.expiries, id)
	return nil
}

// NewSQL returns a store in SQLite or PostgreSQL that keeps each id for retention. It creates the table a2a_seen if it
// is missing. Different consumers in one database share that table, so give their ids a prefix.
func NewSQL(ctx context.Context, db *sql.DB, retention time.Duration) (Store, error) {
	d, err := dialect.New(ctx, db, "a2a_seen", `
		CREATE TABLE IF NOT EXISTS a2a_seen (id BYTEA PRIMARY KEY, expiry BIGINT NOT NULL);
		CREATE INDEX IF NOT EXISTS a2a_seen_expiry ON a2a_seen (expiry)`)
	if err != nil {
		return nil, err
	}
	return sqlStore{d, retention}, nil
}

type sqlStore struct {
	db        *dialect.DB
	retention time.Duration
}

func (s sqlStore) Seen(ctx context.Context, id string) (isSeen bool, err error) {
	err = s.db.QueryRow(ctx, `SELECT count(*) > 0 FROM a2a_seen WHERE id = $1 AND expiry > $now`, hash(id)).Scan(&isSeen)
	return isSeen, err
}

func (s sqlStore) Remember(ctx context.Context, id string) error {
	// Each call can delete more rows than it adds, so the table needs no background job.
	if _, err := s.db.DeleteExpired(ctx, "a2a_seen", 100); err != nil {
		return err
	}
	_, err := s.db.Exec(ctx, `INSERT INTO a2a_seen (id, expiry) VALUES ($1, $now + $2)
		ON CONFLICT (id) DO UPDATE SET expiry = excluded.expiry`, hash(id), s.retention.Milliseconds())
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
