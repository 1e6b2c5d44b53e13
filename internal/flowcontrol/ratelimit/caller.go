// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package ratelimit

import (
	"cmp"
	"context"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/fair"
)

// Caller makes a series of requests for one namespace, and holds at most one token at a time. It acquires the token for
// its first request with the priority of its work. Further requests go first, so that started work ends soon.
//
// A Caller isn't safe for concurrent use. Spend, Release, WithTimeout and the methods that record a response treat a
// nil Caller as unlimited.
type Caller struct {
	// Gap is how long a request waits after the previous one has passed. The owner carries it over to its next series.
	Gap time.Duration
	// lastPassed is when the latest request of the series passed the agent's rate limit, or zero if none has.
	lastPassed time.Time

	limiter   *Limiter
	namespace string

	// next is the token for the next request, or nil if the Caller hasn't asked for it yet.
	next *token
	// timeouts are stopped while the Caller waits for a token or for the gap.
	timeouts []*timeout
}

// NewCaller returns a Caller without a token.
func (l *Limiter) NewCaller(namespace string) *Caller {
	return &Caller{limiter: l, namespace: namespace}
}

// TryAcquire reports whether the Caller has been granted the token for its next request. If not, the Caller is queued
// or keeps its position, and wake is called when it has the token. wake must not use the Limiter.
func (c *Caller) TryAcquire(priority fair.Priority, wake func()) bool {
	if c.next == nil {
		c.next = &token{}
	}

	return c.limiter.request(c.next, c.namespace, priority, wake)
}

// Acquire blocks until the gap has elapsed, and the Caller has been granted the token for its next request. It returns
// the cause of ctx if that ends first.
func (c *Caller) Acquire(ctx context.Context, priority fair.Priority) error {
	if err := c.awaitGap(ctx); err != nil {
		return err
	}

	granted := make(chan struct{})
	acquired := c.TryAcquire(priority, func() { close(granted) })
	if acquired {
		return nil
	}

	resume := c.stopTimeouts()
	defer resume()

	select {
	case <-granted:
		return nil
	case <-ctx.Done():
		c.Release()
		return context.Cause(ctx)
	}
}

// Spend counts a request, which must follow immediately. If the Caller has no token, or has kept it for so long that it
// has expired, Spend first waits for one. It returns the cause of ctx if that ends first.
func (c *Caller) Spend(ctx context.Context) error {
	if c == nil {
		return nil
	}

	for {
		if err := c.Acquire(ctx, fair.ForFollowUp); err != nil {
			return err
		}

		spent := c.limiter.spend(c.next)
		c.next = nil
		if spent {
			return nil
		}
	}
}

// Release passes an unspent token on to the next caller, or leaves the queue. The Caller can be reused afterward.
func (c *Caller) Release() {
	if c == nil || c.next == nil {
		return
	}

	c.limiter.release(c.next)
	c.next = nil
}

// AllowsBursts reports whether the limit is so high that two requests may arrive together.
func (c *Caller) AllowsBursts() bool {
	return c.limiter.allowsBursts()
}

// IsExhausted reports whether all of the Limiter's tokens are granted or in their cooldown.
func (c *Caller) IsExhausted() bool {
	return c.limiter.isExhausted()
}

// PauseLength returns how long to pause after a 429. retryAfter is zero if the agent has named no delay.
func PauseLength(retryAfter time.Duration) time.Duration {
	return min(cmp.Or(retryAfter, defaultPause), maxPause)
}

// Pause records that the agent has responded with 429 to a request other than a message.
//
// The pause applies only to the Caller's namespace, because the refusal may be about that tenant's own quota. The
// requests of all namespaces are also spaced out for a while, unless the limit is declared.
func (c *Caller) Pause(retryAfter time.Duration) {
	if c != nil {
		c.limiter.pause(c.namespace, PauseLength(retryAfter))
	}
}

// RemainingPause returns how long the Caller should begin no call, or zero if its namespace isn't paused.
//
// The Limiter doesn't enforce a pause, so that a call in progress can finish and free its slot.
func (c *Caller) RemainingPause() time.Duration {
	return c.limiter.remainingPause(c.namespace)
}
