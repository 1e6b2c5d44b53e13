// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package admission

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/types"
)

var finance = types.NamespacedName{Namespace: "platform", Name: "finance"}

// fixture is a Pool with one agent. A job's name is its namespace and a number, such as a1. Lower numbers are older.
type fixture struct {
	Pool
	t      *testing.T
	limits Limits
	// attempts holds the earlier attempts of the jobs that have any.
	attempts map[string]int32
	woken    []string
}

// inBubble runs a test in virtual time.
func inBubble(t *testing.T, limits Limits, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{t: t, limits: limits, attempts: map[string]int32{}}
		f.Wake = func(name types.NamespacedName) { f.woken = append(f.woken, name.Name) }
		test(f)
	})
}

func (f *fixture) job(name string) Job {
	return Job{
		Name:     types.NamespacedName{Namespace: name[:1], Name: name},
		Agent:    finance,
		Created:  time.Unix(int64(name[1]), 0),
		Attempts: f.attempts[name],
	}
}

func (f *fixture) request(names ...string) {
	for _, name := range names {
		f.Admit(f.job(name), f.limits)
	}
}

func (f *fixture) release(name string) { f.Release(f.job(name).Name) }

// fail lets each job make an attempt that fails.
func (f *fixture) fail(names ...string) {
	for _, name := range names {
		f.expectVerdict(name, Admitted)
		f.RecordFailure(f.job(name), true)
		f.release(name)
	}
}

func (f *fixture) sleep(duration time.Duration) {
	time.Sleep(duration)
	synctest.Wait()
}

func (f *fixture) expectVerdict(name string, want Verdict) {
	f.t.Helper()

	if got := f.Admit(f.job(name), f.limits); got != want {
		f.t.Errorf("the verdict for %s is %d, want %d", name, got, want)
	}
}

// expectWoken checks which jobs were woken since the last check.
func (f *fixture) expectWoken(want ...string) {
	f.t.Helper()

	if !slices.Equal(f.woken, want) {
		f.t.Errorf("the jobs %q were woken, want %q", f.woken, want)
	}
	f.woken = nil
}

// expectOrder releases the admitted job, and then each job that is woken, and checks their order.
func (f *fixture) expectOrder(admitted string, want ...string) {
	f.t.Helper()

	f.woken = nil
	f.release(admitted)
	for i := 0; i < len(f.woken); i++ {
		f.release(f.woken[i])
	}
	f.expectWoken(want...)
}

func TestNamespacesAreServedRoundRobinAndTheOldestJobGoesFirst(t *testing.T) {
	inBubble(t, Limits{Sends: 1}, func(f *fixture) {
		f.request("a0", "a3", "a1", "a2", "b2", "b1")

		f.expectOrder("a0", "a1", "b1", "a2", "b2", "a3")
	})
}

func TestATriedMessageGoesBehindUntriedOnes(t *testing.T) {
	inBubble(t, Limits{Sends: 1}, func(f *fixture) {
		f.attempts["a1"] = 1
		f.request("a0", "a1", "a2")

		f.expectOrder("a0", "a2", "a1")
	})
}

func TestAnEnqueuedJobGoesBeforeANewerOneThatAsksFirst(t *testing.T) {
	inBubble(t, Limits{Sends: 1}, func(f *fixture) {
		f.Enqueue(f.job("a1"))

		f.expectVerdict("a2", SendLimit)
		f.expectWoken("a1")
	})
}

func TestANamespaceWithoutAnOpenSendMayStartOneOnlyUnderTheDefault(t *testing.T) {
	tests := map[string]struct {
		limits Limits
		want   Verdict
	}{
		"under the default":         {limits: Limits{Sends: 1, OneSendPerNamespace: true}, want: Admitted},
		"not with a declared limit": {limits: Limits{Sends: 1}, want: SendLimit},
		"not beyond the task limit": {limits: Limits{Sends: 1, Tasks: 1, OneSendPerNamespace: true}, want: TaskLimit},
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

func TestALowerLimitWithdrawsAnUnusedAdmission(t *testing.T) {
	inBubble(t, Limits{Sends: 2}, func(f *fixture) {
		f.request("a1", "a2")

		f.limits.Sends = 1

		f.expectVerdict("a2", SendLimit)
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
