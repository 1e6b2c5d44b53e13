// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package ratelimit

import (
	"math"
	"net/http"
	"time"
)

// This file backs off from a rate limit that isn't declared, once a response suggests one.

const (
	// optionalPause is how long a 429 or a 5xx ends the optional requests, such as eager polls.
	optionalPause = 10 * time.Minute
	// limitWindow is how long a gateway is assumed to count a request.
	limitWindow = time.Minute
	// A recovery follows a 429 or a 503. It spaces all requests out, with replies first, until none has had to wait for
	// recoveryCalm. Releasing the calls that have piled up would exceed the limit again.
	recoveryCalm = time.Minute
	maxRecovery  = 10 * time.Minute
	// minRecoveryRate is the lowest limit that is assumed.
	minRecoveryRate rate = 60

	// A refusal that no other has preceded for refusalMemory may have another cause than a limit, such as a rollout of
	// an ingress. The rate then doubles whenever passesPerDoubling requests have passed, until the recovery ends after
	// maxDoublings. Another refusal confirms the limit.
	refusalMemory     = 2 * maxRecovery
	passesPerDoubling = 3
	maxDoublings      = 4
)

// hiddenLimit is what an agent's responses suggest about a rate limit.
type hiddenLimit struct {
	// passed estimates how many requests have passed in the minute before lastPassed.
	passed     float64
	lastPassed time.Time
	// lastOptional is the time of the latest optional request, which may be in the future.
	lastOptional time.Time

	// optionalResume is when optional requests may resume.
	optionalResume time.Time
	// jobsResume is when a gateway that has responded with 503 no longer counts the optional requests.
	jobsResume time.Time

	// recoveryStart is when a refusal began the recovery, and recoveryRate is half of what had passed by then.
	recoveryStart time.Time
	recoveryRate  rate
	// lastWait is when a request of the recovery last had to wait, or else the end of the limitWindow.
	lastWait time.Time

	// lastRefusal is the time of the latest 429 or 503.
	lastRefusal time.Time
	// isConfirmed is true if another refusal has preceded that one.
	isConfirmed bool
	// isRisky is true if the next one could leave a message in doubt.
	isRisky bool
	// doublings is how often the rate has doubled, and passes counts the requests since.
	doublings, passes int
}

func (h *hiddenLimit) observe(status int, canReplay bool, now time.Time) {
	if status != http.StatusTooManyRequests && status < http.StatusInternalServerError {
		h.passed = h.passedAt(now) + 1
		h.lastPassed = now
		h.observePass(status, now)
		return
	}

	h.optionalResume = now.Add(optionalPause)
	if status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable {
		h.observeRefusal(now)
		h.isRisky = status == http.StatusServiceUnavailable && !canReplay
	}

	// A message can be repeated after a 429. A 503, with which nginx enforces a limit, leaves it in doubt.
	if status == http.StatusServiceUnavailable {
		h.jobsResume = h.lastOptional.Add(limitWindow)
		h.beginRecovery(now)
	}
}

// observeRefusal ends the rise, and begins a recovery anew if the rate had risen.
func (h *hiddenLimit) observeRefusal(now time.Time) {
	if h.doublings > 0 && h.rateAt(now) != 0 {
		h.recoveryRate = max(minRecoveryRate, min(h.recoveryRate<<h.doublings, rate(h.passedAt(now)))/2)
	}

	hasEndedEarly := h.doublings > maxDoublings
	if hasEndedEarly {
		h.recoveryStart = time.Time{}
	}

	h.isConfirmed = now.Sub(h.lastRefusal) < refusalMemory
	h.lastRefusal = now
	h.doublings = 0
	h.passes = 0
}

// observePass lets the rate rise after a single refusal. If another would be risky, each rate has to last for a minute.
func (h *hiddenLimit) observePass(status int, now time.Time) {
	hasResponse := status != 0
	if !hasResponse || h.isConfirmed || h.rateAt(now) == 0 {
		return
	}

	needed := passesPerDoubling
	if h.isRisky {
		needed = int(h.recoveryRate) << h.doublings
	}

	h.passes++
	if h.passes >= needed {
		h.doublings++
		h.passes = 0
	}
}

// beginRecovery has no effect during a recovery.
func (h *hiddenLimit) beginRecovery(now time.Time) {
	if h.rateAt(now) != 0 {
		return
	}

	h.recoveryRate = max(minRecoveryRate, rate(h.passedAt(now)/2))
	h.recoveryStart = now
	h.lastWait = now.Add(limitWindow)
}

// passedAt returns an exponential moving average, which needs no list of the requests.
func (h *hiddenLimit) passedAt(now time.Time) float64 {
	return h.passed * math.Exp(-now.Sub(h.lastPassed).Minutes())
}

func (h *hiddenLimit) rateAt(now time.Time) rate {
	isCalm := now.Sub(h.lastWait) >= recoveryCalm
	if isCalm || h.doublings > maxDoublings || now.Sub(h.recoveryStart) >= maxRecovery {
		return 0
	}
	return h.recoveryRate
}

// observeWait prolongs a recovery.
func (h *hiddenLimit) observeWait(now time.Time) {
	if h.rateAt(now) != 0 && now.After(h.lastWait) {
		h.lastWait = now
	}
}

// RecordStatus records the HTTP status of a response.
func (c *Caller) RecordStatus(status int) {
	if c == nil {
		return
	}

	c.limiter.mu.Lock()
	defer c.limiter.mu.Unlock()

	c.limiter.hidden.observe(status, c.limiter.canReplay, time.Now())
}

// HasDeclaredLimit is false if the Caller can only be waiting because of a recovery.
func (c *Caller) HasDeclaredLimit() bool {
	c.limiter.mu.Lock()
	defer c.limiter.mu.Unlock()

	return c.limiter.declared != 0
}

// RemainingJobPause returns how long a job's message should wait, because optional requests have just met a 503.
func (c *Caller) RemainingJobPause() time.Duration {
	c.limiter.mu.Lock()
	defer c.limiter.mu.Unlock()

	if c.limiter.declared != 0 {
		return 0
	}
	return max(time.Until(c.limiter.hidden.jobsResume), 0)
}

// TryOptional reports whether a request that isn't needed may be made after the given delay, and if so, records it. It
// returns false if the agent has recently responded with a 429 or a 5xx.
func (l *Limiter) TryOptional(delay time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	now := time.Now()
	if now.Before(l.hidden.optionalResume) {
		return false
	}

	if at := now.Add(delay); at.After(l.hidden.lastOptional) {
		l.hidden.lastOptional = at
	}
	return true
}
