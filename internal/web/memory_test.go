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
		d.Labels[fmt.Sprint("l", i)], d.Finalizers = "v", append(d.Finalizers, fmt.Sprint("example.com/f", i))
	}
	for range 20 {
		d.Status.Questions = append(d.Status.Questions, v1alpha1.Question{Preview: strings.Repeat("?", 4096)})
	}
	summarize(d)
	if bytes := estimateBytes(d); bytes > 8<<10 {
		t.Errorf("the summary has %d bytes", bytes)
	}
}

func TestLargestNamespaceLosesItsIndexFirst(t *testing.T) {
	all := &indexes{maxBytes: 1000, byKey: map[indexKey]*index{}}
	start := func(token, namespace string, bytes int) *index {
		x := &index{
			key:    indexKey{token: token, namespace: namespace},
			used:   time.Now(),
			sizes:  map[objectKey]int{},
			expiry: time.NewTimer(time.Hour),
		}
		x.running, x.stop = context.WithCancelCause(t.Context())
		all.byKey[x.key] = x
		all.recordSize(x, &v1alpha1.Delegation{}, bytes)
		return x
	}
	honest, first := start("alice", "books", 300), start("first", "flooding", 200)
	for i := range 20 {
		start(fmt.Sprint(i), "flooding", 200)
	}
	if honest.running.Err() != nil || !errors.Is(context.Cause(first.running), errIndexTooLarge) || all.bytes > all.maxBytes {
		t.Errorf("books: %v; flooding: %v; %d bytes", honest.running.Err(), context.Cause(first.running), all.bytes)
	}
}
