// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package steps

import (
	"context"
	"sync"

	"github.com/a2aproject/a2a-go/v2/a2a"
)

// NewMemory returns an in-memory store. Its steps are lost when the process exits.
func NewMemory() Store { return &memoryStore{tasks: map[a2a.TaskID]map[int]Step{}} }

type memoryStore struct {
	mu    sync.Mutex
	tasks map[a2a.TaskID]map[int]Step
}

func (m *memoryStore) Record(_ context.Context, task a2a.TaskID, step Step) (Step, error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	if m.tasks[task] == nil {
		m.tasks[task] = map[int]Step{}
	}

	stored, found := m.tasks[task][step.Number]
	if !found {
		stored = step
	}
	if stored.Result == nil {
		stored.Result = step.Result
	}

	m.tasks[task][step.Number] = stored
	return stored, nil
}

func (m *memoryStore) Delete(_ context.Context, task a2a.TaskID) error {
	m.mu.Lock()
	defer m.mu.Unlock()

	delete(m.tasks, task)
	return nil
}
