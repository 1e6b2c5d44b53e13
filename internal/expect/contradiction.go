// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package expect

import (
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// This file checks a report of success for a job without spec.expect. The agent's word counts, unless the calls of its
// tools contradict it.

// FindContradiction completes the sentence "the agent reports success, but …", or returns "" if the calls don't
// contradict that report. It names only tools that are listed in the job's status.
//
// A failure before the last round is no contradiction, because models often try one tool and then use another.
func FindContradiction(listed []v1alpha1.ToolStatus, response Response) string {
	if response.Task != nil && response.Task.HistoryTooLarge {
		return "its history is too large for its calls to be checked"
	}
	if response.hasCallIn(wire.CallAwaitingApproval) {
		return "a call that needed an approval has no result"
	}
	if response.endsWithNoToCall() {
		return "its last call has asked a question, and the reply was no"
	}

	for _, tool := range countCalls(lastRound(response.work())) {
		if tool.Failed == 0 || tool.Succeeded > 0 {
			continue
		}

		if slices.ContainsFunc(listed, func(other v1alpha1.ToolStatus) bool { return other.Name == tool.Name }) {
			return "its last call of " + tool.Name + " has failed or was declined"
		}
		return "its last call of a tool has failed or was declined"
	}
	return ""
}

// HasSuccessfulCall reports whether a tool that does work has returned without an error.
func (r Response) HasSuccessfulCall() bool {
	return slices.ContainsFunc(r.work(), func(call toolCall) bool { return call.Stage == wire.CallReturned && !call.failed })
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
