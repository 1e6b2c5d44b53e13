// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"io"
	"sync"
	"time"
)

// A response of up to 256 KiB is read freely. For a larger one the reader reserves 32 MiB, and reads no more.
const (
	maxFreeBytes     = 256 << 10
	maxResponseBytes = 32 << 20
	maxReservations  = 3 // 96 MiB
	// maxReservationTime keeps a slow agent from holding up the others.
	maxReservationTime = time.Minute
)

// ResponseMemory admits three large responses at a time, one per namespace. Its zero value is ready for use.
type ResponseMemory struct {
	mu sync.Mutex
	// holders are the namespaces that have a reservation.
	holders map[string]bool
	// released is closed when a reservation ends.
	released chan struct{}
}

// reserve waits until the namespace may read a large response.
func (m *ResponseMemory) reserve(ctx context.Context, namespace string) error {
	m.mu.Lock()
	if m.holders == nil {
		m.holders, m.released = map[string]bool{}, make(chan struct{})
	}
	for m.holders[namespace] || len(m.holders) == maxReservations {
		released := m.released
		m.mu.Unlock()
		select {
		case <-released:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		m.mu.Lock()
	}
	m.holders[namespace] = true
	m.mu.Unlock()
	return nil
}

func (m *ResponseMemory) release(namespace string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.holders, namespace)
	close(m.released)
	m.released = make(chan struct{})
}

// reservation is the memory that one call has for its response. The connection's reader may outlive the call.
type reservation struct {
	pool      *ResponseMemory
	namespace string
	ctx       context.Context
	// cancel ends the call when the reservation expires.
	cancel context.CancelCauseFunc

	// once guards err and timer. The timer is nil unless the call has the memory.
	once  sync.Once
	err   error
	timer *time.Timer
}

// take reserves the memory unless the call has it already.
func (r *reservation) take() error {
	r.once.Do(func() {
		if r.err = r.pool.reserve(r.ctx, r.namespace); r.err == nil {
			r.timer = time.AfterFunc(maxReservationTime, func() { r.cancel(context.DeadlineExceeded) })
		}
	})
	return r.err
}

// release ends the call and its reservation, once the response is decoded.
func (r *reservation) release() {
	r.cancel(nil)
	r.once.Do(func() {}) // waits for a take in progress, and prevents later ones
	if r.timer != nil {
		r.timer.Stop()
		r.pool.release(r.namespace)
	}
}

// reader counts what is read, and reserves memory before it reads more than is free.
func (r *reservation) reader(from io.Reader) io.Reader {
	free := maxFreeBytes
	return readerFunc(func(b []byte) (int, error) {
		if free > 0 {
			b = b[:min(len(b), free)]
		} else if err := r.take(); err != nil {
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
