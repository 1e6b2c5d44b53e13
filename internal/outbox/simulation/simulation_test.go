// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"flag"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

var (
	seedFlag      = flag.Uint64("seed", 1, "the first seed of TestSimulation")
	schedulesFlag = flag.Int("schedules", 5_000, "how many schedules TestSimulation runs; for 1 it prints the transcript")
	promiseFlag   = flag.String("promise", "", "the only promise that TestSimulation checks")
)

// TestSimulation plays many schedules of faults against the decision and checks its promises. To see one schedule:
//
//	go test ./internal/outbox/simulation -run 'TestSimulation$' -seed=123 -schedules=1 -v
func TestSimulation(t *testing.T) {
	count := *schedulesFlag
	if testing.Short() {
		count = min(count, 100)
	}

	var hooks defectHooks
	if *promiseFlag != "" {
		hooks.checked = []string{*promiseFlag}
	}

	if count == 1 {
		violation, transcript := replaySeed(*seedFlag, hooks)
		t.Log("\n" + transcript)
		if violation != nil {
			t.Errorf("%s: %s", violation.promise, violation.detail)
		}
		return
	}

	seed, violation := searchSeeds(*seedFlag, count, hooks)
	if violation == nil {
		return
	}
	if violation.promise == aborted {
		t.Fatalf("seed %d stops the simulation: %s", seed, violation.detail)
	}

	replayed, transcript := replaySeed(seed, hooks)
	if replayed == nil || *replayed != *violation {
		t.Fatalf("seed %d gives different schedules: %v, then %v", seed, violation, replayed)
	}
	t.Fatalf("seed %d breaks %s: %s\nto repeat it: go test ./internal/outbox/simulation -run 'TestSimulation$' -seed=%d -schedules=1 -v\n%s",
		seed, violation.promise, violation.detail, seed, transcript)
}

// searchSeeds plays consecutive seeds on all cores. It returns the lowest one that breaks a promise, or a nil violation if none does.
func searchSeeds(firstSeed uint64, count int, hooks defectHooks) (uint64, *brokenPromise) {
	// Each schedule leaves much garbage. Collecting it less often takes more memory and less time.
	previousGCPercent := debug.SetGCPercent(800)
	defer debug.SetGCPercent(previousGCPercent)

	var (
		started    atomic.Uint64
		mu         sync.Mutex
		lowestSeed uint64
		found      *brokenPromise
	)
	report := func(seed uint64, violation *brokenPromise) {
		mu.Lock()
		defer mu.Unlock()

		started.Store(uint64(count)) // the other workers start no further schedule
		if found == nil || seed < lowestSeed {
			lowestSeed = seed
			found = violation
		}
	}
	work := func() {
		for {
			offset := started.Add(1) - 1
			if offset >= uint64(count) {
				return
			}

			seed := firstSeed + offset
			violation := newSim(seed, hooks).run()
			if violation != nil {
				report(seed, violation)
			}
		}
	}

	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(work)
	}
	workers.Wait()

	return lowestSeed, found
}

// replaySeed plays one seed and returns its transcript too.
func replaySeed(seed uint64, hooks defectHooks) (*brokenPromise, string) {
	s := newSim(seed, hooks)
	s.tracing = true

	violation := s.run()
	return violation, strings.Join(s.transcript, "\n")
}
