// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package census collects the outcomes of a simulation's seeds, so that one run shows every seed that fails, and how
// often each excuse has kept a seed from failing.
package census

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
)

// Outcome is the result of one schedule.
type Outcome struct {
	Seed uint64
	// Broken describes each broken promise. It is empty if the seed passes.
	Broken []string
	// Excuses are those that the oracle has used. They may repeat.
	Excuses []string
}

// Census counts outcomes. The zero value is ready to use, and is safe for concurrent use.
type Census struct {
	mu       sync.Mutex
	played   int
	failures []Outcome
	excuses  map[string]int
}

// Add counts the outcome of a schedule.
func (c *Census) Add(outcome Outcome) {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.played++
	if len(outcome.Broken) > 0 {
		c.failures = append(c.failures, outcome)
	}

	if c.excuses == nil {
		c.excuses = map[string]int{}
	}
	for _, excuse := range slices.Compact(slices.Sorted(slices.Values(outcome.Excuses))) {
		c.excuses[excuse]++
	}
}

// ShouldStop reports whether the remaining seeds are skipped, which only go test -failfast asks for.
func (c *Census) ShouldStop() bool {
	c.mu.Lock()
	defer c.mu.Unlock()

	return len(c.failures) > 0 && flag.Lookup("test.failfast").Value.String() == "true"
}

// Report logs in how many schedules each excuse was used, and fails the test with each failing seed. replay is the
// command that plays one seed again, with %d for the seed.
func (c *Census) Report(t testing.TB, replay string) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()

	var summary strings.Builder
	fmt.Fprintf(&summary, "%d of %d schedules failed. Schedules by excuse:", len(c.failures), c.played)
	for _, excuse := range slices.Sorted(maps.Keys(c.excuses)) {
		fmt.Fprintf(&summary, "\n%7d  %s", c.excuses[excuse], excuse)
	}
	t.Log(summary.String())

	slices.SortFunc(c.failures, func(a, b Outcome) int { return cmp.Compare(a.Seed, b.Seed) })
	for _, failure := range c.failures {
		broken := strings.Join(failure.Broken, "\nand ")
		t.Errorf("seed %d breaks %s\nto repeat it: %s", failure.Seed, broken, fmt.Sprintf(replay, failure.Seed))
	}
}
