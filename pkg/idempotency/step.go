// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package idempotency

import (
	"context"
	"errors"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/steps"
)

// Step calls action and records its result with the task. If the task runs again, after a crash or a reply, a finished
// step replays the recorded result. An interrupted step runs again with its recorded input and the same key.
// Pass that key as the idempotency key to the API that action calls: only that API can deduplicate the second call.
//
// The key contains the task id, so it doesn't cover a retry of failed work in a new task. For that, have action send a
// business key that it builds from its input, such as refund:order-17.
//
// If action returns an error, the step stays unfinished. The execution can then only retry it with the same name and
// input, and Step rejects any other step. A later execution also uses the recorded input. To continue after an
// expected failure, such as a declined card, return the failure as part of the result so that it is recorded.
//
// ctx must come from the Execute method of a [Config.Executor]. Each execution of a task must reach the same steps in
// the same order, and steps can't be concurrent or nested. The input and the result are stored as JSON.
func Step[In, Out any](
	ctx context.Context, name string, input In, action func(ctx context.Context, key string, input In) (Out, error),
) (Out, error) {
	run, ok := ctx.Value(runKey{}).(*steps.Run)
	if !ok {
		var zero Out
		return zero, errors.New("idempotency: Step requires the context of an executor that was passed to New")
	}
	return steps.Do(ctx, run, name, input, action)
}

// runKey is the context key for an execution's steps.Run. The SDK's executor interface has no parameter for it.
type runKey struct{}
