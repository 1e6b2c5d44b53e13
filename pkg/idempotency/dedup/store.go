// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedup

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
)

// Errors of a [Store].
var (
	ErrNoRow   = errors.New("dedup: the row doesn't exist")
	ErrBound   = errors.New("dedup: the row has another outcome")
	ErrNotHeld = errors.New("dedup: the claim no longer owns the row")
)

// Key names a message. Clients choose messageIds, so an id is unique only for one caller of one A2A tenant.
// The fields may have any length and contain any bytes.
type Key struct{ Tenant, Principal, MessageID string }

// Outcome is what the first copy of a message led to. At most one field is set.
type Outcome struct {
	// TaskID is the task that the message created or continued.
	TaskID a2a.TaskID
	// Message is the agent's direct response. A store keeps it byte for byte.
	Message json.RawMessage
}

// IsZero reports whether the outcome is unknown. A row without an outcome is open.
func (o Outcome) IsZero() bool { return o.TaskID == "" && len(o.Message) == 0 }

// Claim is one copy's request to own a row.
type Claim struct {
	Key    Key
	Digest string
	// Owner is unique to this copy.
	Owner string
	// Lease and Retention count from the write, by the store's clock. Zero ends them immediately.
	Lease, Retention time.Duration
}

// Row is what a [Store] knows about a message.
type Row struct {
	Digest, Owner string
	// IsTakeover is true if the row had another owner before.
	IsTakeover bool
	// PlannedTask is the task that an owner was about to write. It may not exist.
	PlannedTask a2a.TaskID
	Outcome     Outcome
}

// Store holds the rows of a [Table]. Each method makes one atomic, conditional write: a read followed by a write would
// let two copies through. Check an implementation with storetest.Dedup.
type Store interface {
	// Claim inserts a row if the key has none or an expired row. It takes over an open row with the same digest whose
	// lease has ended, and keeps its PlannedTask. In every case it returns the resulting row.
	Claim(ctx context.Context, claim Claim) (Row, error)
	// Renew restarts lease and retention of the owner's open row, and sets PlannedTask unless planned is empty.
	// It returns ErrNotHeld if there is no such row.
	Renew(ctx context.Context, claim Claim, planned a2a.TaskID) error
	// Bind sets the outcome, for any owner. It returns ErrBound if the row has a different outcome, or ErrNoRow.
	Bind(ctx context.Context, key Key, outcome Outcome) error
	// Delete removes the owner's open row, if there is one.
	Delete(ctx context.Context, key Key, owner string) error
	// DeleteExpired deletes at most limit expired rows and returns their number.
	DeleteExpired(ctx context.Context, limit int) (int, error)
}

// NewMemory returns a store that lasts as long as the process.
func NewMemory() Store { return &memoryStore{rows: map[Key]*memoryRow{}} }

type memoryStore struct {
	mu   sync.Mutex
	rows map[Key]*memoryRow
}

type memoryRow struct {
	Row
	leaseEnd, expiry time.Time
}

func (r *memoryRow) isHeldBy(owner string) bool {
	return r != nil && r.Owner == owner && r.Outcome.IsZero()
}

func (r *memoryRow) assign(c Claim) {
	r.Owner, r.leaseEnd, r.expiry = c.Owner, time.Now().Add(c.Lease), time.Now().Add(c.Retention)
}

func (m *memoryStore) Claim(_ context.Context, claim Claim) (Row, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	row := m.rows[claim.Key]
	switch {
	case row == nil || time.Until(row.expiry) <= 0:
		row = &memoryRow{Row: Row{Digest: claim.Digest}}
		row.assign(claim)
		m.rows[claim.Key] = row
	case row.Outcome.IsZero() && row.Digest == claim.Digest && time.Until(row.leaseEnd) <= 0:
		row.IsTakeover = true
		row.assign(claim)
	}
	result := row.Row
	result.Outcome.Message = bytes.Clone(row.Outcome.Message)
	return result, nil
}

func (m *memoryStore) Renew(_ context.Context, claim Claim, planned a2a.TaskID) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	row := m.rows[claim.Key]
	if !row.isHeldBy(claim.Owner) {
		return ErrNotHeld
	}
	row.assign(claim)
	row.PlannedTask = cmp.Or(planned, row.PlannedTask)
	return nil
}

func (m *memoryStore) Bind(_ context.Context, key Key, outcome Outcome) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch row := m.rows[key]; {
	case row == nil:
		return ErrNoRow
	case row.Outcome.IsZero():
		row.Outcome = Outcome{TaskID: outcome.TaskID, Message: bytes.Clone(outcome.Message)}
	case row.Outcome.TaskID != outcome.TaskID || !bytes.Equal(row.Outcome.Message, outcome.Message):
		return ErrBound
	}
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
	deleted, now := 0, time.Now()
	for key, row := range m.rows {
		if deleted == limit {
			break
		}
		if !row.expiry.After(now) {
			delete(m.rows, key)
			deleted++
		}
	}
	return deleted, nil
}
