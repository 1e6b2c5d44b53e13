// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package expect

import (
	"fmt"
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// This file checks a report of success for a job without spec.expect. The job succeeds, unless the calls of its
// tools contradict that report.

// FindContradiction completes the sentence "the task has ended, but …", or returns "" if the calls don't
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
		if tool.Failed > 0 && tool.Succeeded > 0 {
			return fmt.Sprintf("%d of the last %d calls of %s failed or were declined",
				tool.Failed, tool.Calls(), nameIfListed(listed, tool.Name))
		}
		if tool.Failed > 0 {
			return "the last call of " + nameIfListed(listed, tool.Name) + " has failed or was declined"
		}
	}

	if call := response.failedApproval(); call != nil {
		return "the approved call of " + nameIfListed(listed, call.Name) + " has failed or was declined"
	}
	if call := response.failureBeforeReads(); call != nil {
		return nameIfListed(listed, call.Name) + " has failed or was declined, and only reads followed"
	}
	return ""
}

// failedApproval returns an approved call that has failed, and whose tool hasn't succeeded in a later round, or nil.
func (r Response) failedApproval() *toolCall {
	calls := r.work()

	firstRoundOfTurn := map[int]int{}
	lastSuccess := map[string]int{}
	for _, call := range calls {
		if first, isKnown := firstRoundOfTurn[call.Turn]; !isKnown || call.LastRound < first {
			firstRoundOfTurn[call.Turn] = call.LastRound
		}
		if call.hasSucceeded() {
			lastSuccess[call.Name] = call.Round
		}
	}

	for _, call := range calls {
		if !call.failed || call.Placeholder || lastSuccess[call.Name] > call.Round {
			continue
		}

		// A framework may report a call only after its approval. It is then among the first to return after a yes.
		followsYes := call.LastRound == firstRoundOfTurn[call.Turn] && r.beginsWithConsent(call.Turn)
		if call.AskedForApproval || (followsYes && !call.ReadOnly) {
			return &call
		}
	}
	return nil
}

// failureBeforeReads returns a failed call in the last round that did more than read, if its tool has never succeeded.
func (r Response) failureBeforeReads() *toolCall {
	writes := slices.DeleteFunc(r.work(), toolCall.isRead)

	succeeded := map[string]bool{}
	for _, call := range writes {
		succeeded[call.Name] = succeeded[call.Name] || call.hasSucceeded()
	}

	for _, call := range lastRound(writes) {
		if call.failed && !succeeded[call.Name] {
			return &call
		}
	}
	return nil
}
