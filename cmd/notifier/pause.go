// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"time"
)

// maxRetryAfter caps the delay that a service can request, so that a mistake there can't stop notifications for days.
const maxRetryAfter = 15 * time.Minute

// retryAfterError is a refusal with a Retry-After header.
type retryAfterError struct {
	refusal error
	delay   time.Duration
}

func (e *retryAfterError) Error() string {
	return fmt.Sprintf("the service is paused for %s, because %v", e.delay.Round(time.Second), e.refusal)
}

// parseRetryAfter parses a date or a number of seconds (RFC 9110, section 10.2.3). It returns 0 for any other value.
func parseRetryAfter(value string, now time.Time) time.Duration {
	if date, err := http.ParseTime(value); err == nil {
		return min(max(date.Sub(now), 0), maxRetryAfter)
	}

	const bitSize = 31 // keeps the Duration from overflowing
	seconds, err := strconv.ParseUint(value, 10, bitSize)
	if errors.Is(err, strconv.ErrRange) {
		return maxRetryAfter
	}
	return min(time.Duration(seconds)*time.Second, maxRetryAfter)
}

// pause holds back all notifications of a service, because a rate limit usually applies to its token or its URL.
type pause struct {
	mu  sync.Mutex
	end time.Time
}

// extend makes the pause last for at least delay.
func (p *pause) extend(delay time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if end := time.Now().Add(delay); end.After(p.end) {
		p.end = end
	}
}

// wait blocks until the pause is over or ctx is canceled.
func (p *pause) wait(ctx context.Context) error {
	for p.remaining() > 0 { // a request that was already open can extend the pause
		select {
		case <-time.After(p.remaining()):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func (p *pause) remaining() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()

	return time.Until(p.end)
}
