// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"slices"
	"time"
)

// This file is the rate limit that an agent's gateway enforces on every request.

// rateLimit allows a number of requests per minute. The zero value allows all.
type rateLimit struct {
	perMinute int32
	// evenlySpaced refuses a request that follows the previous one too closely, as nginx does without a burst.
	// Otherwise the gateway counts the requests in each minute of the clock.
	evenlySpaced bool
}

// request is a call that has reached the gateway.
type request struct {
	call
	at time.Time
}

// nextAllowed returns from when the limit allows another request after those that it has allowed.
func (l rateLimit) nextAllowed(allowed []request) time.Time {
	count := len(allowed)
	if l.perMinute == 0 || count == 0 {
		return time.Time{}
	}

	if l.evenlySpaced {
		return allowed[count-1].at.Add(time.Minute / time.Duration(l.perMinute))
	}
	if count < int(l.perMinute) {
		return time.Time{}
	}

	oldestCounted := allowed[count-int(l.perMinute)]
	return oldestCounted.at.Truncate(time.Minute).Add(time.Minute)
}

// throttle counts a call against the rate limit. It returns how long the caller has to wait; zero if the call passes.
func (a *agent) throttle(c call) (retryAfter time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()

	r := request{call: c, at: time.Now()}
	if next := a.rateLimit.nextAllowed(a.allowed); next.After(r.at) {
		a.throttled = append(a.throttled, r)
		return next.Sub(r.at)
	}

	a.allowed = append(a.allowed, r)
	return 0
}

// listRequests returns the requests that the rate limit has let through, and those that it has refused.
func (a *agent) listRequests() (allowed, throttled []request) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.allowed), slices.Clone(a.throttled)
}
