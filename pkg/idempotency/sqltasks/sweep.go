// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package sqltasks

import (
	"cmp"
	"context"
	"database/sql"
	"log/slog"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/steps"
)

const (
	sweepInterval  = time.Minute
	sweepBatchSize = 500
)

// Sweep deletes tasks that finished more than retention ago, along with their steps, once a minute until ctx is done.
// retention must be at least that of the deduplication table, or a duplicate message wouldn't find its task.
// Errors are logged. logger may be nil.
func (s *Store) Sweep(ctx context.Context, retention time.Duration, stepStore steps.Store, logger *slog.Logger) {
	logger = cmp.Or(logger, slog.New(slog.DiscardHandler))

	for ctx.Err() == nil {
		deleted, err := s.deleteExpired(ctx, retention, stepStore)
		if err != nil && ctx.Err() == nil {
			logger.Warn("can't delete expired tasks", "error", err)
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

// deleteExpired deletes one batch of expired tasks and returns how many it deleted.
func (s *Store) deleteExpired(ctx context.Context, retention time.Duration, stepStore steps.Store) (int, error) {
	expired, err := s.findExpired(ctx, retention)
	if err != nil {
		return 0, err
	}

	for deleted, id := range expired {
		// Delete the steps first, so that a crash can't orphan them.
		if err := stepStore.Delete(ctx, id); err != nil {
			return deleted, err
		}
		if _, err := s.db.Exec(ctx, "DELETE FROM a2a_tasks WHERE id = $1", id); err != nil {
			return deleted, err
		}
	}
	return len(expired), nil
}

func (s *Store) findExpired(ctx context.Context, retention time.Duration) ([]a2a.TaskID, error) {
	var expired []a2a.TaskID
	scan := func(rows *sql.Rows) error {
		var id a2a.TaskID
		if err := rows.Scan(&id); err != nil {
			return err
		}

		expired = append(expired, id)
		return nil
	}

	const query = "SELECT id FROM a2a_tasks WHERE finished_at <= $now - $1 LIMIT $2"
	err := s.db.Query(ctx, scan, query, retention.Milliseconds(), sweepBatchSize)
	return expired, err
}
