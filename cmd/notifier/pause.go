// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// retryAfterError is a refusal with a Retry-After header.
type retryAfterError struct {
	refusal error
	delay   time.Duration
}

func (e *retryAfterError) Error() string {
	return fmt.Sprintf("the service is paused for %s, because %v", e.delay.Round(time.Second), e.refusal)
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
