// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"flag"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// The simulation runs Next in a model of everything around it. One seed determines one schedule of events and faults. The model is in
// the sim_*_test.go files:
//
//   - world, clock, plan and transcript: one schedule, its virtual time, its random draws and its log
//   - server, agent, task and replica*: the API server, the agent and the manager processes
//   - scenarios, user, admin and receipts: what users and administrators do
//   - facts, promises, exceptions and check_*: what really happened, what has to hold, and what doesn't
//   - defects and rules: tests that the checks can fail

var (
	simSeedFlag      = flag.Uint64("seed", 1, "the first seed of TestSimulation")
	simSchedulesFlag = flag.Int("schedules", 5_000, "how many schedules TestSimulation runs; for 1 it prints the transcript")
	simPromiseFlag   = flag.String("promise", "", "the only promise that TestSimulation checks")
)

// TestSimulation plays many schedules of faults against the decision and checks its promises. To see one schedule:
//
//	go test ./internal/outbox -run 'TestSimulation$' -seed=123 -schedules=1 -v
func TestSimulation(t *testing.T) {
	count := *simSchedulesFlag
	if testing.Short() {
		count = min(count, 300)
	}

	var hooks simHooks
	if *simPromiseFlag != "" {
		hooks.checked = []string{*simPromiseFlag}
	}

	if count == 1 {
		violation, transcript := simReplay(*simSeedFlag, hooks)
		t.Log("\n" + transcript)
		if violation != nil {
			t.Errorf("%s: %s", violation.promise, violation.detail)
		}
		return
	}

	seed, violation := simSearch(*simSeedFlag, count, hooks)
	if violation == nil {
		return
	}
	if violation.promise == simAborted {
		t.Fatalf("seed %d stops the simulation: %s", seed, violation.detail)
	}

	replayed, transcript := simReplay(seed, hooks)
	if replayed == nil || *replayed != *violation {
		t.Fatalf("seed %d gives different schedules: %v, then %v", seed, violation, replayed)
	}
	t.Fatalf("seed %d breaks %s: %s\nto repeat it: go test ./internal/outbox -run 'TestSimulation$' -seed=%d -schedules=1 -v\n%s",
		seed, violation.promise, violation.detail, seed, transcript)
}

// simSearch plays consecutive seeds on all cores. It returns the lowest one that breaks a promise, or a nil violation if none does.
func simSearch(firstSeed uint64, count int, hooks simHooks) (uint64, *simViolation) {
	// Each schedule leaves much garbage. Collecting it less often takes more memory and less time.
	previousGCPercent := debug.SetGCPercent(800)
	defer debug.SetGCPercent(previousGCPercent)

	var (
		started    atomic.Uint64
		mu         sync.Mutex
		lowestSeed uint64
		found      *simViolation
	)
	report := func(seed uint64, violation *simViolation) {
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
			violation := simNew(seed, hooks).run()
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

// simReplay plays one seed and returns its transcript too.
func simReplay(seed uint64, hooks simHooks) (*simViolation, string) {
	s := simNew(seed, hooks)
	s.tracing = true

	violation := s.run()
	return violation, strings.Join(s.transcript, "\n")
}
