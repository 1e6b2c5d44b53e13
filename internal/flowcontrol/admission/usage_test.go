// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package admission

import (
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"
)

func TestAnObservedJobCountsUntilItsUsageEnds(t *testing.T) {
	inBubble(t, Limits{Sends: 1, Tasks: 2}, func(f *fixture) {
		f.Observe(f.job("a1"), Usage{Send: time.Minute, Task: 2 * time.Minute})
		f.expectVerdict("a2", SendLimit)

		f.sleep(time.Minute)
		f.expectWoken("a2")
		f.expectVerdict("a3", TaskLimit)
	})
}

func TestAnOlderVersionDoesNotEndAUsage(t *testing.T) {
	inBubble(t, Limits{Sends: 1}, func(f *fixture) {
		f.Observe(f.job("a1"), Usage{ResourceVersion: "8", Send: time.Minute})
		f.Observe(f.job("a1"), Usage{ResourceVersion: "7"})

		f.expectVerdict("a2", SendLimit)
	})
}

func TestAJobDoesNotWaitForItsOwnUsage(t *testing.T) {
	inBubble(t, Limits{Sends: 1, Tasks: 1}, func(f *fixture) {
		f.Observe(f.job("a1"), Usage{Task: time.Minute})

		f.expectVerdict("a1", Admitted)
	})
}

func TestAJobWithoutATaskNeverCountsTowardTheTaskLimit(t *testing.T) {
	inBubble(t, Limits{Sends: 1, Tasks: 1}, func(f *fixture) {
		f.Observe(f.job("a1"), Usage{Send: time.Hour})
		f.request("a2")

		f.Observe(f.job("a1"), Usage{Send: time.Hour})

		f.expectWoken() // reaching the limit, even for a moment, would wake a1
	})
}

// The watch reports every change of every Delegation, also of those that use no place.
func TestObservingAnUnknownJobWithoutUsageAllocatesNothing(t *testing.T) {
	var pool Pool
	job := Job{Name: types.NamespacedName{Namespace: "a", Name: "a1"}, Agent: finance}

	allocations := testing.AllocsPerRun(100, func() { pool.Observe(job, Usage{}) })

	if allocations != 0 {
		t.Errorf("got %.0f allocations, want none", allocations)
	}
}
