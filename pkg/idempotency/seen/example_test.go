// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package seen_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/seen"
)

func ExampleWrap() {
	ctx := context.Background()
	outage := errors.New("the warehouse is down")
	ship := func(_ context.Context, _, item string) error {
		fmt.Println("shipping", item)
		return outage
	}
	handle := seen.Wrap(seen.NewMemory(72*time.Hour), slog.Default(), ship)

	fmt.Println(handle(ctx, "order-1", "tea")) // fails, so the id isn't remembered

	outage = nil
	fmt.Println(handle(ctx, "order-1", "tea"))
	fmt.Println(handle(ctx, "order-1", "tea")) // skipped
	// Output:
	// shipping tea
	// the warehouse is down
	// shipping tea
	// <nil>
	// <nil>
}
