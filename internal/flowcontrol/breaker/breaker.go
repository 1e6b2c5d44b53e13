// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package breaker implements the circuit breaker that holds jobs back from a failing agent. Each job that is sent to
// such an agent may become Unknown, so without a breaker one outage could do that to a whole queue.
//
// A Breaker only tracks its state, and blocks nothing itself. Package admission keeps one for each namespace and agent,
// and decides which jobs start.
package breaker

import (
	"time"

	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
)

// failureThreshold is the number of consecutive failed messages that opens a breaker.
const failureThreshold = 3

var pauses = backoff.Policy{Min: time.Minute, Max: 15 * time.Minute}

// State specifies how many jobs a breaker allows.
type State int

const (
	// Closed allows all jobs. A failed ping, or three failed messages in a row, open the breaker.
	Closed State = iota
	// Open allows no job until a pause has elapsed.
	Open
	// HalfOpen allows one job, the trial. If it fails, the breaker opens again for twice as long.
	HalfOpen
)

// Breaker guards the jobs of one namespace at one agent. Its zero value is closed. It isn't safe for concurrent use.
type Breaker struct {
	// failures counts the messages that have failed since one was accepted.
	failures int
	// trips counts how often the breaker has opened since it was closed.
	trips    int
	pauseEnd time.Time
}

// State returns the state at the given time.
func (b *Breaker) State(now time.Time) State {
	switch {
	case b.trips == 0:
		return Closed
	case now.Before(b.pauseEnd):
		return Open
	default:
		return HalfOpen
	}
}

// PauseEnd returns when an open breaker becomes half-open.
func (b *Breaker) PauseEnd() time.Time {
	return b.pauseEnd
}

// PrefersNewest reports whether the next trial should be the newest job rather than the oldest. The two alternate, so
// that a batch of bad messages holds back neither the jobs before it nor those after it.
func (b *Breaker) PrefersNewest() bool {
	return b.trips%2 == 1
}

// Reset closes the breaker and forgets all failures.
func (b *Breaker) Reset() {
	*b = Breaker{}
}

// RecordFailedMessage records the first attempt of a message that has had an ambiguous outcome. Later attempts don't
// count, so that one bad message can't hold back the others.
func (b *Breaker) RecordFailedMessage(now time.Time) {
	b.failures++
	if b.trips == 0 && b.failures >= failureThreshold {
		b.trip(now)
	}
}

// RecordFailedTrial opens a half-open breaker again.
func (b *Breaker) RecordFailedTrial(now time.Time) {
	b.trip(now)
}

// RecordFailedPing opens a closed breaker. It doesn't stop a trial, because some healthy agents fail every ping.
func (b *Breaker) RecordFailedPing(now time.Time) {
	if b.trips == 0 {
		b.trip(now)
	}
}

// RecordPassedPing closes a breaker that only a failed ping keeps open.
func (b *Breaker) RecordPassedPing() {
	if b.failures < failureThreshold {
		*b = Breaker{failures: b.failures}
	}
}

// RestoreOpen opens a breaker that was open in an earlier process, for an unknown reason. Only an accepted job
// closes it.
func (b *Breaker) RestoreOpen(now time.Time) {
	*b = Breaker{failures: failureThreshold}
	b.trip(now)
}

func (b *Breaker) trip(now time.Time) {
	b.trips++
	b.pauseEnd = now.Add(pauses.AfterFailures(b.trips))
}
