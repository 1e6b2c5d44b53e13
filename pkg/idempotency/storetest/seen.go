// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package storetest

import (
	"fmt"
	"testing"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/seen"
)

// Seen tests a [seen.Store]. The store's retention must outlast the test.
func Seen(t *testing.T, store seen.Store) {
	ctx := t.Context()
	wantSeen := func(id, when string, want bool) {
		t.Helper()
		got := callConcurrently(t, func() (bool, error) { return store.Seen(ctx, id) })
		wantEqual(t, fmt.Sprintf("Seen(%.20q) %s", id, when), got, want)
	}

	for _, id := range awkwardIDs {
		wantSeen(id, "before Remember", false)
		callConcurrently(t, func() (any, error) { return nil, store.Remember(ctx, id) })
		wantSeen(id, "after Remember", true)
	}

	for _, id := range awkwardIDs {
		wantSeen(id, "before Forget", true)
		callConcurrently(t, func() (any, error) { return nil, store.Forget(ctx, id) })
		wantSeen(id, "after Forget", false)
	}
}
