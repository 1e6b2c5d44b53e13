// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package storetest

import (
	"crypto/rand"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

// Dedup tests a [dedup.Store].
func Dedup(t *testing.T, store dedup.Store) {
	s := dedupSuite{store: store}

	t.Run("concurrent callers get one id, which outlives a sweep", s.testID)
	t.Run("only one concurrent claim inserts the row", s.testInsert)
	t.Run("only one concurrent claim takes over an expired lease", s.testTakeover)
	t.Run("only one concurrent claim replaces an expired row", s.testReplace)
	t.Run("Renew prevents a takeover", s.testRenew)
	t.Run("a row bound to a task never changes", func(t *testing.T) {
		s.testBind(t, dedup.Outcome{TaskID: "task"})
	})
	t.Run("a row bound to a message never changes", func(t *testing.T) {
		s.testBind(t, dedup.Outcome{Message: []byte(`{"b": 1,"a":2}`)})
	})
	t.Run("a row bound to an error never changes", func(t *testing.T) {
		s.testBind(t, dedup.Outcome{Error: []byte(`{"message": "no"}`)})
	})
	t.Run("Delete removes the owner's open row", s.testDelete)
	t.Run("different keys have different rows", s.testKeys)
	t.Run("DeleteExpired deletes only expired rows, up to its limit", s.testDeleteExpired)
}

const digest = "digest"

// Durations for a lease or a retention period.
const (
	expired time.Duration = 0
	valid   time.Duration = time.Hour
)

type dedupSuite struct{ store dedup.Store }

func (s dedupSuite) testID(t *testing.T) {
	readID := func() (string, error) { return s.store.ID(t.Context()) }

	id := callConcurrently(t, readID)
	if id == "" || len(id) > 128 {
		t.Errorf("the id is %q, want 1 to 128 bytes", id)
	}

	_, err := s.store.DeleteExpired(t.Context(), 1)
	wantError(t, "DeleteExpired", err, nil)
	wantEqual(t, "id after a sweep", callConcurrently(t, readID), id)
}

func (s dedupSuite) testInsert(t *testing.T) {
	wantEqual(t, "row", s.claimConcurrently(t), dedup.Row{Digest: digest})
}

func (s dedupSuite) testTakeover(t *testing.T) {
	ctx := t.Context()
	first := newClaim(t, "first", valid)
	s.claim(t, first)

	first.Lease = expired
	wantError(t, "Renew with a planned task", s.store.Renew(ctx, first, "planned"), nil)
	wantError(t, "Renew without a planned task", s.store.Renew(ctx, first, ""), nil)

	other := newClaim(t, "other", valid)
	other.Digest = "other"
	wantEqual(t, "owner after a claim with a different digest", s.claim(t, other).Owner, first.Owner)

	want := dedup.Row{Digest: digest, Takeover: true, PlannedTask: "planned"}
	wantEqual(t, "row", s.claimConcurrently(t), want)

	wantError(t, "Renew by the old owner", s.store.Renew(ctx, first, "late"), dedup.ErrNotHeld)
	wantError(t, "Delete by the old owner", s.store.Delete(ctx, first.Key, first.Owner), nil)
	wantEqual(t, "row after the old owner's calls", s.claimConcurrently(t), want)
}

func (s dedupSuite) testReplace(t *testing.T) {
	old := newClaim(t, "old", expired)
	old.Digest = "old"
	old.Retention = expired
	s.claim(t, old)

	// These calls may fail, because a store is free to drop an expired row.
	_ = s.store.Renew(t.Context(), old, "planned")
	_ = s.store.Bind(t.Context(), old.Key, dedup.Outcome{TaskID: "task"})

	wantEqual(t, "row", s.claimConcurrently(t), dedup.Row{Digest: digest})
}

func (s dedupSuite) testRenew(t *testing.T) {
	first := newClaim(t, "first", expired)
	s.claim(t, first)

	first.Lease = valid
	wantError(t, "Renew", s.store.Renew(t.Context(), first, ""), nil)
	wantEqual(t, "row", s.claimConcurrently(t), dedup.Row{Digest: digest})
}

func (s dedupSuite) testBind(t *testing.T, outcome dedup.Outcome) {
	ctx := t.Context()
	first := newClaim(t, "first", expired)
	s.claim(t, first)

	wantError(t, "Bind", s.store.Bind(ctx, first.Key, outcome), nil)
	wantError(t, "repeated Bind", s.store.Bind(ctx, first.Key, outcome), nil)

	wantError(t, "Bind to another task", s.store.Bind(ctx, first.Key, dedup.Outcome{TaskID: "x"}), dedup.ErrBound)
	wantError(t, "Renew", s.store.Renew(ctx, first, ""), dedup.ErrNotHeld)
	wantError(t, "Delete", s.store.Delete(ctx, first.Key, first.Owner), nil)
	wantEqual(t, "row", s.claimConcurrently(t), dedup.Row{Digest: digest, Outcome: outcome})
}

func (s dedupSuite) testDelete(t *testing.T) {
	ctx := t.Context()
	first := newClaim(t, "first", valid)
	s.claim(t, first)

	wantError(t, "Delete", s.store.Delete(ctx, first.Key, first.Owner), nil)
	wantError(t, "repeated Delete", s.store.Delete(ctx, first.Key, first.Owner), nil)
	wantError(t, "Bind", s.store.Bind(ctx, first.Key, dedup.Outcome{TaskID: "task"}), dedup.ErrNoRow)
}

func (s dedupSuite) testKeys(t *testing.T) {
	for _, id := range awkwardIDs {
		for _, key := range []dedup.Key{{Tenant: id}, {Principal: id}, {MessageID: id}} {
			claim := newClaim(t, rand.Text(), valid)
			claim.Key = key
			wantEqual(t, fmt.Sprintf("owner of %.20q", key), s.claim(t, claim).Owner, claim.Owner)
		}
	}
}

func (s dedupSuite) testDeleteExpired(t *testing.T) {
	s.claim(t, newClaim(t, "retained", expired))
	for i := range 3 {
		old := newClaim(t, "old", expired)
		old.Key.MessageID = strconv.Itoa(i)
		old.Retention = expired
		s.claim(t, old)
	}

	for _, want := range []int{2, 1, 0} {
		deleted, err := s.store.DeleteExpired(t.Context(), 2)
		wantError(t, "DeleteExpired", err, nil)
		wantEqual(t, "deleted rows", deleted, want)
	}
}

// newClaim returns a claim on the row that is named after the test.
func newClaim(t *testing.T, owner string, lease time.Duration) dedup.Claim {
	return dedup.Claim{
		Key:       dedup.Key{MessageID: t.Name()},
		Digest:    digest,
		Owner:     owner,
		Lease:     lease,
		Retention: valid,
	}
}

func (s dedupSuite) claim(t *testing.T, claim dedup.Claim) dedup.Row {
	t.Helper()

	row, err := s.store.Claim(t.Context(), claim)
	wantError(t, "Claim", err, nil)
	return row
}

// claimConcurrently returns the row that concurrent claims agree on, without its random owner.
func (s dedupSuite) claimConcurrently(t *testing.T) dedup.Row {
	t.Helper()

	row := callConcurrently(t, func() (dedup.Row, error) {
		return s.store.Claim(t.Context(), newClaim(t, rand.Text(), valid))
	})
	row.Owner = ""
	return row
}
