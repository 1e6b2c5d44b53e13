// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/semaphore"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

const (
	// sharedIndexBytes is the memory budget for the indexes of a shared web UI.
	sharedIndexBytes = 128 << 20
	// evictionBackoff keeps open tabs from listing a namespace that doesn't fit again and again.
	evictionBackoff = time.Minute
	// watchBytes is the estimated memory of a watch.
	watchBytes = 85 << 10
	// objectBytes is the estimated memory of a summary without its strings.
	objectBytes = 2 << 10

	// maxRenders is how many requests load content and write their responses concurrently.
	maxRenders = 6
	// maxRendersPerNamespace keeps a namespace with slow admission webhooks from holding all permits.
	maxRendersPerNamespace = 2
	// maxShares is the number of namespaces whose semaphores are cached.
	maxShares = 1000
	// maxConversationBytes limits the complete Delegations that one page reads.
	maxConversationBytes = 8 << 20
)

var errIndexTooLarge = fmt.Errorf("this namespace doesn't fit in the %d MiB that the shared web UI has for all lists; "+
	"run kubectl delegation ui on your own machine", sharedIndexBytes>>20)

// reserveRender waits until the request may load content. Call releaseRender afterwards, even if it fails.
func (v *visit) reserveRender(ctx context.Context) error {
	for _, limit := range []*semaphore.Weighted{v.namespaceShare(v.Namespace), v.renders} {
		if err := limit.Acquire(ctx, 1); err != nil {
			return err
		}
		v.permits = append(v.permits, limit)
	}

	return nil
}

// releaseRender releases the permits that reserveRender acquired, if any.
func (v *visit) releaseRender() {
	for _, limit := range v.permits {
		limit.Release(1)
	}
}

// namespaceShare returns the semaphore that limits the concurrent renders of a namespace.
func (s *server) namespaceShare(namespace string) *semaphore.Weighted {
	s.sharesMu.Lock()
	defer s.sharesMu.Unlock()

	if share, ok := s.shares.Get(namespace); ok {
		return share.(*semaphore.Weighted)
	}

	share := semaphore.NewWeighted(maxRendersPerNamespace)
	s.shares.Add(namespace, share)
	return share
}

// estimateBytes returns the approximate memory use of an object.
func estimateBytes(object any) int {
	text, _ := json.Marshal(object) // it was decoded from JSON
	return objectBytes + len(text)
}

// recordSize records the size of an indexed object, 0 if it was deleted, and enforces the budget.
func (all *indexes) recordSize(x *index, object client.Object, size int) {
	all.mu.Lock()
	defer all.mu.Unlock()

	if all.byKey[x.key] != x {
		return
	}

	key := client.ObjectKeyFromObject(object)
	growth := size - x.sizes[key]
	x.bytes += growth
	all.bytes += growth

	x.sizes[key] = size
	if size == 0 {
		delete(x.sizes, key)
	}

	all.enforceBudget()
}

// enforceBudget evicts the largest indexes until the rest fit. The caller holds the mutex.
func (all *indexes) enforceBudget() {
	for all.maxBytes > 0 && all.bytes > all.maxBytes {
		largest := slices.MaxFunc(slices.Collect(maps.Values(all.byKey)), func(a, b *index) int { return a.bytes - b.bytes })
		all.remove(largest, errIndexTooLarge)
		all.holdOff(largest.key)
	}
}

// holdOff keeps an evicted index from restarting for evictionBackoff. The caller holds the mutex.
func (all *indexes) holdOff(key indexKey) {
	all.evicted[key] = true

	time.AfterFunc(evictionBackoff, func() {
		all.mu.Lock()
		defer all.mu.Unlock()

		delete(all.evicted, key)
	})
}
