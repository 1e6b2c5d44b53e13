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

const repeatCommand = "go test ./internal/outbox/simulation -run 'TestSimulation$' -seed=%d -schedules=1 -v"

// TestSimulation plays many schedules of faults against the decision and checks its promises. It continues after a failure, unless
// -failfast is set. To see one schedule:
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

	failsFast := flag.Lookup("test.failfast").Value.String() == "true"
	var played, failed int
	playSeeds(*seedFlag, count, hooks, func(s *sim) bool {
		played++
		if s.violation == nil {
			return true
		}

		failed++
		t.Errorf("seed %d breaks %q: %s\nto repeat it: "+repeatCommand, s.seed, s.violation.promise, s.violation.detail, s.seed)
		return !failsFast
	})

	t.Logf("Of %d schedules, %d broke a promise.", played, failed)
}

// playSeeds plays consecutive seeds on all cores. It passes each finished schedule to report, one at a time, and starts no further one
// once that has returned false.
func playSeeds(firstSeed uint64, count int, hooks defectHooks, report func(*sim) bool) {
	// Each schedule leaves much garbage. Collecting it less often takes more memory and less time.
	previousGCPercent := debug.SetGCPercent(800)
	defer debug.SetGCPercent(previousGCPercent)

	var (
		started atomic.Uint64
		mu      sync.Mutex
	)
	work := func() {
		for {
			offset := started.Add(1) - 1
			if offset >= uint64(count) {
				return
			}

			s := newSim(firstSeed+offset, hooks)
			s.run()

			mu.Lock()
			if !report(s) {
				started.Store(uint64(count))
			}
			mu.Unlock()
		}
	}

	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(work)
	}
	workers.Wait()
}

// replaySeed plays one seed and returns its transcript too.
func replaySeed(seed uint64, hooks defectHooks) (*brokenPromise, string) {
	s := newSim(seed, hooks)
	s.tracing = true

	violation := s.run()
	return violation, strings.Join(s.transcript, "\n")
}
