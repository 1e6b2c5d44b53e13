// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"sync"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
)

// NewMemory returns an in-memory store. Its rows are lost when the process exits, so each store has a new id.
func NewMemory() Store { return &memoryStore{id: rand.Text(), rows: map[Key]*memoryRow{}} }

type memoryStore struct {
	id string

	mu   sync.Mutex
	rows map[Key]*memoryRow
}

func (m *memoryStore) ID(context.Context) (string, error) { return m.id, nil }

func (m *memoryStore) Claim(_ context.Context, claim Claim) (Row, error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	now := time.Now()
	row, found := m.rows[claim.Key]
	switch {
	case !found || row.isExpired(now):
		row = &memoryRow{Row: Row{Digest: claim.Digest}}
		row.assign(claim, now)
		m.rows[claim.Key] = row
	case row.isAbandoned(now) && row.Digest == claim.Digest:
		row.Takeover = true
		row.assign(claim, now)
	}

	result := row.Row
	result.Outcome = row.Outcome.clone()
	return result, nil
}

func (m *memoryStore) Renew(_ context.Context, claim Claim, planned a2a.TaskID) error {
	m.mu.Lock()
	defer m.mu.Unlock()

	row := m.rows[claim.Key]
	if !row.isHeldBy(claim.Owner) {
		return ErrNotHeld
	}

	row.assign(claim, time.Now())
	row.PlannedTask = cmp.Or(planned, row.PlannedTask)
	return nil
}

func (m *memoryStore) Bind(_ context.Context, key Key, outcome Outcome) error {
	m.mu.Lock()
	defer m.mu.Unlock()

	row, found := m.rows[key]
	if !found {
		return ErrNoRow
	}

	if !row.Outcome.IsZero() && !row.Outcome.equal(outcome) {
		return ErrBound
	}

	row.Outcome = outcome.clone()
	return nil
}

func (m *memoryStore) Delete(_ context.Context, key Key, owner string) error {
	m.mu.Lock()
	defer m.mu.Unlock()

	if m.rows[key].isHeldBy(owner) {
		delete(m.rows, key)
	}
	return nil
}

func (m *memoryStore) DeleteExpired(_ context.Context, limit int) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	now := time.Now()
	deleted := 0
	for key, row := range m.rows {
		if deleted == limit {
			break
		}
		if row.isExpired(now) {
			delete(m.rows, key)
			deleted++
		}
	}
	return deleted, nil
}

type memoryRow struct {
	Row
	leaseEnd time.Time
	expiry   time.Time
}

func (r *memoryRow) assign(claim Claim, now time.Time) {
	r.Owner = claim.Owner
	r.leaseEnd = now.Add(claim.Lease)
	r.expiry = now.Add(claim.Retention)
}

func (r *memoryRow) isHeldBy(owner string) bool {
	return r != nil && r.Owner == owner && r.Outcome.IsZero()
}

func (r *memoryRow) isAbandoned(now time.Time) bool {
	return r.Outcome.IsZero() && !now.Before(r.leaseEnd)
}

func (r *memoryRow) isExpired(now time.Time) bool {
	return !now.Before(r.expiry)
}

func (o Outcome) equal(other Outcome) bool {
	return o.TaskID == other.TaskID && bytes.Equal(o.Message, other.Message) && bytes.Equal(o.Error, other.Error)
}

func (o Outcome) clone() Outcome {
	return Outcome{TaskID: o.TaskID, Message: bytes.Clone(o.Message), Error: bytes.Clone(o.Error)}
}
