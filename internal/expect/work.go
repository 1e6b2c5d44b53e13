// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package expect

import (
	"slices"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// This file tells what a task has done, which decides whether its job may run again.

// OnlyReads reports whether there are calls, and all are read-only.
func (r Response) OnlyReads() bool {
	return r.HasCalls() && !slices.ContainsFunc(r.calls, func(call toolCall) bool { return !call.ReadOnly })
}

// FailsBeforeWork reports whether the task ends with a failed call, and its whole history shows neither a reply nor the
// success of anything but a read.
func (r Response) FailsBeforeWork() bool {
	if !r.HasWholeHistory() || r.Task.MessageCountAfter(r.messageID) > 0 {
		return false
	}

	calls := r.work()
	endsWithFailure := slices.ContainsFunc(lastRound(calls), toolCall.hasFailed) || r.failureBeforeReads() != nil

	return endsWithFailure && !slices.ContainsFunc(slices.DeleteFunc(calls, toolCall.isRead), toolCall.hasSucceeded)
}

// EndsWithFailureByData reports whether a call in the last round has failed only because it isn't marked as read-only.
func (r Response) EndsWithFailureByData() bool {
	return slices.ContainsFunc(lastRound(r.work()), func(call toolCall) bool {
		return call.failedByData && !call.AskedForApproval
	})
}

// endsWithFailureOf reports whether a call of a tool has failed in the last round. It is false for a read, whose
// success stands whatever else the model has looked for.
func (r Response) endsWithFailureOf(name string) bool {
	isOther := func(call toolCall) bool { return call.Name != name || call.ReadOnly }
	tools := countCalls(slices.DeleteFunc(lastRound(r.work()), isOther))

	return len(tools) > 0 && tools[0].Failed > 0
}

// work returns the calls without the framework's own steps, which can't make up for a failure before them.
func (r Response) work() []toolCall {
	return slices.DeleteFunc(slices.Clone(r.calls), func(call toolCall) bool { return call.Role != wire.RoleTool })
}

// lastRound returns the calls that the model has made last.
func lastRound(calls []toolCall) []toolCall {
	first := slices.IndexFunc(calls, func(call toolCall) bool { return call.Round == calls[len(calls)-1].Round })
	return calls[max(first, 0):]
}

// HasSuccessfulCall reports whether a tool that does work has returned without an error.
func (r Response) HasSuccessfulCall() bool {
	return slices.ContainsFunc(r.work(), toolCall.hasSucceeded)
}
