// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/census"
)

// outcomes covers all schedules of this process. TestMain prints its summary after the last test.
var outcomes census.Census

// failIfBroken adds an outcome to the census, and fails the test if a promise is broken. The first failure also prints
// its trace, because a second run with the same seed may differ.
func (o outcome) failIfBroken(t *testing.T, seed uint64) {
	t.Helper()

	counted := census.Outcome{Seed: seed, Excuses: o.excuses}
	if len(o.violations) > 0 {
		counted.Broken = o.violations[0].String()
		counted.Command = fmt.Sprintf(`go test ./test/simulation -run "^%s$" -seed=%d -schedules=1`, regexp.QuoteMeta(t.Name()), seed)
		t.Errorf("seed %d breaks %s", seed, counted.Broken)

		if outcomes.Failures() == 0 {
			t.Logf("its trace:\n%s", strings.Join(o.trace, "\n"))
		}
	}
	outcomes.Add(counted)
}
