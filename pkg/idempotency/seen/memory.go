// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package seen

import (
	"context"
	"maps"
	"sync"
	"time"
)

// NewMemory returns an in-memory store that keeps each id for retention, or until the process exits.
func NewMemory(retention time.Duration) Store {
	return &memoryStore{retention: retention, expiries: map[string]time.Time{}}
}

type memoryStore struct {
	retention time.Duration

	mu        sync.Mutex
	expiries  map[string]time.Time
	nextSweep time.Time
}

func (m *memoryStore) Seen(_ context.Context, id string) (bool, error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	return time.Now().Before(m.expiries[id]), nil
}

func (m *memoryStore) Remember(_ context.Context, id string) error {
	m.mu.Lock()
	defer m.mu.Unlock()

	now := time.Now()
	m.sweep(now)
	m.expiries[id] = now.Add(m.retention)
	return nil
}

func (m *memoryStore) Forget(_ context.Context, id string) error {
	m.mu.Lock()
	defer m.mu.Unlock()

	delete(m.expiries, id)
	return nil
}

// sweep deletes expired ids. It scans the whole map, so it runs at most ten times per retention period.
func (m *memoryStore) sweep(now time.Time) {
	if !now.After(m.nextSweep) {
		return
	}

	maps.DeleteFunc(m.expiries, func(_ string, expiry time.Time) bool { return now.After(expiry) })
	m.nextSweep = now.Add(m.retention / 10)
}
