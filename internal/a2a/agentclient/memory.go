// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"context"
	"io"
	"math"
	"sync"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/fair"
)

// Responses are measured in JSON values as well as in bytes, because a decoded value is far larger than its text.
const (
	// maxFreeBytes and maxFreeValues bound a response that is read without a Reservation.
	maxFreeBytes  = 256 << 10
	maxFreeValues = 1000

	// maxResponseBytes and maxResponseValues are the limits at which any response is truncated.
	maxResponseBytes  = 32 << 20
	maxResponseValues = 1_000_000

	// maxReservations is the number of large responses that may be in memory at once.
	maxReservations = 3

	// maxWaitingTime replaces the deadline of an attempt whose response waits for a Reservation. The wait isn't the
	// agent's fault, and a timeout would lose the response.
	maxWaitingTime = 5 * time.Minute
	// maxReadingTime limits how long a slow agent can keep a Reservation from the others.
	maxReadingTime = time.Minute
)

// ResponseMemory admits three large responses at a time, with at most one per holder and one per source. The zero
// value is ready for use.
type ResponseMemory struct {
	queue fair.Queue[*Reservation]
}

// sourceScope keeps the limit of a source apart from that of a holder with the same name.
type sourceScope string

// NewReservation returns a Reservation that isn't acquired until a large response arrives. The holder keeps the
// response in memory, and the source sends it.
//
// The Reservation counts against the holder until it is released. It counts against the source only during a call, so
// that a slow holder doesn't block the source for other holders.
func (m *ResponseMemory) NewReservation(holder, source string) *Reservation {
	r := &Reservation{queue: &m.queue}
	r.request = fair.Request[*Reservation]{
		Holder:    r,
		Namespace: holder,
		Limits: []fair.Limit{
			{Scope: sourceScope(source), Permits: 1}, // releaseSource relies on this being first
			{Scope: holder, Permits: 1},
			{Permits: maxReservations},
		},
	}

	return r
}

// Reservation is the memory for one caller's large responses. It outlives the call that acquired it, because the
// caller holds the decoded response until it is stored.
type Reservation struct {
	queue   *fair.Queue[*Reservation]
	request fair.Request[*Reservation]

	mu       sync.Mutex
	acquired bool
}

// acquire blocks until the memory is available. It returns at once if the Reservation holds it already.
func (r *Reservation) acquire(ctx context.Context) error {
	r.mu.Lock()
	defer r.mu.Unlock()

	// The goroutine that reads a connection may outlive its call.
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if r.acquired {
		return nil
	}

	if err := r.queue.Acquire(ctx, r.request); err != nil {
		return err
	}

	r.acquired = true
	return nil
}

// releaseSource stops counting the Reservation against its source.
func (r *Reservation) releaseSource() {
	r.mu.Lock()
	defer r.mu.Unlock()

	if !r.acquired {
		return
	}

	withoutSource := r.request
	withoutSource.Limits = r.request.Limits[1:]
	r.queue.Assign(withoutSource)
}

// Release frees the memory, if it was acquired. No call may be in progress. The Reservation can be reused afterward.
func (r *Reservation) Release() {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.acquired = false
	r.queue.Release(r)
}

// responseBudget is the memory and the time that one call has for its response.
type responseBudget struct {
	// reserve acquires the call's Reservation, if it has one. From then on the call has maxReadingTime.
	reserve func() error
	// timeout cancels the call.
	timeout *time.Timer
}

// newResponseBudget returns the context and the budget for a call, and a function to call when it ends. The budget
// starts without a timeout. reservation may be nil.
func newResponseBudget(
	parent context.Context, reservation *Reservation,
) (context.Context, *responseBudget, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)

	budget := &responseBudget{
		timeout: time.AfterFunc(math.MaxInt64, func() { cancel(context.DeadlineExceeded) }),
	}
	context.AfterFunc(ctx, func() { budget.timeout.Stop() })

	budget.reserve = sync.OnceValue(func() error {
		if reservation == nil {
			return nil
		}

		budget.resetTimeout(maxWaitingTime)
		defer budget.resetTimeout(maxReadingTime)
		return reservation.acquire(ctx)
	})

	endCall := func() {
		cancel(nil)
		if reservation != nil {
			reservation.releaseSource()
		}
	}

	return ctx, budget, endCall
}

// resetTimeout replaces the call's timeout with one that starts now.
func (b *responseBudget) resetTimeout(timeout time.Duration) {
	b.timeout.Reset(timeout)
}

// reader returns a reader that acquires the Reservation before it reads more than maxFreeBytes.
func (b *responseBudget) reader(from io.Reader) io.Reader {
	free := maxFreeBytes

	return readerFunc(func(buffer []byte) (int, error) {
		if free > 0 {
			n, err := from.Read(buffer[:min(len(buffer), free)])
			free -= n
			return n, err
		}

		if err := b.reserve(); err != nil {
			return 0, err
		}
		return from.Read(buffer)
	})
}

type readerFunc func([]byte) (int, error)

// Read implements io.Reader.
func (f readerFunc) Read(b []byte) (int, error) {
	return f(b)
}
