// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package expect

import (
	"slices"
	"strings"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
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
	if response.hasCallIn(awaitingApproval) {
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
	return slices.ContainsFunc(r.work(), func(call toolCall) bool { return call.stage == returned && !call.failed })
}

// work returns the calls without the framework's own steps, which can't make up for a failure before them.
func (r Response) work() []toolCall {
	return slices.DeleteFunc(slices.Clone(r.calls), toolCall.isFrameworkStep)
}

// lastRound returns the calls that the model has made last.
func lastRound(calls []toolCall) []toolCall {
	first := slices.IndexFunc(calls, func(call toolCall) bool { return call.round == calls[len(calls)-1].round })
	return calls[max(first, 0):]
}

// adkSteps are the functions with which an agent of ADK 2.17 hands over, or gives a structured answer.
var adkSteps = []string{"transfer_to_agent", "exit_loop", "set_model_response"}

// langChainAnswer begins the result of the call with which a model gives a structured answer at LangChain 1.
const langChainAnswer = "Returning structured response"

func (c toolCall) isFrameworkStep() bool {
	isADKStep := slices.Contains(adkSteps, c.name) || strings.HasPrefix(c.name, adkRequestPrefix)
	return isADKStep || strings.HasPrefix(c.value.Str, langChainAnswer)
}
