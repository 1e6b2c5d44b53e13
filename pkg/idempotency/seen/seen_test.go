// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package seen_test

import (
	"context"
	"database/sql"
	"path/filepath"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/seen"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/sqlite"
)

func TestWrapHandlesEveryMessageWithoutID(t *testing.T) {
	handler := newHandler(t)

	handler.wantSuccess(t.Context(), t, "")
	handler.wantSuccess(t.Context(), t, "")

	handler.wantRuns(t, 2)
}

func TestWrapRemembersMessageWhoseSenderLeftDuringTheWork(t *testing.T) {
	sender, leave := context.WithCancel(t.Context())
	defer leave()
	handler := newHandler(t)
	handler.work = leave

	handler.wantSuccess(sender, t, "a")
	handler.wantSuccess(t.Context(), t, "a")

	handler.wantRuns(t, 1)
}

func TestWrapSucceedsIfDatabaseFailsDuringTheWork(t *testing.T) {
	handler := newHandler(t)
	handler.work = func() { _ = handler.db.Close() }

	handler.wantSuccess(t.Context(), t, "a")

	handler.wantRuns(t, 1)
}

func TestWrapRunsNothingWhileDatabaseIsDown(t *testing.T) {
	handler := newHandler(t)
	_ = handler.db.Close()

	err := handler.handle(t.Context(), "a", nil)

	if err == nil {
		t.Error("got no error, want the database's")
	}
	handler.wantRuns(t, 0)
}

// countingHandler is a wrapped handler on SQLite that counts how often it does its work.
type countingHandler struct {
	db     *sql.DB
	handle func(ctx context.Context, id string, message any) error
	work   func()
	runs   int
}

func newHandler(t *testing.T) *countingHandler {
	t.Helper()

	db, err := sqlite.Open(t.Context(), filepath.Join(t.TempDir(), "db"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })

	store, err := seen.NewSQL(t.Context(), db, time.Hour)
	if err != nil {
		t.Fatal(err)
	}

	handler := &countingHandler{db: db, work: func() {}}
	handler.handle = seen.Wrap(store, nil, func(context.Context, string, any) error {
		handler.runs++
		handler.work()
		return nil
	})
	return handler
}

// wantSuccess handles a message, and checks that there is no error.
func (h *countingHandler) wantSuccess(ctx context.Context, t *testing.T, id string) {
	t.Helper()
	if err := h.handle(ctx, id, nil); err != nil {
		t.Errorf("message %q got error %v, want none", id, err)
	}
}

func (h *countingHandler) wantRuns(t *testing.T, want int) {
	t.Helper()
	if h.runs != want {
		t.Errorf("the handler ran %d times, want %d", h.runs, want)
	}
}
