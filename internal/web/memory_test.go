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

func TestLargestIndexIsEvictedFirst(t *testing.T) {
	all := newIndexes(1000)
	small := startIndex(all, "books", 300)
	large := startIndex(all, "flooding", 600)

	startIndex(all, "treasury", 200)

	if err := small.running.Err(); err != nil {
		t.Errorf("the smaller index has stopped with %v, want it running", err)
	}
	if cause := context.Cause(large.running); !errors.Is(cause, errIndexTooLarge) {
		t.Errorf("the largest index has stopped with %v, want %v", cause, errIndexTooLarge)
	}
	if all.bytes > all.maxBytes {
		t.Errorf("the indexes take %d bytes, want at most %d", all.bytes, all.maxBytes)
	}
}

// startIndex adds an index that holds one object of the given size.
func startIndex(all *indexes, namespace string, bytes int) *index {
	started := newIndex(indexKey{kind: delegationKind, namespace: namespace})
	started.bytes = 0
	started.expiry = time.NewTimer(time.Hour)

	all.byKey[started.key] = started
	all.recordSize(started, &v1alpha1.Delegation{}, bytes)

	return started
}
