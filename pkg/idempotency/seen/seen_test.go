// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package seen_test

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/seen"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/sqlite"
)

func TestWrapWithoutIDSenderOrDatabase(t *testing.T) {
	db, err := sqlite.Open(t.Context(), filepath.Join(t.TempDir(), "db"))
	if err != nil {
		t.Fatal(err)
	}
	store, err := seen.NewSQL(t.Context(), db, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	check := func(ctx context.Context, what, id string, work func(), wantRun, wantError bool) {
		hasRun := false
		err := seen.Wrap(store, nil, func(context.Context, string, any) error { hasRun = true; work(); return nil })(ctx, id, nil)
		if hasRun != wantRun || (err != nil) != wantError {
			t.Errorf("%s: ran %v, error %v", what, hasRun, err)
		}
	}
	sender, leave := context.WithCancel(t.Context())
	check(sender, "message without id", "", func() {}, true, false)
	check(sender, "second message without id", "", func() {}, true, false)
	check(sender, "sender leaves during the work", "a", leave, true, false)
	check(t.Context(), "copy after the sender left", "a", func() {}, false, false)
	check(t.Context(), "database fails during the work", "b", func() { _ = db.Close() }, true, false)
	check(t.Context(), "database is down", "c", func() {}, false, true)
}
