// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// outcome is what remains of a schedule.
type outcome struct {
	trace      []string
	violations []violation
}

// failedSeeds describes each schedule that has broken a promise. TestMain prints them after all tests.
var failedSeeds []string

// failIfBroken fails the test if a promise is broken. The first failure also prints its trace, because a second run with
// the same seed may differ.
func (o outcome) failIfBroken(t *testing.T, seed uint64) {
	t.Helper()
	if len(o.violations) == 0 {
		return
	}

	failure := fmt.Sprintf("seed %d breaks %s", seed, o.violations[0])
	t.Error(failure)
	if len(failedSeeds) == 0 {
		t.Logf("its trace:\n%s", strings.Join(o.trace, "\n"))
	}

	command := fmt.Sprintf(`go test ./test/simulation -run "^%s$" -seed=%d -schedules=1`, regexp.QuoteMeta(t.Name()), seed)
	failedSeeds = append(failedSeeds, fmt.Sprintf("%s\n  to repeat it: %s\n", failure, command))
}

// shouldStop reports whether the remaining seeds are skipped, because one has failed and go test has -failfast.
func shouldStop() bool {
	return len(failedSeeds) > 0 && flag.Lookup("test.failfast").Value.String() == "true"
}

// expectBroken states that a scenario is beyond any client, and names the promises that it breaks. The scenario fails
// if one of them holds, or if another one breaks.
func (w *world) expectBroken(promises ...promise) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.wantBroken = append(w.wantBroken, promises...)
}

// compareWithOracle reports each difference between the promises that are broken and those that should be.
func (w *world) compareWithOracle(violations []violation) {
	for _, v := range violations {
		if !slices.Contains(w.wantBroken, v.promise) {
			w.report(v)
		}
	}

	for _, want := range w.wantBroken {
		isBroken := slices.ContainsFunc(violations, func(v violation) bool { return v.promise == want })
		w.expect(isBroken, "%q holds; want it broken", want)
	}
}
