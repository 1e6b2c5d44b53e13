// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package push

import (
	"sync"
	"time"

	"golang.org/x/time/rate"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/lru"
)

const (
	// gatherTime lets one write cover the pushes of a short task, such as its artifact and its end.
	gatherTime = 250 * time.Millisecond
	// After its burst, a Delegation or a namespace gets one write per interval.
	delegationInterval, delegationBurst = 15 * time.Second, 4
	namespaceInterval, namespaceBurst   = 100 * time.Millisecond, 100

	maxLimiters = 10_000
)

// Throttle limits the writes that pass pushes on to the leader. It delays a write instead of dropping it, because the
// last push of a task is the important one. Its zero value is ready for use.
type Throttle struct {
	mu      sync.Mutex
	planned map[types.UID]bool
	// limiters are keyed by types.UID for a Delegation, and by string for a namespace.
	limiters *lru.Cache
}

// Plan calls write later in a new goroutine, unless a write for the Delegation is planned already.
func (t *Throttle) Plan(namespace string, delegation types.UID, write func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.planned == nil {
		t.planned, t.limiters = map[types.UID]bool{}, lru.New(maxLimiters)
	}
	if t.planned[delegation] {
		return
	}
	t.planned[delegation] = true
	delay := max(gatherTime,
		t.reserve(delegation, delegationInterval, delegationBurst), t.reserve(namespace, namespaceInterval, namespaceBurst))
	time.AfterFunc(delay, func() {
		t.mu.Lock()
		delete(t.planned, delegation)
		t.mu.Unlock()
		write()
	})
}

// reserve returns how long a write must wait for a key's limiter.
func (t *Throttle) reserve(key any, interval time.Duration, burst int) time.Duration {
	limiter, ok := t.limiters.Get(key)
	if !ok {
		limiter = rate.NewLimiter(rate.Every(interval), burst)
		t.limiters.Add(key, limiter)
	}
	return limiter.(*rate.Limiter).Reserve().Delay()
}
