// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestStatusNamesTheRunThatHoldsUpADueOne(t *testing.T) {
	b := hourly(t).policy(forbid).deadline(time.Minute)
	run := b.run(sevenAM, v1alpha1.PhaseWorking)
	heldUpAt := func(clock string, runs ...*v1alpha1.Delegation) string {
		b.s.Status = b.decide("2026-03-02T"+clock+"Z", runs...).Status
		return b.s.Status.Internal.HeldUpBy
	}

	assert.Equal(t, "before a run is due", heldUpAt("07:59", run), "")
	assert.Equal(t, "while the due run waits", heldUpAt("08:00", run), run.Name)
	assert.Equal(t, "after the due run is skipped", heldUpAt("08:02", run), run.Name)
	assert.Equal(t, "after the run has ended", heldUpAt("08:03", b.run(sevenAM, v1alpha1.PhaseCompleted)), "")
}
