// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package assert

import "testing"

// Stored checks that a name or digest which outlives a process still has the value that earlier releases derived.
func Stored[T ~string](t testing.TB, what string, got, want T) {
	t.Helper()

	if got != want {
		t.Errorf("%s is %q, want %q. This is a stored format: see docs/contributing/formats.md", what, got, want)
	}
}
