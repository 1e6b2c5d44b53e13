// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedup

// Result describes how a message was handled. Its values are suitable as metric labels.
type Result string

// The results passed to [Table.Observe]. Each message has at most one of First, Replay and Mismatch, and the hit rate
// is the proportion of Replay among those three.
const (
	// First means that the message is new and is passed to the agent.
	First Result = "first"
	// Replay means that a duplicate receives the outcome of the first copy.
	Replay Result = "replay"
	// Mismatch means that the messageId was already used with a different body, which is a client bug.
	Mismatch Result = "mismatch"
	// Unsupported follows First if the agent responds with UnsupportedOperationError, usually because the message was
	// sent to a task in a terminal state.
	Unsupported Result = "unsupported"
)

func (t *Table) observe(principal string, result Result) {
	if t.Observe != nil {
		t.Observe(principal, result)
	}
}
