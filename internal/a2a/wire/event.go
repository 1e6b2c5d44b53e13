// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package wire

// Event is what the operator reads from an event of a task's stream. The zero value only says that the stream is open.
type Event struct {
	// Bytes is the size of the event.
	Bytes int
	// IsArtifact is true for an artifact update, which doesn't change the task's state.
	IsArtifact bool
	// IsOversized is true if the event was too large to be read whole.
	IsOversized bool
	// MaySettle is true unless the event shows that the task is still running.
	MaySettle bool
}
