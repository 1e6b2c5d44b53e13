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
	// burst makes the limit a token bucket of that size instead.
	burst int
	// slides makes the gateway count the requests of the last 60 seconds instead.
	slides bool
	// hides429 makes the gateway refuse with a bare 503, as nginx does by default.
	hides429 bool
}

// evenly returns a limit that allows no bursts.
func evenly(perMinute int32) rateLimit { return rateLimit{perMinute: perMinute, evenlySpaced: true} }

// setLimit changes what the gateway enforces, but not what the RemoteAgent declares.
func (a *agent) setLimit(limit rateLimit) {
	a.w.log(a.key.name, "sets its rate limit to %+v", limit)

	a.mu.Lock()
	defer a.mu.Unlock()
	a.rateLimit = limit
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

	if l.burst > 0 {
		return l.nextToken(allowed)
	}
	if l.evenlySpaced {
		return allowed[count-1].at.Add(time.Minute / time.Duration(l.perMinute))
	}
	if count < int(l.perMinute) {
		return time.Time{}
	}

	oldestCounted := allowed[count-int(l.perMinute)]
	if l.slides {
		return oldestCounted.at.Add(time.Minute)
	}
	return oldestCounted.at.Truncate(time.Minute).Add(time.Minute)
}

// nextToken returns from when the bucket has a token again.
func (l rateLimit) nextToken(allowed []request) time.Time {
	refill := time.Minute / time.Duration(l.perMinute)

	var full time.Time
	for _, r := range allowed {
		if r.at.After(full) {
			full = r.at
		}
		full = full.Add(refill)
	}

	return full.Add(-time.Duration(l.burst-1) * refill)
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

func (a *agent) hides429() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.rateLimit.hides429
}
