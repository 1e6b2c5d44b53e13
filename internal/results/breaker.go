// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"sync"
	"time"
)

// probeInterval is the time between two requests to a store that fails.
const probeInterval = time.Second

// Breaker keeps a store that fails from getting one request for each Delegation. After a failure one request at a time
// probes the store, and the others fail immediately with the same error. The zero value is ready for use.
type Breaker struct {
	mu sync.Mutex
	// outages are by store: the ConfigMaps of a namespace, or a bucket.
	outages map[string]*outage
}

type outage struct {
	err       error
	at        time.Time
	isProbing bool
}

// begin reports whether a request may be sent, and returns the error of the store's outage if there is one.
func (b *Breaker) begin(store string) (canSend bool, lastErr error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	o := b.outages[store]
	if o == nil {
		return true, nil
	}
	canSend = !o.isProbing && time.Since(o.at) >= probeInterval
	o.isProbing = o.isProbing || canSend
	return canSend, o.err
}

// end records the outcome of a request. A refusal isn't an outage, since it may apply to that request only.
func (b *Breaker) end(store string, err error, isOutage bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.outages == nil {
		b.outages = map[string]*outage{}
	}
	if delete(b.outages, store); isOutage {
		b.outages[store] = &outage{err: err, at: time.Now()}
	}
}
