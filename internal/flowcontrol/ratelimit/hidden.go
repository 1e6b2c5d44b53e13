// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package ratelimit

import (
	"math"
	"net/http"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
)

// This file keeps optional requests, such as eager polls, from costing messages at a rate limit that isn't declared.

// suspicion is how long a 429 or a 5xx ends the optional requests. It grows if such responses return, because each time
// that optional requests reach a limit, a message may be the first request to be refused.
var suspicion = backoff.Policy{Min: 10 * time.Minute, Max: 24 * time.Hour}

const (
	// limitWindow is how long a gateway is assumed to count a request.
	limitWindow = time.Minute
	// A recovery follows if optional requests have met a limit. It spaces all requests out, with replies first, until
	// none has had to wait for recoveryCalm. Releasing the calls that have piled up would exceed the limit again.
	recoveryCalm = time.Minute
	maxRecovery  = 10 * time.Minute
	// minRecoveryRate is the lowest limit that is assumed.
	minRecoveryRate rate = 60
)

// Optional requests that approach a low limit slowly stay just below it for a while, and a message in that time would
// be the first request to be refused. So they cross the range of low limits once and quickly, while messages wait.
const (
	// trialFrom and trialUntil are requests that have passed in the last minute. A limit of 60 for each minute of the
	// clock lets up to 120 pass.
	trialFrom  = 25
	trialUntil = 125
	// maxTrial ends the trial of a slow agent.
	maxTrial = 10 * time.Second
	// trialRecheck is how soon a waiting message sees that the trial has ended.
	trialRecheck = 250 * time.Millisecond
)

// hiddenLimit is what an agent's responses suggest about a rate limit.
type hiddenLimit struct {
	// passed estimates how many requests have passed in the minute before lastPassed.
	passed     float64
	lastPassed time.Time
	// lastOptional is the time of the latest optional request, which may be in the future.
	lastOptional time.Time

	// trialEnd is when the trial ends or has ended. It is zero before the trial, and again after a refusal.
	trialEnd time.Time

	// suspectedUntil is when optional requests may resume.
	suspectedUntil time.Time
	// suspicions counts how often they were ended, since the last day on which they weren't.
	suspicions int

	// jobsResume is when a gateway that has responded with 503 no longer counts the optional requests.
	jobsResume time.Time

	// recoveryStart is the lastOptional that a refusal has followed, and recoveryRate is half of what had passed by then.
	recoveryStart time.Time
	recoveryRate  rate
	// lastWait is when a request of the recovery last had to wait, or else the end of the limitWindow.
	lastWait time.Time
}

func (h *hiddenLimit) observe(status int, now time.Time) {
	if status != http.StatusTooManyRequests && status < http.StatusInternalServerError {
		h.passed = h.passedAt(now) + 1
		h.lastPassed = now
		if h.passed >= trialUntil {
			h.trialEnd = now
		}
		return
	}

	h.suspect(now)

	// A message can be repeated after a 429. A 503, with which nginx enforces a limit, leaves it in doubt.
	if status == http.StatusServiceUnavailable {
		h.jobsResume = h.lastOptional.Add(limitWindow)
		h.beginRecovery(now)
	}
}

// beginRecovery has no effect unless optional requests have just been made.
func (h *hiddenLimit) beginRecovery(now time.Time) {
	if h.rateAt(now) != 0 {
		return
	}

	h.recoveryRate = max(minRecoveryRate, rate(h.passedAt(now)/2))
	h.recoveryStart = h.lastOptional
	h.lastWait = h.lastOptional.Add(limitWindow)
}

// passedAt returns an exponential moving average, which needs no list of the requests.
func (h *hiddenLimit) passedAt(now time.Time) float64 {
	return h.passed * math.Exp(-now.Sub(h.lastPassed).Minutes())
}

func (h *hiddenLimit) suspect(now time.Time) {
	if now.Sub(h.suspectedUntil) > suspicion.Max {
		h.suspicions = 0
	}
	if now.After(h.suspectedUntil) {
		h.suspicions++
	}

	h.suspectedUntil = now.Add(suspicion.AfterFailures(h.suspicions))
	h.trialEnd = time.Time{}
}

func (h *hiddenLimit) rateAt(now time.Time) rate {
	isCalm := now.Sub(h.lastWait) >= recoveryCalm
	if isCalm || now.Sub(h.recoveryStart) >= maxRecovery {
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

	c.limiter.hidden.observe(status, time.Now())
}

// RemainingMessagePause returns how long a message should wait, because optional requests may get it a 503.
// A reply waits only for a trial, since its question may time out at the agent during a recovery.
func (c *Caller) RemainingMessagePause(isReply bool) time.Duration {
	c.limiter.mu.Lock()
	defer c.limiter.mu.Unlock()

	hidden := &c.limiter.hidden
	switch {
	case c.limiter.declared != 0:
		return 0
	case time.Now().Before(hidden.trialEnd):
		return trialRecheck
	case isReply:
		return 0
	default:
		return max(time.Until(hidden.jobsResume), 0)
	}
}

// PlanOptional returns when to make a request that isn't needed: after the usual delay, or during a trial after the
// shortest one. It returns false if the agent declares no rate limit, and has recently responded as if it had one.
func (l *Limiter) PlanOptional(usual, shortest time.Duration) (time.Duration, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.declared != 0 {
		return usual, true
	}
	return l.hidden.planOptional(usual, shortest, time.Now())
}

func (h *hiddenLimit) planOptional(usual, shortest time.Duration, now time.Time) (time.Duration, bool) {
	if now.Before(h.suspectedUntil) {
		return 0, false
	}
	if h.trialEnd.IsZero() && h.passedAt(now) >= trialFrom {
		h.trialEnd = now.Add(maxTrial)
	}

	delay := usual
	if now.Before(h.trialEnd) {
		delay = shortest
	}

	if at := now.Add(delay); at.After(h.lastOptional) {
		h.lastOptional = at
	}
	return delay, true
}
