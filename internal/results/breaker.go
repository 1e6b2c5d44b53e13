// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"sync"
	"time"
)

// probeInterval is the minimum time between requests to a failing store.
const probeInterval = time.Second

// Breaker is a circuit breaker that keeps a failing store from receiving one request per Delegation. After a failure,
// one request at a time probes the store while the others fail fast with the last error. The zero value is ready to
// use.
type Breaker struct {
	mu sync.Mutex
	// outages is keyed by store, which is a namespace for ConfigMaps, or a bucket name.
	outages map[string]*outage
}

type outage struct {
	// err is the error of the last request.
	err error
	// failedAt is when that request ended.
	failedAt time.Time
	// probing is true while a probe is in flight.
	probing bool
}

// begin reports whether a request is allowed, in which case the caller must call end. During an outage it also returns
// the last error, even if the request is allowed as a probe.
func (b *Breaker) begin(store string) (allowed bool, lastErr error) {
	b.mu.Lock()
	defer b.mu.Unlock()

	current := b.outages[store]
	if current == nil {
		return true, nil
	}
	if current.probing || time.Since(current.failedAt) < probeInterval {
		return false, current.err
	}

	current.probing = true
	return true, current.err
}

// end records the outcome of a request. A refusal is not an outage, since it may be specific to that request.
func (b *Breaker) end(store string, err error, isOutage bool) {
	b.mu.Lock()
	defer b.mu.Unlock()

	if !isOutage {
		delete(b.outages, store)
		return
	}

	if b.outages == nil {
		b.outages = map[string]*outage{}
	}
	b.outages[store] = &outage{err: err, failedAt: time.Now()}
}
