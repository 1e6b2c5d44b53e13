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

// A response of up to 256 KiB and 1,000 JSON values is read freely. A larger one needs a Reservation, and is cut off
// at 32 MiB or a million values. Values count too, since each takes far more memory than its text.
const (
	maxFreeBytes, maxFreeValues         = 256 << 10, 1000
	maxResponseBytes, maxResponseValues = 32 << 20, 1_000_000
	maxReservations                     = 3
	// maxWaitingTime replaces the deadline of an attempt whose response waits for a Reservation. That wait isn't the
	// agent's fault, and a timeout would lose the response.
	maxWaitingTime = 5 * time.Minute
	// maxReadingTime keeps a slow agent from holding up the others.
	maxReadingTime = time.Minute
)

// ResponseMemory admits three large responses at a time: at most one for each holder, and one from each source. Its
// zero value is ready for use.
type ResponseMemory struct{ queue fair.Queue[*Reservation] }

// source is the scope of a source, which may have the same name as a holder.
type source string

// NewReservation returns a Reservation that takes nothing until a large response arrives. The holder is who keeps the
// response in memory, and from is who sends it. The Reservation counts against the holder until it is released. It
// counts against the source only during a call, so that a slow holder doesn't block the source for other holders.
func (m *ResponseMemory) NewReservation(holder, from string) *Reservation {
	r := &Reservation{queue: &m.queue}
	r.request = fair.Request[*Reservation]{Holder: r, Namespace: holder, Limits: []fair.Limit{
		{Scope: source(from), Permits: 1}, {Scope: holder, Permits: 1}, {Permits: maxReservations},
	}}
	return r
}

// Reservation is the memory for the large responses of one caller. It outlasts the call that took it, because the
// caller holds the decoded response until it is stored.
type Reservation struct {
	queue   *fair.Queue[*Reservation]
	request fair.Request[*Reservation]

	mu      sync.Mutex
	isTaken bool
}

// take waits for the memory, unless the caller has it already.
func (r *Reservation) take(ctx context.Context) (err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if ctx.Err() != nil { // the reader of a connection may outlive its call
		return context.Cause(ctx)
	}
	if !r.isTaken {
		err = r.queue.Acquire(ctx, r.request)
	}
	r.isTaken = err == nil
	return err
}

// leaveSource ends the part of the reservation that counts against the source.
func (r *Reservation) leaveSource() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if held := r.request; r.isTaken {
		held.Limits = held.Limits[1:]
		r.queue.Assign(held)
	}
}

// Release returns the memory, if it was taken. No call may be in progress. The Reservation can be used again.
func (r *Reservation) Release() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isTaken = false
	r.queue.Release(r)
}

// responseBudget is the memory that one call has for its response, and the time for which it may hold it.
type responseBudget struct {
	// reserve waits for the Reservation in the call's context. From then on the call has maxReadingTime.
	reserve func() error
	// timeout ends the call.
	timeout *time.Timer
}

// newResponseBudget returns the memory of a call, and the context for that call. The caller cancels it at the call's end.
func newResponseBudget(parent context.Context, r *Reservation) (context.Context, *responseBudget, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	m := &responseBudget{timeout: time.AfterFunc(math.MaxInt64, func() { cancel(context.DeadlineExceeded) })}
	context.AfterFunc(ctx, func() { m.timeout.Stop() })
	hasReservation := r != nil
	m.reserve = sync.OnceValue(func() error {
		if !hasReservation {
			return nil
		}
		m.limitTime(maxWaitingTime)
		defer m.limitTime(maxReadingTime)
		return r.take(ctx)
	})
	return ctx, m, func() {
		cancel(nil)
		if hasReservation {
			r.leaveSource()
		}
	}
}

// limitTime ends the call after a time from now, instead of at the earlier limit.
func (m *responseBudget) limitTime(d time.Duration) { m.timeout.Reset(d) }

// reader counts what is read, and reserves memory before it reads more than is free.
func (m *responseBudget) reader(from io.Reader) io.Reader {
	free := maxFreeBytes
	return readerFunc(func(b []byte) (int, error) {
		if free > 0 {
			b = b[:min(len(b), free)]
		} else if err := m.reserve(); err != nil {
			return 0, err
		}
		n, err := from.Read(b)
		free -= n
		return n, err
	})
}

type readerFunc func([]byte) (int, error)

// Read implements io.Reader.
func (f readerFunc) Read(b []byte) (int, error) { return f(b) }
