// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package api

import (
	"fmt"
	"strings"
	"testing"
)

func TestResultsOf(t *testing.T) {
	const field = "spec.message.parts[0].valueFrom.resultsOf"
	tolerating := func(maxFailed int64) map[string]any {
		return object("valueFrom", object("resultsOf", object("delegations", []any{"a", "b"}, "maxFailed", maxFailed)))
	}

	checkManifests(t, []row{
		{name: "accepts 500 long names", manifest: delegation(parts(resultsOf(longNames(500)...)))},
		{name: "accepts that all but one fail", manifest: delegation(parts(tolerating(1)))},
		{name: "refuses that all fail", manifest: delegation(parts(tolerating(2))), invalid: field + ".maxFailed"},
		{name: "refuses 501 names", manifest: delegation(parts(resultsOf(longNames(501)...))), invalid: field + ".delegations"},
		{name: "refuses no names", manifest: delegation(parts(resultsOf([]any{}...))), invalid: field + ".delegations"},
		{name: "refuses a duplicate", manifest: delegation(parts(resultsOf("a", "a"))), invalid: field + ".delegations[1]"},
		{name: "refuses a path", manifest: delegation(parts(resultsOf("../a"))), invalid: field + ".delegations[0]"},
		{name: "refuses a second batch", manifest: delegation(parts(resultsOf("a"), resultsOf("b"))), invalid: "spec.message.parts"},
		{name: "refuses the job's own name", manifest: delegation(named("b"), parts(resultsOf("a", "b"))), invalid: "spec.message.parts"},
	})
}

// CEL ignores the order when it compares sets, but the order is part of the message.
func TestOrderOfResultsOfIsImmutable(t *testing.T) {
	s := cluster.Space(t)

	t.Run("accepts another change of the largest batch", func(t *testing.T) {
		err := createAndUpdate(t, s, delegation(parts(resultsOf(longNames(500)...))), set(true, "spec", "suspend"))

		requireVerdict(t, err, "")
	})
	t.Run("refuses another order", func(t *testing.T) {
		err := createAndUpdate(t, s, delegation(parts(resultsOf("a", "b"))), parts(resultsOf("b", "a")))

		requireVerdict(t, err, "spec.message")
	})
}

func resultsOf(names ...any) map[string]any {
	return object("valueFrom", object("resultsOf", object("delegations", names)))
}

func longNames(count int) []any {
	names := make([]any, count)
	for i := range names {
		names[i] = fmt.Sprintf("%s%03d", strings.Repeat("a", 250), i)
	}
	return names
}
