// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"flag"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// census covers all schedules of this process. TestMain prints it after the last test.
var census = tally{excuses: map[excused]int{}}

// tally sums up the outcomes of many schedules.
type tally struct {
	schedules int
	// failures has an entry for each schedule that has broken a promise.
	failures []string
	// excuses counts the schedules that have used each excuse.
	excuses map[excused]int
}

// failIfBroken adds an outcome to the census, and fails the test if a promise is broken. The first failure also prints
// its trace, because a second run with the same seed may differ.
func (o outcome) failIfBroken(t *testing.T, seed uint64) {
	t.Helper()

	census.schedules++
	for use := range o.excused {
		census.excuses[use]++
	}
	if len(o.violations) == 0 {
		return
	}

	failure := fmt.Sprintf("seed %d breaks %s\n  to repeat it: go test ./test/simulation -run \"^%s$\" -seed=%d -schedules=1",
		seed, o.violations[0], regexp.QuoteMeta(t.Name()), seed)
	census.failures = append(census.failures, failure)

	t.Error(failure)
	if len(census.failures) == 1 {
		t.Logf("its trace:\n%s", strings.Join(o.trace, "\n"))
	}
}

// failsFast reports whether a test has to skip its remaining seeds, because one has failed and -failfast is set.
func failsFast(t *testing.T) bool {
	return t.Failed() && flag.Lookup("test.failfast").Value.String() == "true"
}

// print lists the excuses, the most frequent one first, and then the failures.
func (c *tally) print(out io.Writer) {
	if c.schedules == 0 {
		return
	}

	var uses []string
	for use, count := range c.excuses {
		uses = append(uses, fmt.Sprintf("%7d excused from %q, because %s", count, use.promise, use.excuse))
	}
	slices.Sort(uses)
	slices.Reverse(uses)

	title := fmt.Sprintf("The manager's simulation has played %d schedules, of which %d broke a promise.", c.schedules, len(c.failures))
	_, _ = fmt.Fprintln(out, strings.Join(slices.Concat([]string{title}, uses, c.failures), "\n"))
}
