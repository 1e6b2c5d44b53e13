// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package seen lets a queue or webhook consumer skip messages that it has already processed.
//
// It remembers an id only after the handler has succeeded, and it isn't a lock. Concurrent copies all run, and so does
// a redelivery after a crash between the handler and the write. If that is unacceptable, or if the sender needs the
// original response, use the idempotency package.
package seen

import (
	"context"
	"log/slog"
	"time"
)

const rememberTimeout = 5 * time.Second

// Store is a set of ids that is safe for concurrent use. Test an implementation with storetest.Seen.
type Store interface {
	// Seen reports whether id was remembered and has neither expired nor been forgotten.
	Seen(ctx context.Context, id string) (bool, error)
	// Remember adds id, or restarts its retention.
	Remember(ctx context.Context, id string) error
	// Forget removes id. An unknown id isn't an error.
	Forget(ctx context.Context, id string) error
}

// Handler processes the message with the given id. It returns an error to request redelivery.
type Handler[M any] func(ctx context.Context, id string, message M) error

// Wrap returns a handler that skips the ids in store and adds an id when handler succeeds.
// A message with an empty id always runs. If the store can't be read, the message fails without running.
// If the store can't be written, the message succeeds and the error is logged. logger may be nil.
func Wrap[M any](store Store, logger *slog.Logger, handler Handler[M]) Handler[M] {
	return func(ctx context.Context, id string, message M) error {
		if id == "" {
			return handler(ctx, id, message)
		}

		processed, err := store.Seen(ctx, id)
		if err != nil || processed {
			return err
		}

		if err := handler(ctx, id, message); err != nil {
			return err
		}

		// The work is done even if the sender has disconnected, and returning an error would only repeat it.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rememberTimeout)
		defer cancel()

		err = store.Remember(ctx, id)
		if err != nil && logger != nil {
			logger.WarnContext(ctx, "can't remember a processed message, so it may run again", "id", id, "error", err)
		}
		return nil
	}
}
