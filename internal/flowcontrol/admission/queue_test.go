// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package admission

import (
	"fmt"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"
)

func TestNamespacesAreServedRoundRobinAndTheOldestJobGoesFirst(t *testing.T) {
	inBubble(t, Limits{Sends: 1}, func(f *fixture) {
		f.request("a0", "a3", "a1", "a2", "b2", "b1")

		f.expectOrder("a0", "a1", "b1", "a2", "b2", "a3")
	})
}

func TestARefusedJobQueuesAsIfCreatedAtItsAttempt(t *testing.T) {
	inBubble(t, Limits{Sends: 1}, func(f *fixture) {
		f.attempts["a1"] = []int64{3}
		f.request("a0", "a1", "a2", "a4")

		f.expectOrder("a0", "a2", "a1", "a4")
	})
}

func TestAJobFallsBackByTheTimeBetweenItsFirstAndLastAttempts(t *testing.T) {
	inBubble(t, Limits{Sends: 1}, func(f *fixture) {
		f.attempts["a1"] = []int64{1, 4}
		f.request("a0", "a1", "a6", "a8")

		f.expectOrder("a0", "a6", "a1", "a8")
	})
}

func TestANamespaceWithoutAnOpenSendMayStartOneOnlyUnderTheDefault(t *testing.T) {
	tests := map[string]struct {
		limits Limits
		want   Verdict
	}{
		"under the default":         {limits: Limits{Sends: 1, DefaultSends: true}, want: Admitted},
		"not with a declared limit": {limits: Limits{Sends: 1}, want: SendLimit},
		"not beyond the task limit": {limits: Limits{Sends: 1, Tasks: 1, DefaultSends: true}, want: TaskLimit},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			inBubble(t, test.limits, func(f *fixture) {
				f.request("a1")

				f.expectVerdict("b1", test.want)
			})
		})
	}
}

func TestANamespaceAtItsOwnLimitTakesNoPlaceAtAnotherAgent(t *testing.T) {
	inBubble(t, Limits{Sends: 1}, func(f *fixture) {
		for i := range MaxSendsPerNamespace {
			hanging := Job{Name: types.NamespacedName{Namespace: "a", Name: fmt.Sprint("hanging-", i)}}
			f.Observe(hanging, Usage{Send: time.Hour})
		}

		f.expectVerdict("a1", SendLimit)
		f.expectVerdict("b1", Admitted)
	})
}

func TestRunningTasksAreWokenOnlyForAQueueAtTheTaskLimit(t *testing.T) {
	inBubble(t, Limits{Sends: 1, Tasks: 2}, func(f *fixture) {
		f.Observe(f.job("a1"), Usage{Send: time.Hour, Task: time.Hour})
		f.request("a2")
		f.expectWoken()

		f.limits.Tasks = 1
		f.request("a3")
		f.expectWoken("a1")
	})
}

func TestRunningTasksAreWokenAgainWhenANewQueueForms(t *testing.T) {
	inBubble(t, Limits{Sends: 1, Tasks: 1}, func(f *fixture) {
		f.Observe(f.job("a1"), Usage{Task: time.Hour})
		f.request("a2")
		f.expectWoken("a1")

		f.release("a2")
		f.request("a3")

		f.expectWoken("a1")
	})
}
