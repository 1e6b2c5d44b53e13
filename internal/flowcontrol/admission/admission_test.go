// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package admission

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/types"
)

var finance = types.NamespacedName{Namespace: "agents", Name: "finance"}

// job returns the job "namespace/name". Names of one length are created in the order of the alphabet.
func job(key string) Job {
	namespace, name, _ := strings.Cut(key, "/")
	return Job{Name: types.NamespacedName{Namespace: namespace, Name: name}, Agent: finance, Created: time.Unix(int64(len(name)), 0)}
}

func active(version string) Activity { return Activity{ResourceVersion: version, IsActive: true} }

// takeTurns ends the first job, and returns the order in which the waiting jobs get its place.
func takeTurns(p *Pool, first string) (order []string) {
	var woken []types.NamespacedName
	p.Wake = func(name types.NamespacedName) { woken = append(woken, name) }
	for p.Forget(job(first).Name); len(woken) > 0; woken = woken[1:] {
		order = append(order, woken[0].String())
		p.Release(woken[0])
	}
	return order
}

func newPool() *Pool { return &Pool{Wake: func(types.NamespacedName) {}} }

func TestNamespacesTakeTurnsAndTheOldestJobGoesFirst(t *testing.T) {
	p := newPool()
	p.Observe(job("books/running"), active("1"))
	for _, key := range []string{"books/ccc", "books/a", "books/bb", "payroll/yy", "payroll/x", "books/a", "audit/z"} {
		if p.Acquire(job(key), 1) {
			t.Fatalf("%s has a place although a task runs", key)
		}
	}
	want := []string{"books/a", "payroll/x", "audit/z", "books/bb", "payroll/yy", "books/ccc"}
	if got := takeTurns(p, "books/running"); !slices.Equal(got, want) {
		t.Errorf("the order is %q; want %q", got, want)
	}
	if len(p.jobs) > 0 {
		t.Errorf("the pool still has %v", p.jobs)
	}
}

func TestQueueKeepsItsOrderAfterAStart(t *testing.T) {
	p := newPool()
	p.Enqueue(job("books/bb"))
	p.Enqueue(job("books/a"))
	if p.Acquire(job("books/bb"), 1) || !p.Acquire(job("books/a"), 1) {
		t.Error("the job that asked first has the place, and not the oldest")
	}
}

func TestAttemptHoldsItsPlaceBeforeTheWatchShowsIt(t *testing.T) {
	p := newPool()
	p.Acquire(job("books/a"), 1)
	p.Observe(job("books/a"), active("10"))
	p.Release(job("books/a").Name)
	p.Observe(job("books/a"), Activity{ResourceVersion: "9"})
	if p.Acquire(job("books/b"), 1) {
		t.Error("an earlier version of the job has freed its place")
	}
	if p.Observe(job("books/a"), Activity{ResourceVersion: "11"}); !p.Acquire(job("books/b"), 1) {
		t.Error("the place isn't free after the task has ended")
	}
}

func TestHigherLimitFreesPlacesAndALowerOneEndsNoTask(t *testing.T) {
	p := newPool()
	p.Acquire(job("books/a"), 1)
	if p.Acquire(job("books/b"), 1) || !p.Acquire(job("books/b"), 2) {
		t.Error("the second job doesn't get its place exactly when the limit is 2")
	}
	p.Observe(job("books/a"), active("1"))
	if !p.Acquire(job("books/a"), 1) || p.Acquire(job("books/c"), 1) || !p.IsAwaited(finance) {
		t.Error("a lower limit must keep the place of a running task, and queue further jobs")
	}
	if p.Acquire(job("books/b"), 1) {
		t.Error("a job starts above the lower limit, with a reservation from before")
	}
}

func TestActivityWithALimitEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPool()
		p.Observe(job("books/unknown"), Activity{ResourceVersion: "1", IsActive: true, For: time.Hour})
		time.Sleep(time.Hour - time.Second)
		wasFree := p.Acquire(job("books/a"), 1)
		time.Sleep(2 * time.Second)
		if wasFree || !p.Acquire(job("books/a"), 1) {
			t.Error("the place isn't freed exactly after an hour")
		}
	})
}
