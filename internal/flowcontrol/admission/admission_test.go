// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package admission

import (
	"testing"
	"time"
)

func TestAnEnqueuedJobGoesBeforeANewerOneThatAsksFirst(t *testing.T) {
	inBubble(t, Limits{Sends: 1}, func(f *fixture) {
		f.Enqueue(f.job("a1"))

		f.expectVerdict("a2", SendLimit)
		f.expectWoken("a1")
	})
}

func TestAnAdmittedJobKeepsItsPlaceWhenItAsksAgain(t *testing.T) {
	inBubble(t, Limits{Sends: 1}, func(f *fixture) {
		f.request("a2", "a1")

		f.expectVerdict("a2", Admitted)
		f.expectWoken()
	})
}

func TestALowerLimitWithdrawsAnUnusedAdmission(t *testing.T) {
	inBubble(t, Limits{Sends: 2}, func(f *fixture) {
		f.request("a1", "a2")

		f.limits.Sends = 1

		f.expectVerdict("a2", SendLimit)
	})
}

func TestThePoolForgetsAnAgentWithoutJobs(t *testing.T) {
	inBubble(t, Limits{Sends: 1}, func(f *fixture) {
		f.request("a1", "a2")
		f.Observe(f.job("a1"), Usage{Send: time.Minute})

		f.release("a1")
		f.Forget(f.job("a2").Name)
		f.sleep(time.Minute)

		if left := len(f.jobs) + len(f.agents) + len(f.turns) + len(f.namespaceSends); left > 0 {
			f.t.Errorf("the pool has %d entries left, want none", left)
		}
	})
}
