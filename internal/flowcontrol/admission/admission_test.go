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

func active(version string) Activity { return Activity{ResourceVersion: version, Active: true} }

// finishInOrder ends the first job, and returns the order in which the waiting jobs get its admission.
func finishInOrder(p *Pool, first string) (order []string) {
	var woken []types.NamespacedName
	p.Wake = func(name types.NamespacedName) { woken = append(woken, name) }
	for p.Forget(job(first).Name); len(woken) > 0; woken = woken[1:] {
		order = append(order, woken[0].String())
		p.Release(woken[0])
	}
	return order
}

func newPool() *Pool { return &Pool{Wake: func(types.NamespacedName) {}} }

func TestNamespacesAreServedRoundRobinAndTheOldestJobGoesFirst(t *testing.T) {
	p := newPool()
	p.Observe(job("books/running"), active("1"))
	for _, key := range []string{"books/ccc", "books/a", "books/bb", "payroll/yy", "payroll/x", "books/a", "audit/z"} {
		if p.Admit(job(key), 1) {
			t.Fatalf("%s is admitted although a task runs", key)
		}
	}
	want := []string{"books/a", "payroll/x", "audit/z", "books/bb", "payroll/yy", "books/ccc"}
	if got := finishInOrder(p, "books/running"); !slices.Equal(got, want) {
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
	if p.Admit(job("books/bb"), 1) || !p.Admit(job("books/a"), 1) {
		t.Error("the job that asked first is admitted, and not the oldest")
	}
}

func TestAttemptCountsBeforeTheWatchShowsIt(t *testing.T) {
	p := newPool()
	p.Admit(job("books/a"), 1)
	p.Observe(job("books/a"), active("10"))
	p.Release(job("books/a").Name)
	p.Observe(job("books/a"), Activity{ResourceVersion: "9"})
	if p.Admit(job("books/b"), 1) {
		t.Error("an earlier version of the job has ended its activity")
	}
	if p.Observe(job("books/a"), Activity{ResourceVersion: "11"}); !p.Admit(job("books/b"), 1) {
		t.Error("no job is admitted after the task has ended")
	}
}

func TestHigherLimitAdmitsJobsAndALowerOneEndsNoTask(t *testing.T) {
	p := newPool()
	p.Admit(job("books/a"), 1)
	if p.Admit(job("books/b"), 1) || !p.Admit(job("books/b"), 2) {
		t.Error("the second job is not admitted exactly when the limit is 2")
	}
	p.Observe(job("books/a"), active("1"))
	if !p.Admit(job("books/a"), 1) || p.Admit(job("books/c"), 1) || !p.HasQueue(finance) {
		t.Error("a lower limit must keep a running task admitted, and queue further jobs")
	}
	if p.Admit(job("books/b"), 1) {
		t.Error("a job starts above the lower limit, with a reservation from before")
	}
}

func TestActivityWithALimitEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPool()
		p.Observe(job("books/presumed"), Activity{ResourceVersion: "1", Active: true, For: time.Hour})
		time.Sleep(time.Hour - time.Second)
		wasFree := p.Admit(job("books/a"), 1)
		time.Sleep(2 * time.Second)
		if wasFree || !p.Admit(job("books/a"), 1) {
			t.Error("the job doesn't stop counting exactly after an hour")
		}
	})
}
