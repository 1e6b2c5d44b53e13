// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package fair

import (
	"context"

	"golang.org/x/time/rate"
)

// Rate limits how many calls begin in a second. A rate.Limiter alone serves its callers in the order of their arrival.
// So only one caller at a time waits for the limiter, and a Queue chooses that caller.
type Rate struct {
	limiter *rate.Limiter
	turns   Queue[*int]
}

// NewRate returns a Rate. After a pause, it lets perSecond calls begin immediately.
func NewRate(perSecond int) *Rate {
	return &Rate{limiter: rate.NewLimiter(rate.Limit(perSecond), perSecond)}
}

// Set changes the number of calls per second.
func (r *Rate) Set(perSecond int) {
	r.limiter.SetLimit(rate.Limit(perSecond))
	r.limiter.SetBurst(perSecond)
}

// Wait returns nil when a call may begin, or an error if ctx ends before that.
func (r *Rate) Wait(ctx context.Context, namespace string, priority Priority) error {
	turn := Request[*int]{Holder: new(int), Namespace: namespace, Priority: priority, Limits: []Limit{{Permits: 1}}}
	if err := r.turns.Acquire(ctx, turn); err != nil {
		return err
	}
	defer r.turns.Release(turn.Holder)
	return r.limiter.Wait(ctx)
}
