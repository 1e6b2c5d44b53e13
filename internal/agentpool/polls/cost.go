// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package polls

import (
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// This file keeps the polls of a large or slow task cheap.

const (
	// maxSmallTaskBytes is the size up to which each poll reads the whole task.
	maxSmallTaskBytes = 32 << 10
	// pausePerPollOfTask lets a task be polled at most a fifth of the time.
	pausePerPollOfTask = 4
	// pausePerByte holds the polls of a large task to 10 KB a second. Even without its history, such a task has its
	// latest message, which may be a tool's result.
	pausePerByte = 100 * time.Microsecond
)

// IsLarge reports whether a Delegation's task is so large that polls should leave its history out while it runs.
func (p *Planner) IsLarge(uid types.UID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()

	task, ok := p.tasks[uid]
	return ok && task.large
}

func (t *openTask) recordCost(took time.Duration, result wire.Result) {
	t.lastPollTook = took
	t.large = t.large || result.Bytes > maxSmallTaskBytes

	t.pause = took * pausePerPollOfTask
	if result.Task != nil && result.Task.Shortened {
		t.pause = max(t.pause, time.Duration(result.Bytes)*pausePerByte)
	}
}

// hintInterval returns the minimum time between a poll and the next one that a hint triggers. The end of a stream isn't
// held back, because it usually means that the task has ended or asks.
func (t *openTask) hintInterval() time.Duration {
	hasStreamEnded := t.HasStream && !t.streaming()
	if !t.large || hasStreamEnded || !isRunning(t.observed.state) {
		return HintInterval
	}
	return min(max(HintInterval, t.pause), promptInterval)
}
