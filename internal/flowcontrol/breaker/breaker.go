// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package breaker implements the circuit breaker that holds jobs back from a failing agent. Each job that is sent to
// such an agent may become Unknown, so without a breaker one outage could do that to a whole queue.
//
//	closed     all jobs are sent; a failed ping, or three failed messages in a row, open the breaker
//	open       all jobs wait until a pause has elapsed
//	half-open  one job, the trial, is sent; if it fails, the breaker opens again for twice as long
//
// Any accepted job closes the breaker. Unlike a breaker that rejects calls, this one queues the jobs and wakes them.
// The state is only in memory, so a breaker is closed after a restart.
package breaker

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
)

// failureThreshold is the number of consecutive failed messages that opens a breaker.
const failureThreshold = 3

var pauses = backoff.Policy{Min: time.Minute, Max: 15 * time.Minute}

type state int

const (
	closed state = iota
	open
	halfOpen
)

// Job is a Delegation that starts a task.
type Job struct {
	Name    string
	Created time.Time
	// Failures is the number of earlier attempts of the job's message that have failed.
	Failures int
}

// Breaker guards the jobs of one namespace at one agent. It is safe for concurrent use, and its zero value is closed.
type Breaker struct {
	// mu guards the fields below. The unexported methods expect it to be held.
	mu    sync.Mutex
	state state
	// failures counts the messages that have failed since one was accepted.
	failures int
	// trips counts how often the breaker has opened since it was closed.
	trips int
	// pause ends the open state.
	pause *time.Timer
	// trial is the name of the job that a half-open breaker allows. It is empty if no job is waiting.
	trial   string
	waiters map[string]waiter
}

type waiter struct {
	Job
	wake func()
}

// Allows reports whether a job may be sent.
func (b *Breaker) Allows(name string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()

	return b.state == closed || b.trial == name
}

// Enqueue queues a job, and calls wake when it may be sent. wake must not use the Breaker.
func (b *Breaker) Enqueue(job Job, wake func()) {
	b.mu.Lock()
	defer b.mu.Unlock()

	if b.state == closed {
		wake()
		return
	}

	if b.waiters == nil {
		b.waiters = map[string]waiter{}
	}
	b.waiters[job.Name] = waiter{Job: job, wake: wake}
	b.chooseTrial()
}

// Release removes a job from the queue. If the job was the trial, the next one takes over.
func (b *Breaker) Release(name string) {
	b.mu.Lock()
	defer b.mu.Unlock()

	delete(b.waiters, name)
	if b.trial == name {
		b.trial = ""
		b.chooseTrial()
	}
}

// Reset closes the breaker and forgets all failures.
func (b *Breaker) Reset() {
	b.mu.Lock()
	defer b.mu.Unlock()

	b.failures = 0
	b.close()
}

// RecordFailure records an attempt with an ambiguous outcome.
func (b *Breaker) RecordFailure(job Job) {
	b.mu.Lock()
	defer b.mu.Unlock()

	// Each message counts once, so that one bad message can't hold back the others.
	if job.Failures == 0 {
		b.failures++
	}
	delete(b.waiters, job.Name)

	reachedThreshold := b.state == closed && b.failures >= failureThreshold
	if reachedThreshold || b.trial == job.Name {
		b.trip()
	}
}

// RecordFailedPing opens a closed breaker. It doesn't stop a trial, because some healthy agents fail every ping.
func (b *Breaker) RecordFailedPing() {
	b.mu.Lock()
	defer b.mu.Unlock()

	if b.state == closed {
		b.trip()
	}
}

// RecordPassedPing closes a breaker that only a failed ping keeps open.
func (b *Breaker) RecordPassedPing() {
	b.mu.Lock()
	defer b.mu.Unlock()

	if b.failures < failureThreshold {
		b.close()
	}
}

// trip opens the breaker, and makes it half-open after the next pause.
func (b *Breaker) trip() {
	b.state = open
	b.trial = ""
	b.trips++

	b.pause = time.AfterFunc(pauses.AfterFailures(b.trips), func() {
		b.mu.Lock()
		defer b.mu.Unlock()

		if b.state == open {
			b.state = halfOpen
			b.chooseTrial()
		}
	})
}

// chooseTrial wakes the first job in the queue, if the breaker is half-open and has no trial.
func (b *Breaker) chooseTrial() {
	if b.state != halfOpen || b.trial != "" || len(b.waiters) == 0 {
		return
	}

	first := slices.MinFunc(slices.Collect(maps.Values(b.waiters)), compareWaiters)
	b.trial = first.Name
	first.wake()
}

// close wakes all queued jobs, in order.
func (b *Breaker) close() {
	if b.state == closed {
		return
	}

	b.state = closed
	b.trial = ""
	b.trips = 0
	b.pause.Stop()

	for _, w := range slices.SortedFunc(maps.Values(b.waiters), compareWaiters) {
		w.wake()
	}
	b.waiters = nil
}

// compareWaiters puts the oldest job first, but a message that has failed last. It could otherwise fail every trial.
func compareWaiters(a, b waiter) int {
	return cmp.Or(cmp.Compare(a.Failures, b.Failures), a.Created.Compare(b.Created), cmp.Compare(a.Name, b.Name))
}
