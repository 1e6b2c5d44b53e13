// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package admission

import (
	"fmt"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/record"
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

func TestAQueuedJobLearnsItsLimit(t *testing.T) {
	tests := map[string]struct {
		given func(*fixture)
		want  record.Limit
	}{
		"it waits for maxInFlight at a full agent": {
			given: func(f *fixture) { f.request("a1") },
			want:  record.LimitMaxInFlight,
		},
		"it waits for a pause, even at a full agent": {
			given: func(f *fixture) {
				f.request("a1")
				f.Pause(f.job("a1"), time.Minute)
			},
			want: record.LimitPause,
		},
		"it waits for its namespace's sends at an agent with room": {
			given: func(f *fixture) {
				f.limits.Sends = 2 * MaxSendsPerNamespace
				for i := range MaxSendsPerNamespace {
					f.request(fmt.Sprint("a1-", i))
				}
			},
			want: record.LimitNamespaceSends,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			inBubble(t, Limits{Sends: 1}, func(f *fixture) {
				tc.given(f)

				f.expectVerdict("a2", SendLimit)

				if got := f.LimitOf(f.job("a2").Name); got != tc.want {
					f.t.Errorf("the limit is %q, want %q", got, tc.want)
				}
			})
		})
	}
}
