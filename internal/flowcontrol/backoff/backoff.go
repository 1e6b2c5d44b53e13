// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package backoff computes the delay before a retry. It keeps no state and reads no clock, so package outbox can use it
// and remain pure. The backoffs of client-go and apimachinery keep their state in memory, and lose it at a restart.
package backoff

import (
	"hash/fnv"
	"time"
)

// jitterSteps is the number of distinct jitter values.
const jitterSteps = 1024

// AfterConflict is the controllers' requeue delay after a write conflict. Normally the watch event of the newer version
// triggers a reconcile sooner.
const AfterConflict = 2 * time.Second

// Writes paces the retries of a failed write to a Delegation. Its maximum is low, so that no Delegation waits long
// after an outage of the API server.
var Writes = Policy{Min: 200 * time.Millisecond, Max: 30 * time.Second}

// Reconciles paces the requeues of a Delegation or a schedule whose reconcile has failed.
var Reconciles = Policy{Min: 5 * time.Millisecond, Max: Writes.Max}

// Policy describes delays that grow from Min to Max.
type Policy struct {
	Min time.Duration
	Max time.Duration
}

// AfterFailures returns the delay after n consecutive failures: Min after the first, then twice as long each time.
func (p Policy) AfterFailures(n int) time.Duration {
	delay := p.Min
	for ; n > 1 && delay < p.Max; n-- {
		delay *= 2
	}

	return min(delay, p.Max)
}

// AfterWaiting returns the delay for a caller that doesn't count its failures: half of the time that it has waited.
func (p Policy) AfterWaiting(elapsed time.Duration) time.Duration {
	return min(max(elapsed/2, p.Min), p.Max)
}

// Jitter changes a delay by up to 10 %, to spread out retries that began together. The change comes from a hash
// of key rather than from a random number, so that a decision and a simulation are repeatable.
func Jitter(delay time.Duration, key string) time.Duration {
	hash := fnv.New32a()
	_, _ = hash.Write([]byte(key))
	fraction := float64(hash.Sum32()%jitterSteps) / jitterSteps

	return time.Duration(float64(delay) * (0.9 + fraction/5))
}
