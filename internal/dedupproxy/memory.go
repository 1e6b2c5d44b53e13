// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy

import (
	"context"

	"golang.org/x/sync/semaphore"
)

const (
	// smallBytes is the size up to which a body needs no reservation, so that large bodies never delay small ones.
	smallBytes = 32 << 10

	// Parsing takes several times the size of the JSON, so only a few calls may parse concurrently.
	maxSmallParsers = 8
	maxLargeParsers = 1
)

// memory holds a proxy's budgets, which scale with the maximum request and response sizes.
type memory struct {
	// The budgets are separate because a call holds its request while it waits for memory for the response.
	requests  *budget
	responses *budget

	smallParsers chan struct{}
	largeParsers chan struct{}
}

func newMemory(config Config) *memory {
	return &memory{
		requests:     newBudget(3 * config.MaxRequest),
		responses:    newBudget(config.MaxResponse + config.MaxResponse/4),
		smallParsers: make(chan struct{}, maxSmallParsers),
		largeParsers: make(chan struct{}, maxLargeParsers),
	}
}

// acquireParser waits for a permit to parse JSON of the given size. The caller must not block while holding it.
func (m *memory) acquireParser(bytes int) (release func()) {
	parsers := m.smallParsers
	if bytes > smallBytes {
		parsers = m.largeParsers
	}

	parsers <- struct{}{}
	return func() { <-parsers }
}

// budget is an amount of memory that calls share. Waiting calls are served in FIFO order.
type budget struct {
	capacity int64
	bytes    *semaphore.Weighted
}

func newBudget(capacity int64) *budget {
	return &budget{capacity: capacity, bytes: semaphore.NewWeighted(capacity)}
}

// reservation is the part of a budget that one call holds. It is not safe for concurrent use.
type reservation struct {
	budget *budget
	held   int64
}

// growTo blocks until the reservation holds at least the given size, or ctx is done. The size is capped at the budget's
// capacity, since more could never be acquired.
func (r *reservation) growTo(ctx context.Context, bytes int64) error {
	bytes = min(bytes, r.budget.capacity)
	if bytes <= r.held {
		return nil
	}

	// Waiting while holding memory could deadlock, because a call ahead in the queue may need that memory.
	r.shrinkTo(0)
	if err := r.budget.bytes.Acquire(ctx, bytes); err != nil {
		return context.Cause(ctx)
	}
	r.held = bytes
	return nil
}

// shrinkTo releases whatever the reservation holds above the given size.
func (r *reservation) shrinkTo(bytes int64) {
	if r.held > bytes {
		r.budget.bytes.Release(r.held - bytes)
		r.held = bytes
	}
}
