// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package fair

import (
	"context"

	"golang.org/x/time/rate"
)

// Rate is a rate limiter that honors priorities and namespaces. A rate.Limiter alone is first come, first served. So
// only one caller at a time waits for the limiter, and a Queue chooses that caller.
type Rate struct {
	limiter *rate.Limiter
	callers Queue[*int]
}

// NewRate returns a Rate whose burst is one second's worth of calls.
func NewRate(perSecond int) *Rate {
	return &Rate{limiter: rate.NewLimiter(rate.Limit(perSecond), perSecond)}
}

// Set changes the number of calls per second.
func (r *Rate) Set(perSecond int) {
	r.limiter.SetLimit(rate.Limit(perSecond))
	r.limiter.SetBurst(perSecond)
}

// Wait blocks until a call may begin. It returns an error if ctx ends first.
func (r *Rate) Wait(ctx context.Context, namespace string, priority Priority) error {
	caller := Request[*int]{
		Holder:    new(int), // any unique value
		Namespace: namespace,
		Priority:  priority,
		Limits:    []Limit{{Permits: 1}},
	}
	if err := r.callers.Acquire(ctx, caller); err != nil {
		return err
	}
	defer r.callers.Release(caller.Holder)

	return r.limiter.Wait(ctx)
}
