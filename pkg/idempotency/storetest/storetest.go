// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package storetest provides conformance tests for custom dedup, seen and steps stores.
// Call its functions from a test, each with an empty store.
package storetest

import (
	"errors"
	"reflect"
	"strings"
	"sync"
	"testing"
)

const concurrentCalls = 16

// awkwardIDs are distinct ids that a store might reject, truncate, case-fold or join ambiguously.
var awkwardIDs = []string{
	"a", "A", "a ", "a/", "/a", "a\x00", "a\xff", "a\xfe", strings.Repeat("x", 9000), strings.Repeat("x", 9001),
}

// callConcurrently makes concurrent calls, checks that all succeed with the same result, and returns that result.
func callConcurrently[T any](t *testing.T, call func() (T, error)) T {
	t.Helper()

	results := make([]T, concurrentCalls)
	errs := make([]error, concurrentCalls)
	var calls sync.WaitGroup
	for i := range results {
		calls.Go(func() { results[i], errs[i] = call() })
	}
	calls.Wait()

	wantError(t, "concurrent calls", errors.Join(errs...), nil)
	for _, result := range results {
		wantEqual(t, "result of a concurrent call", result, results[0])
	}
	return results[0]
}

func wantEqual[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

func wantError(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("%s: got error %v, want %v", what, got, want)
	}
}
