// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package backoff

import (
	"math"
	"testing"
	"time"
)

func TestPausesGrowFromMinToMax(t *testing.T) {
	const s = time.Second
	p := Policy{Min: 2 * s, Max: 30 * s}
	for failures, want := range map[int]time.Duration{0: 2 * s, 1: 2 * s, 2: 4 * s, 4: 16 * s, 5: 30 * s, math.MaxInt: 30 * s} {
		if got := p.AfterFailures(failures); got != want {
			t.Errorf("after %d failures: %s, want %s", failures, got, want)
		}
	}
	for elapsed, want := range map[time.Duration]time.Duration{0: 2 * s, 10 * s: 5 * s, time.Hour: 30 * s} {
		if got := p.AfterWaiting(elapsed); got != want {
			t.Errorf("after waiting for %s: %s, want %s", elapsed, got, want)
		}
	}
}
