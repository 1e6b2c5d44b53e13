// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package breaker

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// enqueue queues the jobs, and returns a channel with the names of those that are woken.
func enqueue(b *Breaker, jobs ...Job) <-chan string {
	woken := make(chan string, 2*len(jobs))
	for _, job := range jobs {
		b.Enqueue(job, func() { woken <- job.Name })
	}
	return woken
}

func fail(b *Breaker, names ...string) {
	for _, name := range names {
		b.RecordFailure(Job{Name: name})
	}
}

func TestWhatOpensABreaker(t *testing.T) {
	for name, c := range map[string]struct {
		record func(*Breaker)
		open   bool
	}{
		"two failures":                        {func(b *Breaker) { fail(b, "a", "b") }, false},
		"three failures":                      {func(b *Breaker) { fail(b, "a", "b", "c") }, true},
		"three failures around an acceptance": {func(b *Breaker) { fail(b, "a", "b"); b.Reset(); fail(b, "c") }, false},
		"three failures of two messages":      {func(b *Breaker) { fail(b, "a", "b"); b.RecordFailure(Job{Name: "a", Failures: 1}) }, false},
		"three failures and a passed ping":    {func(b *Breaker) { fail(b, "a", "b", "c"); b.RecordPassedPing() }, true},
		"a failed ping":                       {(*Breaker).RecordFailedPing, true},
		"a failed and a passed ping":          {func(b *Breaker) { b.RecordFailedPing(); b.RecordPassedPing() }, false},
	} {
		b := &Breaker{}
		c.record(b)
		if b.Allows("next") == c.open {
			t.Errorf("after %s, open is %t", name, !c.open)
		}
	}
}

func TestPausesGrowWithEachFailedTrial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &Breaker{}
		fail(b, "a", "b", "c", "in flight when the breaker opened")

		for _, minutes := range []time.Duration{1, 2, 4, 8, 15, 15} {
			opened := time.Now()
			trial := <-enqueue(b, Job{Name: "trial"})
			if pause := time.Since(opened); pause != minutes*time.Minute {
				t.Errorf("the pause is %s, want %d minutes", pause, minutes)
			}
			if !b.Allows(trial) || b.Allows("other") {
				t.Error("a half-open breaker must allow the trial, and no other job")
			}
			fail(b, trial)
		}
	})
}

func TestNextJobTakesOverFromATrialThatIsNotSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &Breaker{}
		b.RecordFailedPing()
		woken := enqueue(b, Job{Name: "failed", Failures: 1}, Job{Name: "new", Created: time.Now()}, Job{Name: "old"})

		var trials []string
		for range 3 {
			trial := <-woken
			trials = append(trials, trial)
			b.Release(trial)
		}
		if want := []string{"old", "new", "failed"}; !slices.Equal(trials, want) {
			t.Errorf("the trials are %q, want %q", trials, want)
		}
	})
}

func TestJobThatIsQueuedJustAfterTheBreakerClosesIsWoken(t *testing.T) {
	if woken := enqueue(&Breaker{}, Job{Name: "late"}); len(woken) != 1 {
		t.Error("the job waits at a closed breaker")
	}
}
