// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package assert compares values and texts in tests. A failed check lets the test continue. The parameter "what" of
// each function names the value in the failure message.
//
// It imports nothing of this module, so that the tests of any package can use it.
package assert

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// Equal checks that got and want have the same content, as defined by cmp.Equal.
func Equal[T any](t testing.TB, what string, got, want T) {
	t.Helper()

	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("%s differs (-want +got):\n%s", what, diff)
	}
}

// Same checks that got == want. Unlike Equal, it doesn't follow pointers or call Equal methods.
func Same[T comparable](t testing.TB, what string, got, want T) {
	t.Helper()

	if got != want {
		t.Errorf("%s is '%+v', want '%+v'", what, got, want)
	}
}

// Contains checks that got contains each of the texts.
func Contains(t testing.TB, what, got string, texts ...string) {
	t.Helper()

	for _, text := range texts {
		if !strings.Contains(got, text) {
			t.Errorf("want %q in %s, got:\n%s", text, what, got)
		}
	}
}

// Omits checks that got contains none of the texts.
func Omits(t testing.TB, what, got string, texts ...string) {
	t.Helper()

	for _, text := range texts {
		if strings.Contains(got, text) {
			t.Errorf("want no %q in %s, got:\n%s", text, what, got)
		}
	}
}
