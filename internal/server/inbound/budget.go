// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package inbound

import (
	"context"
	"net"
	"slices"
	"time"
)

// Budget is an amount of memory that the requests of one Limit share.
type Budget struct {
	bytes int64
	// While another request waits for memory, a client loses its connection if it makes no progress for patience, or
	// if its request or response has taken maxTransferTime in all. The latter is 0 for no limit.
	patience, maxTransferTime time.Duration

	// The listener's mutex guards the other fields.
	used    int64
	held    map[*conn]int64
	waiters []*waiter
	timer   *time.Timer
}

// NewBudget returns a budget for the bodies of requests or responses.
func NewBudget(bytes int64) *Budget {
	return &Budget{bytes: bytes, patience: time.Second, maxTransferTime: 5 * time.Second}
}

// waiter is a connection that waits for more memory.
type waiter struct {
	conn     *conn
	more     int64
	admitted chan struct{}
}

// Reserve sets how many bytes the request of ctx holds, until its handler returns. It waits for the memory, and
// smaller reservations go first. It fails if ctx ends or the connection loses its place. It does nothing if the
// request didn't come through Limit.
func (b *Budget) Reserve(ctx context.Context, bytes int64) error {
	c, ok := ctx.Value(connKey{}).(*conn)
	if !ok {
		return nil
	}
	return b.resize(ctx, c, bytes)
}

func (b *Budget) resize(ctx context.Context, c *conn, bytes int64) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isDropped {
		return net.ErrClosed
	}
	if !slices.Contains(c.budgets, b) {
		c.budgets = append(c.budgets, b)
	}
	more := min(bytes, b.bytes) - b.held[c]
	if more <= 0 || len(b.waiters) == 0 && b.used+more <= b.bytes {
		b.add(c, more)
		b.admit()
		return nil
	}
	w := &waiter{c, more, make(chan struct{})}
	at := slices.IndexFunc(b.waiters, func(other *waiter) bool { return other.more >= more })
	if at < 0 {
		at = len(b.waiters)
	}
	b.waiters = slices.Insert(b.waiters, at, w)
	b.admit()
	return b.await(ctx, w)
}

// await unlocks the mutex while it waits.
func (b *Budget) await(ctx context.Context, w *waiter) (err error) {
	w.conn.mu.Unlock()
	select {
	case <-w.admitted:
	case <-w.conn.dropped:
		err = net.ErrClosed
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	w.conn.mu.Lock()
	if err != nil {
		b.waiters = slices.DeleteFunc(b.waiters, func(other *waiter) bool { return other == w })
	}
	return err
}

func (b *Budget) add(c *conn, bytes int64) {
	if b.held == nil {
		b.held = map[*conn]int64{}
	}
	b.used += bytes
	if b.held[c] += bytes; b.held[c] == 0 {
		delete(b.held, c)
	}
}

// admit gives memory to the waiters, and drops slow clients to make room.
func (b *Budget) admit() {
	for len(b.waiters) > 0 {
		w := b.waiters[0]
		if b.used+w.more <= b.bytes {
			b.waiters = slices.Delete(b.waiters, 0, 1)
			b.add(w.conn, w.more)
			w.conn.progressed, w.conn.transferTime = time.Now(), 0 // the wait wasn't the client's fault
			close(w.admitted)
		} else if slowest := b.findSlowest(); slowest != nil {
			slowest.drop()
		} else {
			b.admitLater(w.conn)
			return
		}
	}
}

// admitLater is needed because a client becomes slow without any event.
func (b *Budget) admitLater(c *conn) {
	if b.timer != nil {
		return
	}
	mu := c.mu
	b.timer = time.AfterFunc(b.patience/10, func() {
		mu.Lock()
		defer mu.Unlock()
		b.timer = nil
		b.admit()
	})
}

// findSlowest returns the slow client that has blocked the most memory for the longest time; nil if none is slow.
func (b *Budget) findSlowest() (slowest *conn) {
	now, worst := time.Now(), 0.0
	for c, bytes := range b.held {
		delay := now.Sub(c.progressed)
		isSlow := delay >= b.patience || b.maxTransferTime > 0 && c.transferTime >= b.maxTransferTime
		if cost := delay.Seconds() * float64(bytes); isSlow && c.isWaitingForClient() && cost > worst {
			slowest, worst = c, cost
		}
	}
	return slowest
}

// release returns a connection's memory, and ends its wait.
func (b *Budget) release(c *conn) {
	b.add(c, -b.held[c])
	b.waiters = slices.DeleteFunc(b.waiters, func(w *waiter) bool { return w.conn == c })
}
