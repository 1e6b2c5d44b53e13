// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package admission

import (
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
	// attempts holds the times of each job's earlier attempts, in seconds. Job a1 was created at second 1.
	attempts map[string][]int64
	// woken is guarded by the Pool's mutex, under which its timers call Wake.
	woken []string
}

// inBubble runs a test in virtual time.
func inBubble(t *testing.T, limits Limits, test func(*fixture)) {
	t.Helper()

	synctest.Test(t, func(t *testing.T) {
		f := &fixture{t: t, limits: limits, attempts: map[string][]int64{}}
		f.Wake = func(name types.NamespacedName) { f.woken = append(f.woken, name.Name) }
		test(f)
	})
}

func (f *fixture) job(name string) Job {
	job := Job{
		Name:    types.NamespacedName{Namespace: name[:1], Name: name},
		Agent:   finance,
		Created: time.Unix(int64(name[1]-'0'), 0),
	}

	if attempts := f.attempts[name]; len(attempts) > 0 {
		job.FirstAttempt = time.Unix(slices.Min(attempts), 0)
		job.LastAttempt = time.Unix(slices.Max(attempts), 0)
	}
	return job
}

func (f *fixture) request(names ...string) {
	for _, name := range names {
		f.Admit(f.job(name), f.limits)
	}
}

func (f *fixture) release(name string) { f.Release(f.job(name).Name) }

// fail lets each job make an attempt that fails.
func (f *fixture) fail(names ...string) {
	f.t.Helper()

	for _, name := range names {
		f.expectVerdict(name, Admitted)
		f.RecordFailure(f.job(name), firstFailure)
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

// takeWoken returns the jobs that were woken since its last call.
func (f *fixture) takeWoken() []string {
	f.mu.Lock()
	defer f.mu.Unlock()

	woken := f.woken
	f.woken = nil
	return woken
}

// expectWoken checks which jobs were woken since the last check.
func (f *fixture) expectWoken(want ...string) {
	f.t.Helper()

	woken := f.takeWoken()
	if !slices.Equal(woken, want) {
		f.t.Errorf("the jobs %q were woken, want %q", woken, want)
	}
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
