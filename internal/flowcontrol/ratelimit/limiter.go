// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package ratelimit keeps the requests to an agent within its spec.delivery.requestsPerMinute, if it has one.
//
// A [Limiter] has a fixed number of tokens. A [Caller] spends one on each request, and the token returns to the Limiter
// a fixed time later.
//
// golang.org/x/time/rate doesn't fit, because it has no priorities and counts a token when it is granted, not when it
// is spent. A message gets its token before the journal write. If that write is slow, the message and the next request
// would reach the agent too close together.
package ratelimit

import (
	"cmp"
	"fmt"
	"sync"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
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
	// maxUnstaggeredPause is the longest pause that ends for all callers at once. Those that then get a 429 back off
	// for longer than such a pause, which spreads them out and leaves more of the limit to the others.
	maxUnstaggeredPause = 10 * time.Second
)

// Limiter is the rate limiter of one agent. It serves waiting callers by priority, and within a priority round-robin by
// namespace. It is safe for concurrent use.
type Limiter struct {
	// mu guards the fields below and all tokens. It is held for every call of tokens, and thus in each Wake function.
	mu     sync.Mutex
	tokens fair.Queue[*token]
	// declared is the RemoteAgent's limit.
	declared rate
	// hidden is what the responses suggest if no limit is declared.
	hidden hiddenLimit
	// pauses has the latest pause of each namespace.
	pauses map[string]pause
}

// rate is a number of requests per minute. Zero means no limit.
type rate int

// burst returns the number of tokens.
func (r rate) burst() int {
	if r > maxEvenLimit {
		return int(r) / 60
	}
	return 1
}

// cooldown returns how long a spent token takes to return.
func (r rate) cooldown() time.Duration {
	if r == 0 {
		return 0
	}

	interval := time.Minute * 100 / usedPercent / time.Duration(r)
	return time.Duration(r.burst()) * interval
}

// pause is the time after a 429 in which a namespace begins no call.
type pause struct {
	end time.Time
	// length is that of the longest delay that has started or extended the pause.
	length time.Duration
}

// token is the permit for one request.
type token struct {
	// expiry returns the token to the Limiter. It is nil until the token is granted, and if there is no limit.
	expiry *time.Timer
}

// NewLimiter returns a Limiter for the given number of requests per minute. Zero means no limit.
func NewLimiter(perMinute int) *Limiter {
	l := &Limiter{pauses: map[string]pause{}}
	l.SetLimit(perMinute)
	l.CountForeignRequest() // the previous leader may have just made one

	return l
}

// CountForeignRequest takes the next token for a request that another process has made. The token returns unspent.
func (l *Limiter) CountForeignRequest() {
	l.request(&token{}, "", fair.ForFollowUp, func() {})
}

// SetLimit changes the number of requests per minute. Tokens that are already spent keep their cooldown.
func (l *Limiter) SetLimit(perMinute int) {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.declared = rate(perMinute)
}

// rateLocked returns the limit that applies now.
func (l *Limiter) rateLocked() rate {
	return cmp.Or(l.declared, l.hidden.rateAt(time.Now()))
}

// request reports whether t has been granted. If not, t waits in the queue, and wake is called when it is granted.
func (l *Limiter) request(t *token, namespace string, priority fair.Priority, wake func()) bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	limit := l.rateLocked()
	if t.expiry != nil || limit == 0 {
		return true
	}

	granted := l.tokens.TryAcquire(fair.Request[*token]{
		Holder:    t,
		Namespace: namespace,
		Priority:  priority,
		Limits:    []fair.Limit{{Permits: limit.burst()}},
		Wake: func() {
			l.hidden.observeWait(time.Now())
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
	t.expiry = time.AfterFunc(l.rateLocked().cooldown(), func() { l.release(t) })
}

// spend starts the cooldown of a granted token. It returns false if the token has expired.
func (l *Limiter) spend(t *token) bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	if t.expiry == nil {
		l.tokens.Release(t) // it is still queued if the limit was lifted during its wait
		return true
	}

	valid := t.expiry.Stop()
	if valid {
		t.expiry.Reset(l.rateLocked().cooldown())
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

	limit := l.rateLocked()
	return limit == 0 || limit.burst() > 1
}

func (l *Limiter) isExhausted() bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	limit := l.rateLocked()
	taken, _ := l.tokens.Count(nil)

	return limit != 0 && taken >= limit.burst()
}

// pause starts or extends the pause of a namespace after a 429.
func (l *Limiter) pause(namespace string, length time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()

	now := time.Now()
	l.hidden.beginRecovery(now)

	next := pause{end: now.Add(length), length: length}
	if current := l.pauses[namespace]; current.end.After(now) {
		next.length = max(length, current.length)
		if current.end.After(next.end) {
			next.end = current.end
		}
	}

	l.pauses[namespace] = next
}

func (l *Limiter) remainingPause(namespace, name string) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()

	p := l.pauses[namespace]
	if time.Since(p.end) > p.length {
		delete(l.pauses, namespace)
	}

	return max(time.Until(p.endFor(name)), 0)
}

// endFor lets the callers resume one after the other, within a fifth of the pause's length. If all began at once, their
// reads would use up a limit per minute before any of them got to its message.
func (p pause) endFor(name string) time.Time {
	if p.length <= maxUnstaggeredPause {
		return p.end
	}

	stagger := backoff.Jitter(p.length, fmt.Sprint(name, p.end.UnixNano())) - p.length*9/10
	return p.end.Add(stagger)
}
