// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package backoff

import (
	"math"
	"testing"
	"time"
)

func TestPauseDoublesWithEachFailureFromMinToMax(t *testing.T) {
	policy := Policy{Min: 2 * time.Second, Max: 30 * time.Second}

	for failures, want := range map[int]time.Duration{
		0:           2 * time.Second,
		1:           2 * time.Second,
		2:           4 * time.Second,
		4:           16 * time.Second,
		5:           30 * time.Second,
		math.MaxInt: 30 * time.Second,
	} {
		if got := policy.AfterFailures(failures); got != want {
			t.Errorf("AfterFailures(%d) = %s, want %s", failures, got, want)
		}
	}
}

func TestPauseIsHalfOfTheElapsedTimeFromMinToMax(t *testing.T) {
	policy := Policy{Min: 2 * time.Second, Max: 30 * time.Second}

	for elapsed, want := range map[time.Duration]time.Duration{
		0:                2 * time.Second,
		10 * time.Second: 5 * time.Second,
		time.Hour:        30 * time.Second,
	} {
		if got := policy.AfterWaiting(elapsed); got != want {
			t.Errorf("AfterWaiting(%s) = %s, want %s", elapsed, got, want)
		}
	}
}
