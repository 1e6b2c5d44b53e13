// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package ratelimit

import (
	"context"
	"time"
)

// timeout is a timer that can be stopped and resumed.
type timeout struct {
	timer    *time.Timer
	deadline time.Time
}

// WithTimeout is like [context.WithTimeout], but doesn't count the time that the Caller waits for tokens. Otherwise a
// low limit would make a healthy agent look unresponsive. After the timeout, the context's cause is
// [context.DeadlineExceeded].
func (c *Caller) WithTimeout(ctx context.Context, duration time.Duration) (context.Context, context.CancelFunc) {
	if c == nil {
		return context.WithTimeout(ctx, duration)
	}

	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(duration, func() { cancel(context.DeadlineExceeded) })
	c.timeouts = append(c.timeouts, &timeout{timer: timer, deadline: time.Now().Add(duration)})

	return ctx, func() {
		timer.Stop()
		cancel(nil)
	}
}

// stopTimeouts stops the timeouts that are running until resume is called, and forgets those that have ended.
func (c *Caller) stopTimeouts() (resume func()) {
	stoppedAt := time.Now()

	var stopped []*timeout
	for _, t := range c.timeouts {
		running := t.timer.Stop()
		if running {
			stopped = append(stopped, t)
		}
	}
	c.timeouts = stopped

	return func() {
		for _, t := range stopped {
			t.deadline = t.deadline.Add(time.Since(stoppedAt))
			t.timer.Reset(time.Until(t.deadline))
		}
	}
}
