// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestSummaryOfLargeDelegationIsSmall(t *testing.T) {
	d := &v1alpha1.Delegation{}
	d.Spec.Message = textMessage("a" + strings.Repeat("\u0301", 500_000)) // one column wide
	d.Labels = map[string]string{}
	for i := range 5000 {
		d.Labels[fmt.Sprint("l", i)] = "v"
		d.Finalizers = append(d.Finalizers, fmt.Sprint("example.com/f", i))
	}
	for range 20 {
		d.Status.Questions = append(d.Status.Questions, v1alpha1.Question{Preview: strings.Repeat("?", 4096)})
	}

	summarize(d)

	if bytes := estimateBytes(d); bytes > 8<<10 {
		t.Errorf("the summary has %d bytes, want at most 8 KiB", bytes)
	}
}

func TestLargestNamespaceLosesItsIndexFirst(t *testing.T) {
	all := &indexes{maxBytes: 1000, byKey: map[indexKey]*index{}}
	honest := startIndex(t, all, indexKey{token: "alice", namespace: "books"}, 300)
	first := startIndex(t, all, indexKey{token: "first", namespace: "flooding"}, 200)

	for i := range 20 {
		startIndex(t, all, indexKey{token: fmt.Sprint(i), namespace: "flooding"}, 200)
	}

	if err := honest.running.Err(); err != nil {
		t.Errorf("the index of the smaller namespace has stopped with %v, want it running", err)
	}
	if cause := context.Cause(first.running); !errors.Is(cause, errIndexTooLarge) {
		t.Errorf("the first index of the larger namespace has stopped with %v, want %v", cause, errIndexTooLarge)
	}
	if all.bytes > all.maxBytes {
		t.Errorf("the indexes take %d bytes, want at most %d", all.bytes, all.maxBytes)
	}
}

// startIndex adds an index that holds one object of the given size.
func startIndex(t *testing.T, all *indexes, key indexKey, bytes int) *index {
	t.Helper()

	started := &index{
		key:    key,
		used:   time.Now(),
		sizes:  map[objectKey]int{},
		expiry: time.NewTimer(time.Hour),
	}
	started.running, started.stop = context.WithCancelCause(t.Context())

	all.byKey[key] = started
	all.recordSize(started, &v1alpha1.Delegation{}, bytes)

	return started
}
