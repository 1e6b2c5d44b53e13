// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package idempotency

import (
	"context"
	"sync"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2asrv"
)

// idleDelays is how many delays an agent waits for its first request. A client that doesn't poll may never send one.
const idleDelays = 4

// resumeDelay gives clients time to cancel the interrupted tasks. It starts at the first request, because New can't
// tell when its caller begins to serve. As a call interceptor, it also sees the requests of other transports.
type resumeDelay struct {
	a2asrv.PassthroughCallInterceptor
	duration time.Duration
	// start closes started, and may be called repeatedly.
	start   func()
	started chan struct{}
}

func newResumeDelay(duration time.Duration) *resumeDelay {
	started := make(chan struct{})
	return &resumeDelay{
		duration: duration,
		start:    sync.OnceFunc(func() { close(started) }),
		started:  started,
	}
}

func (d *resumeDelay) Before(
	ctx context.Context, _ *a2asrv.CallContext, _ *a2asrv.Request,
) (context.Context, any, error) {
	d.start()
	return ctx, nil, nil
}

// wait blocks until the delay is over or ctx is done, and returns ctx.Err().
func (d *resumeDelay) wait(ctx context.Context) error {
	select {
	case <-d.started:
	case <-time.After(idleDelays * d.duration):
	case <-ctx.Done():
	}

	select {
	case <-time.After(d.duration):
	case <-ctx.Done():
	}
	return ctx.Err()
}
