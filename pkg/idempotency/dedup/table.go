// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package dedup makes an A2A agent safe to retry: all copies of a message lead to one task.
//
// A client that gets no response to SendMessage can't know whether the agent created a task. If it sends the message
// again, most agents do the work twice. [Handler] prevents that for agents on the Go SDK. Proxies and other servers
// use [Table.Claim] directly.
//
// The table has one row per caller and messageId. One conditional insert decides which copy is the first:
//
//	no row, or an expired row       this copy runs
//	row with another digest         ErrMismatch
//	row with an outcome             the task in its current state, or the stored direct response
//	open row, its owner is alive    ErrInProgress
//	open row, its lease has ended   this copy takes the row over and must find out whether a task exists
//
// The promise holds across restarts only if both the table and the tasks are durable. See [NewSQL] and [Table.Track].
package dedup

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv/taskstore"
)

// Defaults for the fields of a [Table].
const (
	DefaultRetention = 72 * time.Hour
	DefaultLease     = 15 * time.Second
)

// storeTimeout bounds each write to the store.
const storeTimeout = 5 * time.Second

// Table decides what happens to each copy of a message. It is safe for concurrent use, and tables in several
// processes may share a store. Don't change it after its first use. The store's errors go to slog.Default.
type Table struct {
	// Store holds the rows. It is required.
	Store Store
	// Retention is how long a message is remembered. It must exceed the time for which any client retries.
	// Zero or less means DefaultRetention.
	Retention time.Duration
	// Lease is how long copies get ErrInProgress after the process with the first copy has died.
	// Zero or less means DefaultLease.
	Lease time.Duration

	tasks taskstore.Store // set by Track
}

func (t *Table) retention() time.Duration { return cmp.Or(max(t.Retention, 0), DefaultRetention) }

// Claim decides about one copy of a message with the given [Digest]. It returns exactly one of:
//   - a ticket: this copy owns the row. Check [Ticket.IsTakeover] before you run it, and always end the ticket.
//   - the outcome of the first copy: respond with it.
//   - ErrMismatch, ErrInProgress or the store's error: this copy must not run.
func (t *Table) Claim(ctx context.Context, key Key, digest string) (*Ticket, Outcome, error) {
	if err := ctx.Err(); err != nil {
		return nil, Outcome{}, err
	}
	ctx, cancel := detach(ctx)
	defer cancel()
	claim := Claim{Key: key, Digest: digest, Owner: rand.Text(), Retention: t.retention()}
	claim.Lease = min(cmp.Or(max(t.Lease, 0), DefaultLease), claim.Retention)
	start := time.Now()
	row, err := t.Store.Claim(ctx, claim)
	switch {
	case err != nil:
		// The write may have happened. It may have been a takeover, so releasing the row isn't safe.
		return nil, Outcome{}, fmt.Errorf("dedup: claim message: %w", err)
	case row.Digest != digest:
		return nil, Outcome{}, ErrMismatch
	case !row.Outcome.IsZero():
		return nil, row.Outcome, nil
	case row.Owner != claim.Owner:
		return nil, Outcome{}, ErrInProgress
	}
	ticket := &Ticket{table: t, claim: claim, row: row}
	ticket.open, ticket.end = context.WithCancel(context.Background())
	ticket.renewed.Store(&start)
	go ticket.keepLease()
	return ticket, Outcome{}, nil
}

// Sweep deletes expired rows once a minute until ctx ends. It only frees space: an expired row counts as absent.
func (t *Table) Sweep(ctx context.Context) {
	const batch = 500 // keeps other writes from waiting long
	for ctx.Err() == nil {
		deleted, err := t.Store.DeleteExpired(ctx, batch)
		if err != nil && ctx.Err() == nil {
			slog.Warn("can't delete expired deduplication rows", "error", err)
		}
		if deleted < batch {
			select {
			case <-time.After(time.Minute):
			case <-ctx.Done():
			}
		}
	}
}

// Ticket is an open row that this process owns. It renews its lease until Bind, Release or Leave ends it.
// It is safe for concurrent use. Its writes ignore the end of their context and have their own timeout.
type Ticket struct {
	table *Table
	claim Claim
	row   Row // as claimed

	open     context.Context
	end      context.CancelFunc
	renewed  atomic.Pointer[time.Time] // taken before the write, so the lease ends here before it does in the store
	renewing sync.Mutex                // keeps a renewal from undoing Leave
}

func (t *Ticket) warn(what string, err error) {
	slog.Warn(what, "messageId", t.claim.Key.MessageID, "error", err)
}

// IsTakeover reports whether an earlier copy owned the row and left no outcome. That copy may have created a task.
func (t *Ticket) IsTakeover() bool { return t.row.IsTakeover }

// IsHeld reports whether the ticket is open and its lease still runs. Check it immediately before you forward the
// message, because a process can be paused at any point.
func (t *Ticket) IsHeld() bool {
	// The monotonic clock stops while a machine sleeps, and the wall clock can be set back. Both must agree.
	renewed := *t.renewed.Load()
	return t.open.Err() == nil && max(time.Since(renewed), time.Since(renewed.Round(0))) < t.claim.Lease
}

// Bind records the outcome. Success, ErrBound and ErrNoRow end the ticket; after other errors you can try again.
// Bind also works on an ended ticket, for a response that arrives late.
func (t *Ticket) Bind(ctx context.Context, outcome Outcome) error {
	if (outcome.TaskID == "") == (len(outcome.Message) == 0) {
		return errors.New("dedup: set exactly one of Outcome.TaskID and Outcome.Message")
	}
	ctx, cancel := detach(ctx)
	defer cancel()
	err := t.table.Store.Bind(ctx, t.claim.Key, outcome)
	if err == nil || errors.Is(err, ErrBound) || errors.Is(err, ErrNoRow) {
		t.end()
	}
	return err
}

// Release ends the ticket and forgets the message, so that the next copy runs. Call it only if the message certainly
// had no effect. It doesn't touch a row that was bound or taken over.
func (t *Ticket) Release(ctx context.Context) error {
	t.end()
	ctx, cancel := detach(ctx)
	defer cancel()
	return t.table.Store.Release(ctx, t.claim.Key, t.claim.Owner)
}

// Leave ends the ticket without an outcome, so that the next copy takes the row over.
// It does nothing to an ended ticket and can be deferred.
func (t *Ticket) Leave() {
	if err := t.renew(0, ""); err != nil && !errors.Is(err, ErrNotHeld) {
		t.warn("can't end a deduplication lease early", err)
	}
}

// keepLease renews three times per lease, so that one failed write doesn't lose the row.
func (t *Ticket) keepLease() {
	for {
		select {
		case <-t.open.Done():
			return
		case <-time.After(t.claim.Lease / 3):
		}
		if err := t.renew(t.claim.Lease, ""); err != nil && !errors.Is(err, ErrNotHeld) {
			t.warn("can't renew a deduplication lease", err)
		}
	}
}

// renew writes the lease and the planned task. A lease of zero, or the loss of the row, ends the ticket.
func (t *Ticket) renew(lease time.Duration, planned a2a.TaskID) error {
	t.renewing.Lock()
	defer t.renewing.Unlock()
	if t.open.Err() != nil {
		return ErrNotHeld
	}
	ctx, cancel := detach(t.open)
	defer cancel()
	claim, start := t.claim, time.Now()
	claim.Lease = lease
	err := t.table.Store.Renew(ctx, claim, planned)
	if lease == 0 || errors.Is(err, ErrNotHeld) {
		t.end()
	} else if err == nil {
		t.renewed.Store(&start)
	}
	return err
}

// detach returns the context for a write. A client that hangs up must not leave the result of the write unknown.
func detach(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), storeTimeout)
}
