// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package steps_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/steps"
)

// The first run fails while it pays. The second run pays the recorded amount under the same key, although the price
// has changed. The third run only replays.
func ExampleDo() {
	ctx := context.Background()
	store := steps.NewMemory()
	outage := errors.New("connection lost")
	reserve := func(_ context.Context, key, item string) (bool, error) {
		fmt.Println("reserving", item, "with key", key)
		return true, nil
	}
	pay := func(_ context.Context, key string, cents int) (string, error) {
		fmt.Println("paying", cents, "with key", key)
		return "receipt-1", outage
	}
	order := func(price int) (string, error) {
		run := steps.NewRun(store, "task-7")
		if _, err := steps.Do(ctx, run, "reserve", "tea", reserve); err != nil {
			return "", err
		}
		return steps.Do(ctx, run, "pay", price, pay)
	}

	_, err := order(450)
	fmt.Println(err)

	outage = nil
	fmt.Println(order(500))
	fmt.Println(order(550))
	// Output:
	// reserving tea with key a2a:task-7:step:1
	// paying 450 with key a2a:task-7:step:2
	// connection lost
	// paying 450 with key a2a:task-7:step:2
	// receipt-1 <nil>
	// receipt-1 <nil>
}

// A new version of the program can't replay a task whose steps it has reordered.
func ExampleDo_changedCode() {
	ctx := context.Background()
	store := steps.NewMemory()
	echo := func(_ context.Context, _, input string) (string, error) { return input, nil }

	for _, name := range []string{"reserve", "pay"} {
		_, err := steps.Do(ctx, steps.NewRun(store, "task-7"), name, "tea", echo)
		fmt.Println(err)
	}
	// Output:
	// <nil>
	// steps: the code doesn't match the recorded steps: step 1 was "reserve" and is now "pay"
}
