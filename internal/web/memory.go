// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"encoding/json"
	"errors"
	"reflect"

	"golang.org/x/sync/semaphore"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

const (
	// sharedIndexBytes is the memory budget for the indexes of all users of a shared web UI.
	sharedIndexBytes = 128 << 20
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

var errIndexTooLarge = errors.New("this namespace needs more memory than the shared web UI has left; " +
	"run kubectl delegation ui on your own machine")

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

	key := objectKey{kind: reflect.TypeOf(object), name: client.ObjectKeyFromObject(object)}
	growth := size - x.sizes[key]
	x.bytes += growth
	all.bytes += growth

	x.sizes[key] = size
	if size == 0 {
		delete(x.sizes, key)
	}

	all.enforceBudget()
}

// enforceBudget evicts indexes until the rest fit. The caller holds the mutex.
func (all *indexes) enforceBudget() {
	for all.maxBytes > 0 && all.bytes > all.maxBytes {
		all.remove(all.evictionCandidate(), errIndexTooLarge)
	}
}

// evictionCandidate returns the least recently used index of the namespace that uses the most memory.
func (all *indexes) evictionCandidate() *index {
	usage := map[string]int{}
	oldest := map[string]*index{}
	largest := ""

	for key, x := range all.byKey {
		usage[key.namespace] += x.bytes
		if usage[key.namespace] > usage[largest] {
			largest = key.namespace
		}

		if other := oldest[key.namespace]; other == nil || x.used.Before(other.used) {
			oldest[key.namespace] = x
		}
	}

	return oldest[largest]
}
