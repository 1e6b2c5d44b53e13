// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package expect

import (
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// This file counts the calls that precede a question. An approver reads them, so neither the call that waits nor one
// that was rejected may look as if it had run.

// CountToolsSoFar returns the value for status.tools while a task asks. It counts only calls that have returned,
// because any other may be the one that waits.
func CountToolsSoFar(spec *v1alpha1.JobSpec, response Response) []v1alpha1.ToolStatus {
	if response.hidesRejection() {
		return nil
	}

	open := map[wire.CallKey]bool{}
	for _, call := range response.calls {
		open[call.CallKey] = call.Stage == wire.CallStarted
	}
	lastRejection := response.lastRejections()

	finished := slices.DeleteFunc(slices.Clone(response.calls), func(call toolCall) bool {
		// A long-running tool of ADK returns a placeholder in its own words, and the question then repeats its call.
		isAskedAgain := call.ID != "" && open[call.CallKey] && call.FirstTurn == response.lastTurn()
		isWaiting := call.Stage == wire.CallStarted || call.Placeholder || isAskedAgain

		// A tool that asks for its own approval reports a rejection like any other result.
		mayBeRejected := lastRejection[call.Turn] >= call.FirstTurn

		return isWaiting || mayBeRejected
	})

	return listTools(spec, finished)
}

// lastRejections returns, for each turn, the index of the last user message before it that is a rejection, or -1.
func (r Response) lastRejections() []int {
	last := []int{-1}
	for i, message := range r.Task.UserMessages {
		if message.Intent == wire.Rejects {
			last = append(last, i)
		} else {
			last = append(last, last[i])
		}
	}
	return last
}

// hidesRejection reports whether a question was rejected, and the history doesn't show which calls were open then.
func (r Response) hidesRejection() bool {
	return r.Task.HidesReplies && slices.ContainsFunc(r.Questions, func(question v1alpha1.Question) bool {
		return question.Reply != nil && question.Reply.Rejection
	})
}
