// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dialect

import (
	"context"
	"database/sql"
	"time"
)

const (
	maxBatchSize  = 128
	commitTimeout = 15 * time.Second
)

// groupCommitter runs concurrent SQLite writes in one transaction, because fsync dominates the cost of a write.
// One writer at a time becomes the leader, and commits for all writers that are waiting.
type groupCommitter struct {
	db      *sql.DB
	leader  chan struct{} // a semaphore that the leader holds
	waiting chan write    // unbuffered, so that a write is either in a batch or can still be canceled
}

type write struct {
	stmt *sql.Stmt
	run  func(context.Context, *sql.Stmt) error
	done chan error
}

func newGroupCommitter(db *sql.DB) *groupCommitter {
	return &groupCommitter{
		db:      db,
		leader:  make(chan struct{}, 1),
		waiting: make(chan write),
	}
}

// submit calls run as part of a batch, and returns the result of the whole batch.
func (g *groupCommitter) submit(ctx context.Context, stmt *sql.Stmt, run func(context.Context, *sql.Stmt) error) error {
	own := write{stmt: stmt, run: run, done: make(chan error, 1)}

	select {
	case g.leader <- struct{}{}:
		defer func() { <-g.leader }()
		return g.lead(own)
	case g.waiting <- own:
		return <-own.done
	case <-ctx.Done():
		return ctx.Err()
	}
}

// lead commits the leader's write together with the waiting ones.
func (g *groupCommitter) lead(own write) error {
	batch := []write{own}
	for range maxBatchSize - 1 {
		select {
		case other := <-g.waiting:
			batch = append(batch, other)
		default:
		}
	}

	err := g.commit(batch)
	for _, w := range batch {
		w.done <- err
	}
	return err
}

func (g *groupCommitter) commit(batch []write) error {
	// The batch has its own context, so that one caller can't cancel the writes of the others.
	ctx, cancel := context.WithTimeout(context.Background(), commitTimeout)
	defer cancel()

	tx, err := g.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()

	for _, w := range batch {
		if err := w.run(ctx, tx.StmtContext(ctx, w.stmt)); err != nil {
			return err
		}
	}
	return tx.Commit()
}
