// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package need leaves out tests whose programs aren't installed.
package need

import (
	"os"
	"testing"
)

// Installed skips the test if err says that a program is missing. With CI=true the test fails instead: CI has to
// install every program. A nil error does nothing.
func Installed(t testing.TB, err error) {
	t.Helper()
	switch {
	case err == nil:
	case os.Getenv("CI") == "true":
		t.Fatal(err)
	default:
		t.Skip(err)
	}
}
