// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedup

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
)

// Store holds the rows of a [Table]. Each method must be one atomic, conditional write: a read followed by a write
// would admit two copies. Test an implementation with storetest.Dedup.
type Store interface {
	// ID returns a random id of at most 128 bytes, which is the same for every process that shares the rows. It must
	// change if the rows are lost, because clients then have to stop their replays.
	ID(ctx context.Context) (string, error)
	// Claim inserts a row if the key has none or its row has expired. It takes over an open row with the same digest
	// whose lease has expired, and preserves its PlannedTask. It always returns the resulting row.
	Claim(ctx context.Context, claim Claim) (Row, error)
	// Renew restarts the lease and retention period of the owner's open row, and sets PlannedTask unless planned is
	// empty. It returns ErrNotHeld if there is no such row.
	Renew(ctx context.Context, claim Claim, planned a2a.TaskID) error
	// Bind sets the row's outcome, regardless of its owner. It returns ErrBound if the row has a different outcome,
	// and ErrNoRow if there is no row.
	Bind(ctx context.Context, key Key, outcome Outcome) error
	// Delete removes the owner's open row, if there is one.
	Delete(ctx context.Context, key Key, owner string) error
	// DeleteExpired deletes up to limit expired rows and returns how many it deleted.
	DeleteExpired(ctx context.Context, limit int) (int, error)
}

// Errors returned by a [Store].
var (
	ErrNoRow   = errors.New("dedup: the row doesn't exist")
	ErrBound   = errors.New("dedup: the row has another outcome")
	ErrNotHeld = errors.New("dedup: the claim no longer owns the row")
)

// Key identifies a message. Clients choose their messageIds, so an id is unique only per caller and A2A tenant.
// The fields may have any length and contain any bytes.
type Key struct {
	Tenant    string
	Principal string
	MessageID string
}

// Outcome is the result of the first copy of a message. At most one field is set.
type Outcome struct {
	// TaskID is the task that the message created or continued.
	TaskID a2a.TaskID
	// Message is the agent's direct response. A store keeps it byte for byte.
	Message json.RawMessage
	// Error is set if the agent has failed after it may have done work, so that no copy may run. It is a JSON object
	// with a message and an optional JSON-RPC code. A store keeps it byte for byte.
	Error json.RawMessage
}

// IsZero reports whether the outcome is unknown. A row without an outcome is open.
func (o Outcome) IsZero() bool { return o.fieldsSet() == 0 }

func (o Outcome) fieldsSet() int {
	count := 0
	for _, length := range []int{len(o.TaskID), len(o.Message), len(o.Error)} {
		if length > 0 {
			count++
		}
	}
	return count
}

// Claim is one copy's request to own a row.
type Claim struct {
	// Key identifies the row.
	Key Key
	// Digest is the digest of this copy's body; see [DigestJSON].
	Digest string
	// Owner is a token that is unique to this copy.
	Owner string
	// Lease is how long the row is protected from a takeover, measured from the write by the store's clock.
	// A zero lease expires immediately.
	Lease time.Duration
	// Retention is how long the row is kept, measured like Lease.
	Retention time.Duration
}

// Row is a [Store]'s record of a message.
type Row struct {
	// Digest is the digest of the first copy's body.
	Digest string
	// Owner is the Owner of the last successful [Claim].
	Owner string
	// Takeover is true if the row had a previous owner.
	Takeover bool
	// PlannedTask is the task that an owner was about to write. It may not exist.
	PlannedTask a2a.TaskID
	// Outcome is zero until the row is bound.
	Outcome Outcome
}
