// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package census collects the outcomes of a simulation's seeds, so that one run shows every seed that fails, and how
// often each excuse has kept a seed from failing.
package census

import (
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Outcome is the result of one schedule.
type Outcome struct {
	Seed uint64
	// Broken names the broken promise, and tells what happened. It is empty if the seed passes.
	Broken string
	// Command plays the schedule again.
	Command string
	// Excuses may list an excuse more than once.
	Excuses []Excuse
}

// Excuse is a promise that didn't hold, with the circumstance in which an oracle accepts that.
type Excuse struct {
	Promise string
	Reason  string
}

// Census counts outcomes. The zero value is ready to use. It isn't safe for concurrent use.
type Census struct {
	played   int
	failures []Outcome
	// excused counts the schedules that have used each excuse.
	excused map[Excuse]int
}

// Add counts the outcome of a schedule.
func (c *Census) Add(outcome Outcome) {
	c.played++
	if outcome.Broken != "" {
		c.failures = append(c.failures, outcome)
	}

	used := map[Excuse]int{}
	for _, excuse := range outcome.Excuses {
		used[excuse] = c.excused[excuse] + 1
	}

	if c.excused == nil {
		c.excused = map[Excuse]int{}
	}
	maps.Copy(c.excused, used)
}

// Failures returns the number of schedules that have broken a promise.
func (c *Census) Failures() int {
	return len(c.failures)
}

// ShouldStop reports whether the remaining seeds are skipped, because one has failed and go test has -failfast.
func (c *Census) ShouldStop() bool {
	return len(c.failures) > 0 && flag.Lookup("test.failfast").Value.String() == "true"
}

// Summary lists the excuses, the most frequent one first, and then each failing seed. It is empty before the first Add.
func (c *Census) Summary() string {
	if c.played == 0 {
		return ""
	}

	var excuses []string
	for excuse, count := range c.excused {
		excuses = append(excuses, fmt.Sprintf("%7d excused from %q, because %s\n", count, excuse.Promise, excuse.Reason))
	}
	slices.Sort(excuses)
	slices.Reverse(excuses)

	var summary strings.Builder
	fmt.Fprintf(&summary, "Of %d schedules, %d broke a promise.\n", c.played, len(c.failures))
	summary.WriteString(strings.Join(excuses, ""))
	for _, failure := range c.failures {
		fmt.Fprintf(&summary, "seed %d breaks %s\n  to repeat it: %s\n", failure.Seed, failure.Broken, failure.Command)
	}
	return summary.String()
}
