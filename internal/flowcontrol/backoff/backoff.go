// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package backoff computes the pause before something is tried again. It keeps no state and reads no clock, so the pure
// decision can use it. The backoffs of client-go and apimachinery keep their state in memory, and lose it at a restart.
package backoff

import "time"

// Policy describes pauses that grow from Min to Max.
type Policy struct{ Min, Max time.Duration }

// AfterFailures returns the pause after n failures in a row: Min after the first, then twice as long each time.
func (p Policy) AfterFailures(n int) time.Duration {
	pause := p.Min
	for ; n > 1 && pause < p.Max; n-- {
		pause *= 2
	}
	return min(pause, p.Max)
}

// AfterWaiting returns the pause for a caller that has been waiting for some time: half of that time.
func (p Policy) AfterWaiting(elapsed time.Duration) time.Duration {
	return min(max(elapsed/2, p.Min), p.Max)
}

// Jitter changes a pause by up to 10 %, so that what began together doesn't repeat together. random is in [0, 1).
func Jitter(pause time.Duration, random float64) time.Duration {
	return time.Duration(float64(pause) * (0.9 + random/5))
}
