// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package idempotency_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency"
)

func TestStepAllowsOnlyTheSameStepAfterAnError(t *testing.T) {
	// The first order fails.
	var ordered []string
	order := func(_ context.Context, _, item string) (string, error) {
		ordered = append(ordered, item)
		if len(ordered) == 1 {
			return "", errors.New("unavailable")
		}
		return item, nil
	}

	config := newConfig(t)
	config.Executor = newExecutor(func(ctx context.Context, call *a2asrv.ExecutorContext, yield yieldFunc) {
		const otherStepRefused = "as part of its result"
		step := func(name, item string) error { return errorOf(idempotency.Step(ctx, name, item, order)) }

		wantErrorWith(t, step("order", "apple"), "unavailable")
		wantErrorWith(t, step("order", "book"), otherStepRefused)
		wantErrorWith(t, step("refund", "apple"), otherStepRefused)

		if err := step("order", "apple"); err != nil {
			t.Errorf("repeating the failed step: %v", err)
		}
		if err := step("order", "book"); err != nil {
			t.Errorf("running the next step: %v", err)
		}

		yield(a2a.NewStatusUpdateEvent(call, a2a.TaskStateCompleted, nil), nil)
	})

	send(t, startAgent(t, config), "ann")

	if want := []string{"apple", "apple", "book"}; !slices.Equal(ordered, want) {
		t.Errorf("ordered %q, want %q", ordered, want)
	}
}
