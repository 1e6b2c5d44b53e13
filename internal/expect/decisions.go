// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package expect

import (
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// This file compares the approvals and rejections in a task's history with the calls that were waiting for them.

// FindRejectedSuccess returns the name of a call that has succeeded although its reply rejected it, or "". It names
// only tools that are listed in the job's status.
//
// A reply may approve one call and reject another, so it counts: each rejection needs a call that hasn't succeeded.
func FindRejectedSuccess(listed []v1alpha1.ToolStatus, response Response) string {
	succeeded := map[int]string{}
	stopped := map[int]int{}

	for _, call := range response.reported {
		switch {
		case call.Stage == wire.CallAwaitingApproval:
			stopped[call.Turn+1]++
		case call.Guarded && judgeCall(call).hasSucceeded():
			succeeded[call.Turn] = call.Name
		case call.AskedForApproval:
			stopped[call.Turn]++
		}
	}

	for turn := 1; turn <= response.lastTurn(); turn++ {
		name, hasSuccess := succeeded[turn]
		if hasSuccess && stopped[turn] < response.Task.UserMessages[turn-1].Rejections {
			return nameIfListed(listed, name)
		}
	}
	return ""
}

// ReplyCount returns the number of messages that have followed the job's own, or 0 if the history doesn't tell.
// At plain ADK, it includes the results of some sub-agents, which have the user's role.
func (r Response) ReplyCount() int {
	if r.Task == nil || r.Task.IndexOfUserMessage(r.messageID) < 0 {
		return 0
	}
	return r.Task.MessageCountAfter(r.messageID)
}

// DecisionCount returns the number of replies that have ended the wait of a call for its approval.
func (r Response) DecisionCount() int {
	turns := map[int]bool{}
	for _, call := range r.reported {
		if call.AskedForApproval && call.Stage != wire.CallAwaitingApproval {
			turns[call.Turn] = true
		}
	}
	return len(turns)
}

// nameIfListed hides a name that the status doesn't have, because a model can put data into it.
func nameIfListed(listed []v1alpha1.ToolStatus, name string) string {
	if slices.ContainsFunc(listed, func(tool v1alpha1.ToolStatus) bool { return tool.Name == name }) {
		return name
	}
	return "a tool"
}
