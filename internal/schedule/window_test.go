// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestStartingDeadlineBecomesTheNotAfterOfARun(t *testing.T) {
	t.Run("it counts from the scheduled time", func(t *testing.T) {
		run := hourly(t).deadline(10 * time.Minute).decide("2026-03-02T07:04Z").Create

		assert.Equal(t, "notAfter", formatMinute(run.Spec.NotAfter), "2026-03-02T07:10Z")
	})

	t.Run("a run without a starting deadline doesn't expire", func(t *testing.T) {
		run := hourly(t).decide(justAfterSeven).Create

		assert.Equal(t, "notAfter", run.Spec.NotAfter, nil)
	})

	t.Run("a run that would be expired from its creation is missed", func(t *testing.T) {
		plan := hourly(t).deadline(time.Minute).decide("2026-03-02T07:01Z")

		checkCreatesNoRun(t, plan)
		assert.Equal(t, "lastMissedTime", formatMinute(plan.Status.LastMissedTime), sevenAM)
	})

	t.Run("a backfill doesn't expire", func(t *testing.T) {
		b := hourly(t).deadline(time.Minute)
		b.s.Status = b.decide("2026-03-02T07:30Z").Status

		run, err := NewBackfill(b.s, "2026-03-02")
		if err != nil {
			t.Fatal(err)
		}

		assert.Equal(t, "notAfter", run.Spec.NotAfter, nil)
	})
}

func TestAnExpiredRun(t *testing.T) {
	t.Run("doesn't block the next one under Forbid", func(t *testing.T) {
		b := hourly(t).last(sevenAM).policy(v1alpha1.ConcurrencyForbid).deadline(time.Minute)

		checkCreatesRun(t, b.decide(justAfterEight, b.run(sevenAM, v1alpha1.PhaseUndelivered)))
	})

	t.Run("counts toward the history of failures", func(t *testing.T) {
		b := hourly(t).last(eightAM).deadline(time.Minute).history(5, 1)
		older := b.run(sevenAM, v1alpha1.PhaseUndelivered)

		checkDeletes(t, b.decide("2026-03-02T08:30Z", older, b.run(eightAM, v1alpha1.PhaseUndelivered)), older)
	})
}
