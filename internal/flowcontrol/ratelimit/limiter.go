// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package ratelimit keeps the requests to an agent within its spec.delivery.requestsPerMinute.
//
// A [Limiter] has a fixed number of tokens. A [Caller] spends one on each request, and the token returns to the Limiter
// a fixed time later.
//
// golang.org/x/time/rate doesn't fit, because it has no priorities and counts a token when it is granted. A message
// gets its token before the journal write, so the next request would follow it too closely.
package ratelimit

import (
	"sync"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/fair"
)

const (
	// usedPercent leaves a margin for requests that the network delays, and that then arrive close together.
	usedPercent = 90
	// maxEvenLimit is the highest limit that allows no bursts. Gateways such as nginx enforce a limit as a minimum time
	// between two requests.
	maxEvenLimit = 600

	// defaultPause follows a 429 without Retry-After.
	defaultPause = 2 * time.Second
	// maxPause keeps one refused message from holding up its namespace for long.
	maxPause = time.Minute
)

// Limiter is the rate limiter of one agent. It serves waiting callers by priority, and within a priority round-robin by
// namespace. It is safe for concurrent use.
type Limiter struct {
	// mu guards the fields below and all tokens. It is held for every call of tokens, and thus in each Wake function.
	mu     sync.Mutex
	tokens fair.Queue[*token]
	// burst is the number of tokens.
	burst int
	// cooldown is how long a spent token takes to return.
	cooldown time.Duration
	// pausedUntil maps a namespace to the end of its pause.
	pausedUntil map[string]time.Time
}

// token is the permit for one request.
type token struct {
	// expiry returns the token to the Limiter. It is nil until the token is granted.
	expiry *time.Timer
}

// NewLimiter returns a Limiter for the given number of requests per minute.
func NewLimiter(perMinute int) *Limiter {
	l := &Limiter{pausedUntil: map[string]time.Time{}}
	l.SetLimit(perMinute)

	// The previous leader may have just made a request, so one token starts in its cooldown.
	l.request(&token{}, "", fair.ForFollowUp, nil)

	return l
}

// SetLimit changes the number of requests per minute. Tokens that are already spent keep their cooldown.
func (l *Limiter) SetLimit(perMinute int) {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.burst = 1
	if perMinute > maxEvenLimit {
		l.burst = perMinute / 60
	}

	interval := time.Minute * 100 / usedPercent / time.Duration(max(perMinute, 1))
	l.cooldown = time.Duration(l.burst) * interval
}

// request reports whether t has been granted. If not, t waits in the queue, and wake is called when it is granted.
func (l *Limiter) request(t *token, namespace string, priority fair.Priority, wake func()) bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	if t.expiry != nil {
		return true
	}

	granted := l.tokens.TryAcquire(fair.Request[*token]{
		Holder:    t,
		Namespace: namespace,
		Priority:  priority,
		Limits:    []fair.Limit{{Permits: l.burst}},
		Wake: func() {
			l.startExpiryLocked(t)
			wake()
		},
	})
	if granted {
		l.startExpiryLocked(t)
	}

	return granted
}

// startExpiryLocked limits how long a granted token may stay unspent. Otherwise a journal write that hangs in one
// namespace would stop the requests of all others.
func (l *Limiter) startExpiryLocked(t *token) {
	t.expiry = time.AfterFunc(l.cooldown, func() { l.release(t) })
}

// spend starts the cooldown of a granted token. It returns false if the token has expired.
func (l *Limiter) spend(t *token) bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	valid := t.expiry.Stop()
	if valid {
		t.expiry.Reset(l.cooldown)
	}

	return valid
}

// release returns a token to the Limiter, or removes it from the queue.
func (l *Limiter) release(t *token) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if t.expiry != nil {
		t.expiry.Stop()
	}
	l.tokens.Release(t)
}

func (l *Limiter) allowsBursts() bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	return l.burst > 1
}

func (l *Limiter) isExhausted() bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	taken, _ := l.tokens.Count(nil)
	return taken >= l.burst
}

// pause starts or extends the pause of a namespace.
func (l *Limiter) pause(namespace string, duration time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if end := time.Now().Add(duration); end.After(l.pausedUntil[namespace]) {
		l.pausedUntil[namespace] = end
	}
}

func (l *Limiter) remainingPause(namespace string) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()

	remaining := max(time.Until(l.pausedUntil[namespace]), 0)
	if remaining == 0 {
		delete(l.pausedUntil, namespace)
	}

	return remaining
}
