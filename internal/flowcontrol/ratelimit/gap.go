// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package ratelimit

import (
	"context"
	"time"
)

// This file gets a series of requests through a rate limit that isn't declared. The read that prepares a message or a
// cancellation could otherwise use up that limit each time.

const (
	minGap = 2 * time.Second
	// maxGap bounds how much the gap ages the check that precedes a message or a cancellation.
	maxGap = 30 * time.Second
)

// RecordPassed records that a request has passed the agent's rate limit. The next one waits for the gap.
func (c *Caller) RecordPassed() {
	if c != nil {
		c.lastPassed = time.Now()
	}
}

// RecordThrottled records that a request has exceeded the agent's rate limit. If an earlier request of the series has
// passed, that one may be the cause, so the gap doubles. After the longest gap it starts over, because other callers
// may be using up the limit in the meantime.
func (c *Caller) RecordThrottled() {
	if c == nil || c.lastPassed.IsZero() {
		return
	}

	if c.Gap == maxGap {
		c.Gap = 0
		return
	}
	c.Gap = min(max(2*c.Gap, minGap), maxGap)
}

// ResetGap removes the gap, and forgets the requests that have passed.
func (c *Caller) ResetGap() {
	if c != nil {
		c.Gap = 0
		c.lastPassed = time.Time{}
	}
}

// awaitGap blocks until the gap has elapsed. It returns the cause of ctx if that ends first.
func (c *Caller) awaitGap(ctx context.Context) error {
	remaining := time.Until(c.lastPassed.Add(c.Gap))
	if remaining <= 0 {
		return nil
	}

	resume := c.stopTimeouts()
	defer resume()

	select {
	case <-time.After(remaining):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
