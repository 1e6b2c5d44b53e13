// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestGrowingReservationDoesNotDeadlockWithAWaitingOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		grow := func(r *reservation, bytes int64) {
			if err := r.growTo(ctx, bytes); err != nil {
				t.Errorf("growing to %d bytes: %v", bytes, err)
			}
		}

		shared := newBudget(40)
		lookup := &reservation{budget: shared}
		grow(lookup, 9)

		go func() {
			send := &reservation{budget: shared}
			grow(send, 32)
			send.shrinkTo(0)
		}()
		synctest.Wait()

		grow(lookup, 10)
	})
}
