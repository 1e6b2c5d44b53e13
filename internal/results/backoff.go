// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// probeInterval is the time between two creations of a ConfigMap in a namespace in which they fail.
const probeInterval = time.Second

// Backoff keeps a namespace whose ConfigMaps can't be created from loading the API server with one request for each of
// its Delegations. After a failure one creation at a time probes the namespace, and the others fail immediately with
// the same error. The zero value is ready for use, and a nil Backoff lets everything pass.
type Backoff struct {
	mu       sync.Mutex
	failures map[string]*failure
}

type failure struct {
	err       error
	at        time.Time
	isProbing bool
}

// try calls create, unless the namespace has just failed or is being probed.
func (b *Backoff) try(namespace string, create func() error) error {
	if b == nil {
		return create()
	}
	if err := b.begin(namespace); err != nil {
		return err
	}
	err := create()
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case err == nil, isRefusal(err), apierrors.IsAlreadyExists(err): // the API server has decided
		delete(b.failures, namespace)
	case b.failures == nil:
		b.failures = map[string]*failure{namespace: {err: err, at: time.Now()}}
	default:
		b.failures[namespace] = &failure{err: err, at: time.Now()}
	}
	return err
}

// begin returns the last error of the namespace, unless the caller may create a ConfigMap.
func (b *Backoff) begin(namespace string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch f := b.failures[namespace]; {
	case f == nil:
	case f.isProbing || time.Since(f.at) < probeInterval:
		return f.err
	default:
		f.isProbing = true
	}
	return nil
}
