// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package dedup implements the deduplication table, for authors of proxies and stores. An agent built on the A2A Go
// SDK should call idempotency.New instead, which assembles the parts of this package.
//
// A proxy calls [Table.Claim] for each message, and a store implements [Store]. An agent that has to keep its own
// task store needs all of [Table.Track], [WithDurableReplies], [Handler], [WaitForTask], [ConflictStatus],
// [Table.StoresTaskFirst], [Table.Extension] and [Table.Sweep].
//
// The table has one row per caller and messageId. One conditional insert decides which copy is the first:
//
//	no row, or an expired row     this copy runs
//	row with a different digest   ErrMismatch
//	row with an outcome           the outcome is replayed
//	open row, valid lease         ErrInProgress
//	open row, expired lease       this copy takes over the row and must check whether a task exists
//
// Deduplication survives restarts only if both the table and the tasks are durable. See [NewSQL] and [Table.Track].
package dedup

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2asrv/taskstore"
)

// Defaults for the fields of a [Table].
const (
	DefaultRetention = 72 * time.Hour
	DefaultLease     = 15 * time.Second
)

const (
	// storeTimeout bounds each call of the store.
	storeTimeout = 5 * time.Second

	sweepInterval = time.Minute
	// sweepBatchSize limits how long a sweep blocks other writes.
	sweepBatchSize = 500
)

// Table decides what happens to each copy of a message. It is safe for concurrent use, and tables in several
// processes may share a store. It must not be modified after first use.
type Table struct {
	// Store holds the rows. It is required.
	Store Store
	// Retention is how long a message is remembered. It must exceed every client's retry window.
	// Zero or less means DefaultRetention.
	Retention time.Duration
	// Lease is how long duplicates fail with ErrInProgress after the process that handled the first copy has died.
	// Zero or less means DefaultLease. It is capped at Retention.
	Lease time.Duration
	// StoresTaskFirst declares that the executor has no side effect until its task is stored; see [WaitForTask].
	// A missing task then proves that a message had no effect, so a later copy runs after a crash or a failure, such
	// as a concurrency limit. Otherwise that copy fails with ErrOutcomeUnknown. It requires [Table.Track].
	StoresTaskFirst bool
	// Logger, if set, receives store errors that aren't returned to any caller, such as a failed lease renewal.
	Logger *slog.Logger
	// Observe, if set, is called by [Handler] with the result of each message, for use in metrics.
	// It must be fast and safe for concurrent use.
	Observe func(principal string, result Result)

	tasks taskstore.Store // set by Track
}

// Claim decides whether a copy of a message with the given [Digest] may run. It returns exactly one of:
//   - a ticket: this copy owns the row. Check [Ticket.IsTakeover] before you run it, and always end the ticket.
//   - the outcome of the first copy: replay it.
//   - [ErrMismatch], [ErrInProgress] or a store error: this copy must not run.
func (t *Table) Claim(ctx context.Context, key Key, digest string) (*Ticket, Outcome, error) {
	if err := ctx.Err(); err != nil {
		return nil, Outcome{}, err
	}

	ctx, cancel := detach(ctx)
	defer cancel()

	claim := Claim{
		Key:       key,
		Digest:    digest,
		Owner:     rand.Text(),
		Lease:     t.lease(),
		Retention: t.retention(),
	}
	start := time.Now()
	row, err := t.Store.Claim(ctx, claim)
	if err != nil {
		// The write is in doubt. It may have been a takeover, so deleting the row isn't safe.
		return nil, Outcome{}, fmt.Errorf("dedup: claim message: %w", err)
	}

	switch {
	case row.Digest != digest:
		return nil, Outcome{}, ErrMismatch
	case !row.Outcome.IsZero():
		return nil, row.Outcome, nil
	case row.Owner != claim.Owner:
		return nil, Outcome{}, ErrInProgress
	}

	return startTicket(t, claim, row, start), Outcome{}, nil
}

// Sweep deletes expired rows once a minute until ctx is done. It only frees space: an expired row counts as absent.
func (t *Table) Sweep(ctx context.Context) {
	for ctx.Err() == nil {
		deleted, err := t.Store.DeleteExpired(ctx, sweepBatchSize)
		if err != nil && ctx.Err() == nil {
			t.warn("can't delete expired deduplication rows", "error", err)
		}
		if deleted >= sweepBatchSize {
			continue
		}

		select {
		case <-time.After(sweepInterval):
		case <-ctx.Done():
		}
	}
}

func (t *Table) retention() time.Duration {
	if t.Retention <= 0 {
		return DefaultRetention
	}
	return t.Retention
}

func (t *Table) lease() time.Duration {
	lease := t.Lease
	if lease <= 0 {
		lease = DefaultLease
	}
	return min(lease, t.retention())
}

func (t *Table) warn(message string, args ...any) {
	if t.Logger != nil {
		t.Logger.Warn(message, args...)
	}
}

// detach returns the context for a write. A client that disconnects must not leave the write in doubt.
func detach(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), storeTimeout)
}
