// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestAlternatingLimitsDoNotChangeTheNamedOne(t *testing.T) {
	var wait sendWait
	now := time.Now()

	for range 10 {
		wait.observe(record.LimitMaxInFlight, now)
		wait.observe(record.LimitPause, now.Add(10*time.Second))
		now = now.Add(20 * time.Second)

		assert.Equal(t, "the named limit", wait.limit, record.LimitMaxInFlight)
	}
}

func TestALimitThatHasTakenOverIsNamed(t *testing.T) {
	var wait sendWait
	start := time.Now()
	wait.observe(record.LimitMaxInFlight, start)

	wait.observe(record.LimitPause, start.Add(record.ReportWaitAfter))

	assert.Equal(t, "the named limit", wait.limit, record.LimitPause)
	assert.Same(t, "the start of the wait", wait.since, start)
}
