// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import "github.com/delegation-dev/delegation-operator/api/v1alpha1"

// This file keeps the grounds of an open question in the status: the calls so far in status.tools, and the model's last
// words in status.stateMessage. They come and go with the writes that the question needs anyway.
//
// They are only for the approver. The digest doesn't cover them, and they leave the status before a task is judged.

// setGrounds applies a response with an unfinished task. The draft must already have its state and its questions.
func (dec jobDecision) setGrounds(draft *statusDraft, result *CallResult) {
	if dec.hasLeftQuestion(draft) {
		draft.Tools = nil
	}
	if !draft.State.Interrupted() {
		return
	}

	dropGrounds(&draft.DelegationStatus)

	recorded := dec.status.OpenQuestion()
	if recorded != nil && recorded.Digest == draft.LatestQuestion().Digest {
		draft.StateMessage = dec.status.StateMessage
		draft.Tools = dec.status.Tools
	}
	dec.fillGrounds(draft, result)
}

// addMissingGrounds completes an open question from the last poll, if that shows the same question. The question may
// have come without a history, or have been recorded by an earlier release.
func (dec jobDecision) addMissingGrounds(draft *statusDraft) {
	question := dec.status.OpenQuestion()
	if question == nil || question.Reply != nil {
		return
	}

	poll := dec.lastPoll()
	if poll == nil || poll.Task == nil || poll.Task.ID != dec.status.TaskID || poll.Task.Shortened {
		return
	}

	isCurrent := poll.Task.State == dec.status.State && !dec.isStale(poll.Task)
	if isCurrent && !dec.hasQuestionUpdate(poll) {
		dec.fillGrounds(draft, poll)
	}
}

// fillGrounds sets only what the draft lacks, so that a question's grounds don't change while an approver reads them.
func (dec jobDecision) fillGrounds(draft *statusDraft, result *CallResult) {
	if draft.StateMessage == "" {
		draft.StateMessage = dec.stateMessage(result.Task)
	}
	if len(draft.Tools) == 0 {
		draft.Tools = dec.evidenceOf(result).Tools
	}
}

// hasLeftQuestion reports whether the status lists the tools of a question that the draft's task has moved on from.
func (dec jobDecision) hasLeftQuestion(draft *statusDraft) bool {
	return dec.status.State.Interrupted() && !draft.State.Interrupted()
}

// dropGrounds removes the grounds from the status of a task that asks.
func dropGrounds(status *v1alpha1.DelegationStatus) {
	status.StateMessage = ""
	status.Tools = nil
}
