// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package server

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv/taskstore"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/sqlite"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/sqltasks"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/steps"
)

// storage is the agent's state.
type storage struct {
	tasks    taskstore.Store
	messages dedup.Store
	steps    steps.Store
	ledger   *ledger
	// interrupted are the tasks that the previous process was working on.
	interrupted []*taskstore.StoredTask
	// db is nil if the state is in memory.
	db *sql.DB
}

// open uses the databases in dir, or memory if dir is empty. Call close even after an error.
func (s *storage) open(ctx context.Context, dir string) (err error) {
	if dir == "" {
		return s.openInMemory(ctx)
	}

	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}

	s.ledger, err = openLedger(ctx, filepath.Join(dir, "ledger.db"))
	if err != nil {
		return fmt.Errorf("data directory %s: %w; stop any other agent that uses it", dir, err)
	}

	s.db, err = sqlite.Open(ctx, filepath.Join(dir, "agent.db"))
	if err != nil {
		return err
	}

	s.messages, err = dedup.NewSQL(ctx, s.db)
	if err != nil {
		return err
	}

	s.steps, err = steps.NewSQL(ctx, s.db)
	if err != nil {
		return err
	}

	tasks, err := sqltasks.New(ctx, s.db, principal)
	if err != nil {
		return err
	}

	s.tasks = tasks
	s.interrupted, err = tasks.All(ctx, a2a.TaskStateSubmitted, a2a.TaskStateWorking)

	return err
}

func (s *storage) openInMemory(ctx context.Context) (err error) {
	s.tasks = taskstore.NewInMemory(&taskstore.InMemoryStoreConfig{Authenticator: principal})
	s.messages = dedup.NewMemory()
	s.steps = steps.NewMemory()
	s.ledger, err = openLedger(ctx, ":memory:")

	return err
}

// close closes the task store first, so that a running task stays resumable instead of failing on the closed ledger.
func (s *storage) close() (err error) {
	if s.db != nil {
		err = s.db.Close()
	}
	if s.ledger != nil {
		err = errors.Join(err, s.ledger.db.Close())
	}

	return err
}
