// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package ratelimit

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestGapDoublesThenStartsOverAndCountsAgainstNoTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		caller := NewLimiter(12_000).NewCaller("books")
		ctx, cancel := caller.WithTimeout(t.Context(), time.Second)
		defer cancel()

		for _, seconds := range []int{2, 4, 8, 16, 30, 0, 2} {
			passed := time.Now()
			caller.RecordPassed()
			caller.RecordThrottled()

			if gap := spend(t, caller).Sub(passed); gap != time.Duration(seconds)*time.Second {
				t.Errorf("the gap is %s, want %ds", gap, seconds)
			}
		}

		if err := ctx.Err(); err != nil {
			t.Errorf("the timeout has ended with %v, want it to be running", err)
		}
	})
}

func TestThrottledFirstRequestCausesNoGap(t *testing.T) {
	caller := NewLimiter(12_000).NewCaller("books")

	caller.RecordThrottled()

	if caller.Gap != 0 {
		t.Errorf("the gap is %s, want none", caller.Gap)
	}
}
