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
	// gatherTime is the minimum delay of a write. It coalesces the pushes of a short task, such as those for its
	// artifact and its completion.
	gatherTime = 250 * time.Millisecond

	// Once its burst is used up, a Delegation or namespace is limited to one write per interval.
	delegationInterval = 15 * time.Second
	delegationBurst    = 4
	namespaceInterval  = 100 * time.Millisecond
	namespaceBurst     = 100

	// maxLimiters bounds the memory used by rate limiters.
	maxLimiters = 10_000
)

// Throttle rate-limits the API writes that relay pushes to the leader. It delays writes rather than dropping them,
// because a task's last push matters most. The zero value is ready to use.
type Throttle struct {
	mu sync.Mutex
	// planned is the set of Delegations with a pending write.
	planned map[types.UID]bool
	// limiters is keyed by types.UID for Delegations and by string for namespaces.
	limiters *lru.Cache
}

// Plan schedules write to run in its own goroutine, unless the Delegation already has a pending write.
func (t *Throttle) Plan(namespace string, delegation types.UID, write func()) {
	t.mu.Lock()
	defer t.mu.Unlock()

	if t.planned == nil {
		t.planned = map[types.UID]bool{}
		t.limiters = lru.New(maxLimiters)
	}

	if t.planned[delegation] {
		return
	}
	t.planned[delegation] = true

	delegationDelay := t.reserve(delegation, delegationInterval, delegationBurst)
	namespaceDelay := t.reserve(namespace, namespaceInterval, namespaceBurst)
	time.AfterFunc(max(gatherTime, delegationDelay, namespaceDelay), func() {
		t.mu.Lock()
		delete(t.planned, delegation)
		t.mu.Unlock()

		write()
	})
}

// reserve takes a token from the key's rate limiter and returns how long the write must wait for it.
func (t *Throttle) reserve(key any, interval time.Duration, burst int) time.Duration {
	limiter, ok := t.limiters.Get(key)
	if !ok {
		limiter = rate.NewLimiter(rate.Every(interval), burst)
		t.limiters.Add(key, limiter)
	}
	return limiter.(*rate.Limiter).Reserve().Delay()
}
