// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package expect

import (
	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// This file selects the calls that may have run, and judges each one.

// toolCall is a call with its outcome.
type toolCall struct {
	wire.Call
	// failed is true if the result is an error, or is negative.
	failed bool
	// negative is true if the result is no error but says no, as the status "declined" does. A tool that only looks a
	// payment up returns that too, so a pattern can expect it.
	negative bool
	// failedByData is true if the call wouldn't have failed with the mark of a read.
	failedByData bool
}

func (c toolCall) hasSucceeded() bool {
	return c.Stage == wire.CallReturned && !c.failed
}

func (c toolCall) hasFailed() bool {
	return c.failed
}

func (c toolCall) isRead() bool {
	return c.ReadOnly
}

// toolCalls returns the calls that may have run for the job's task, in order. Each is either started or returned.
func (r Response) toolCalls() []toolCall {
	calls := make([]toolCall, 0, len(r.reported))

	for _, call := range r.reported {
		if call.Stage == wire.CallAwaitingApproval && r.mayBeApproved(call) {
			call.Stage = wire.CallStarted
		}
		// It is no work, but it still contradicts a report of success.
		if call.Stage == wire.CallUnsent && r.reportsSuccess() {
			call.Stage = wire.CallReturned
			call.Error = true
		}

		if call.Stage == wire.CallStarted || call.Stage == wire.CallReturned {
			calls = append(calls, judgeCall(call))
		}
	}
	return calls
}

// mayBeApproved reports whether the task has left the question that a call was waiting for. ADK 2.17 doesn't report the
// call again when it starts, and the history of a failed task may lack the reply.
func (r Response) mayBeApproved(call wire.Call) bool {
	if r.Task == nil {
		return false
	}

	hasFailed := r.Task.State == v1alpha1.TaskStateFailed || r.Task.State == v1alpha1.TaskStateRejected
	return hasFailed || call.Turn < r.lastTurn()
}

func (r Response) reportsSuccess() bool {
	return r.Task == nil || r.Task.State == v1alpha1.TaskStateCompleted
}

// lastTurn returns the number of the task's user messages.
func (r Response) lastTurn() int {
	if r.Task == nil {
		return 0
	}
	return len(r.Task.UserMessages)
}
