// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package storetest checks your own stores for the packages dedup, seen and steps.
// Call its functions from a test, each with an empty store.
package storetest

import (
	"crypto/rand"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/seen"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/steps"
)

// awkwardIDs are distinct ids that a store might refuse, truncate, fold or join ambiguously.
var awkwardIDs = []string{
	"a", "A", "a ", "a/", "/a", "a\x00", "a\xff", "a\xfe", strings.Repeat("x", 9000), strings.Repeat("x", 9001),
}

// Dedup checks a [dedup.Store].
func Dedup(t *testing.T, store dedup.Store) {
	ctx, task := t.Context(), dedup.Outcome{TaskID: "task"}
	newClaim := func(t *testing.T, owner string, lease, retention time.Duration) dedup.Claim {
		return dedup.Claim{Key: dedup.Key{MessageID: t.Name()}, Digest: "d", Owner: owner, Lease: lease, Retention: retention}
	}
	claim := func(t *testing.T, c dedup.Claim) dedup.Row {
		t.Helper()
		row, err := store.Claim(ctx, c)
		wantError(t, "Claim", err, nil)
		return row
	}
	// compete returns the row that concurrent claims agree on, without its random owner.
	compete := func(t *testing.T) dedup.Row {
		t.Helper()
		row := agree(t, func() (dedup.Row, error) { return store.Claim(ctx, newClaim(t, rand.Text(), time.Hour, time.Hour)) })
		row.Owner = ""
		return row
	}

	t.Run("one of concurrent claims inserts the row", func(t *testing.T) {
		wantEqual(t, "row", compete(t), dedup.Row{Digest: "d"})
	})
	t.Run("one of concurrent claims takes over an ended lease", func(t *testing.T) {
		first := newClaim(t, "first", 0, time.Hour)
		claim(t, newClaim(t, "first", time.Hour, time.Hour))
		wantError(t, "Renew", errors.Join(store.Renew(ctx, first, "planned"), store.Renew(ctx, first, "")), nil)
		other := newClaim(t, "other", time.Hour, time.Hour)
		other.Digest = "other"
		wantEqual(t, "owner after a claim with another digest", claim(t, other).Owner, "first")
		want := dedup.Row{Digest: "d", Takeover: true, PlannedTask: "planned"}
		wantEqual(t, "row", compete(t), want)
		wantError(t, "Renew by the old owner", store.Renew(ctx, first, "late"), dedup.ErrNotHeld)
		wantError(t, "Delete by the old owner", store.Delete(ctx, first.Key, "first"), nil)
		wantEqual(t, "row after the old owner's calls", compete(t), want)
	})
	t.Run("one of concurrent claims replaces an expired row", func(t *testing.T) {
		old := newClaim(t, "old", 0, 0)
		old.Digest = "old"
		claim(t, old)
		_, _ = store.Renew(ctx, old, "planned"), store.Bind(ctx, old.Key, task) // a store may have dropped the row
		wantEqual(t, "row", compete(t), dedup.Row{Digest: "d"})
	})
	t.Run("Renew prevents a takeover", func(t *testing.T) {
		claim(t, newClaim(t, "first", 0, time.Hour))
		wantError(t, "Renew", store.Renew(ctx, newClaim(t, "first", time.Hour, time.Hour), ""), nil)
		wantEqual(t, "row", compete(t), dedup.Row{Digest: "d"})
	})
	for name, outcome := range map[string]dedup.Outcome{"task": task, "message": {Message: []byte(`{"b": 1,"a":2}`)}} {
		t.Run("a row that is bound to a "+name+" never changes", func(t *testing.T) {
			first := newClaim(t, "first", 0, time.Hour)
			claim(t, first)
			for range 2 {
				wantError(t, "Bind", store.Bind(ctx, first.Key, outcome), nil)
			}
			wantError(t, "Bind to another task", store.Bind(ctx, first.Key, dedup.Outcome{TaskID: "x"}), dedup.ErrBound)
			wantError(t, "Renew", store.Renew(ctx, first, ""), dedup.ErrNotHeld)
			wantError(t, "Delete", store.Delete(ctx, first.Key, "first"), nil)
			wantEqual(t, "row", compete(t), dedup.Row{Digest: "d", Outcome: outcome})
		})
	}
	t.Run("Delete removes the owner's open row", func(t *testing.T) {
		first := newClaim(t, "first", time.Hour, time.Hour)
		claim(t, first)
		for range 2 {
			wantError(t, "Delete", store.Delete(ctx, first.Key, "first"), nil)
		}
		wantError(t, "Bind", store.Bind(ctx, first.Key, task), dedup.ErrNoRow)
	})
	t.Run("different keys have different rows", func(t *testing.T) {
		for _, id := range awkwardIDs {
			for _, key := range []dedup.Key{{Tenant: id}, {Principal: id}, {MessageID: id}} {
				c := dedup.Claim{Key: key, Digest: "d", Owner: rand.Text(), Lease: time.Hour, Retention: time.Hour}
				wantEqual(t, fmt.Sprintf("owner of %.20q", key), claim(t, c).Owner, c.Owner)
			}
		}
	})
	t.Run("DeleteExpired deletes only expired rows, up to its limit", func(t *testing.T) {
		claim(t, newClaim(t, "unexpired", 0, time.Hour))
		for i := range 3 {
			claim(t, dedup.Claim{Key: dedup.Key{MessageID: fmt.Sprint(i)}, Digest: "d", Owner: "expired"})
		}
		for _, want := range []int{2, 1, 0} {
			deleted, err := store.DeleteExpired(ctx, 2)
			wantError(t, "DeleteExpired", err, nil)
			wantEqual(t, "deleted rows", deleted, want)
		}
	})
}

// Seen checks a [seen.Store] whose retention outlasts the test.
func Seen(t *testing.T, store seen.Store) {
	ctx := t.Context()
	check := func(name string, change func(id string) error, want bool) {
		for _, id := range awkwardIDs {
			isSeen := func() (bool, error) { return store.Seen(ctx, id) }
			wantEqual(t, fmt.Sprintf("Seen(%.20q) before %s", id, name), agree(t, isSeen), !want)
			agree(t, func() (any, error) { return nil, change(id) })
			wantEqual(t, fmt.Sprintf("Seen(%.20q) after %s", id, name), agree(t, isSeen), want)
		}
	}
	check("Remember", func(id string) error { return store.Remember(ctx, id) }, true)
	check("Forget", func(id string) error { return store.Forget(ctx, id) }, false)
}

// Steps checks a [steps.Store].
func Steps(t *testing.T, store steps.Store) {
	ctx := t.Context()
	random := func() []byte { return fmt.Appendf(nil, "%q", rand.Text()) }
	begun := agree(t, func() (steps.Step, error) {
		return store.Record(ctx, "task", steps.Step{Number: 10, Name: rand.Text(), Input: random()})
	})
	finished := agree(t, func() (steps.Step, error) {
		return store.Record(ctx, "task", steps.Step{Number: 10, Name: "other", Input: random(), Result: random()})
	})
	wantEqual(t, "only the finished step has a result", begun.Result == nil && finished.Result != nil, true)
	replayed := agree(t, func() (steps.Step, error) { return store.Record(ctx, "task", begun) })
	begun.Result = finished.Result
	wantEqual(t, "replayed step", replayed, begun)

	fresh := steps.Step{Number: 10, Name: "fresh", Input: random()}
	record := func(task a2a.TaskID, step steps.Step) steps.Step {
		return agree(t, func() (steps.Step, error) { return store.Record(ctx, task, step) })
	}
	wantEqual(t, "step of another task", record("other", fresh), fresh)
	wantEqual(t, "step with another number", record("task", steps.Step{Number: 9, Name: "9", Input: random()}).Name, "9")
	wantError(t, "Delete", store.Delete(ctx, "other"), nil)
	wantEqual(t, "step after Delete of another task", record("task", fresh), finished)
	wantError(t, "Delete", store.Delete(ctx, "task"), nil)
	wantEqual(t, "step after Delete", record("task", fresh), fresh)
}

// agree makes 16 concurrent calls. All must succeed with the same result, which it returns.
func agree[T any](t *testing.T, call func() (T, error)) T {
	t.Helper()
	results, errs := make([]T, 16), make([]error, 16)
	var calls sync.WaitGroup
	for i := range results {
		calls.Go(func() { results[i], errs[i] = call() })
	}
	calls.Wait()
	wantError(t, "concurrent calls", errors.Join(errs...), nil)
	for _, result := range results {
		wantEqual(t, "result of a concurrent call", result, results[0])
	}
	return results[0]
}

func wantEqual[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

func wantError(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: got error %v, want %v", what, got, want)
	}
}
