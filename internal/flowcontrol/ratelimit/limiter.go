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
	// declared is the RemoteAgent's limit.
	declared rate
	// canReplay is true if the agent deduplicates, so that a 503 leaves no message in doubt for long.
	canReplay bool
	// hidden is what the responses suggest if no limit is declared.
	hidden hiddenLimit
	// pauses has the end of each namespace's latest pause, in which it begins no call.
	pauses map[string]time.Time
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

// token is the permit for one request.
type token struct {
	// expiry returns the token to the Limiter. It is nil until the token is granted, and if there is no limit.
	expiry *time.Timer
}

// NewLimiter returns a Limiter for the given number of requests per minute. Zero means no limit.
func NewLimiter(perMinute int) *Limiter {
	l := &Limiter{pauses: map[string]time.Time{}}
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

// SetCanReplay records whether the agent deduplicates its messages.
func (l *Limiter) SetCanReplay(canReplay bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.canReplay = canReplay
}

// cooldownLocked returns how long a spent token takes to return now. A rising rate keeps its number of tokens, because
// the callers in the queue have asked for one of that many.
func (l *Limiter) cooldownLocked() time.Duration {
	if l.declared != 0 {
		return l.declared.cooldown()
	}
	return l.rateLocked().cooldown() >> l.hidden.doublings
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
		t.expiry.Reset(l.cooldownLocked())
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

	if end := now.Add(length); end.After(l.pauses[namespace]) {
		l.pauses[namespace] = end
	}
}

func (l *Limiter) remainingPause(namespace string) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()

	remaining := max(time.Until(l.pauses[namespace]), 0)
	if remaining == 0 {
		delete(l.pauses, namespace)
	}
	return remaining
}
