// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package expect

import (
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// This file deals with calls that were open during a question. A tool that asks the user itself returns normally after
// a no, so its name is evidence only if the reply was an approval, a plain yes or a sign-in.

// lacksConsent reports whether a call was open during a question that got any other reply. Rejections are left to the
// caller of [Check].
func (r Response) lacksConsent(call toolCall) bool {
	if r.Task == nil || call.AskedForApproval {
		return false
	}

	// LangGraph's Agent Server 0.16 shows neither the replies nor when a call began, so any call may have been open.
	if r.Task.HidesReplies {
		return slices.ContainsFunc(r.Questions, func(question v1alpha1.Question) bool {
			return question.Reply != nil && question.Reply.LacksConsent
		})
	}

	for turn := call.FirstTurn; turn < call.Turn; turn++ {
		if r.Task.UserMessages[turn].LacksConsent && !r.hasRecordedConsent(turn) {
			return true
		}
	}
	return false
}

// endsWithNoToCall reports whether the last reply was a plain no that a call was waiting for, and no call has begun
// since. That no may have stopped the work. A no to "Anything else?" finds no call open.
func (r Response) endsWithNoToCall() bool {
	last := r.lastTurn()
	if last == 0 || !r.Task.UserMessages[last-1].SaysNo {
		return false
	}

	calls := r.work()
	beganAfter := func(call toolCall) bool { return call.FirstTurn == last }
	wasOpen := func(call toolCall) bool { return call.Stage == wire.CallStarted || call.Turn == last }

	return !slices.ContainsFunc(calls, beganAfter) && slices.ContainsFunc(calls, wasOpen)
}

// beginsWithConsent reports whether a turn begins with a reply that is an approval, a plain yes or a sign-in.
func (r Response) beginsWithConsent(turn int) bool {
	if turn == 0 {
		return false
	}

	message := r.Task.UserMessages[turn-1]
	return message.ID != r.messageID && message.Intent == wire.Proceeds && !message.LacksConsent
}

// hasRecordedConsent reports whether the status vouches for a user message. Only the status can tell that a text was a
// credential.
func (r Response) hasRecordedConsent(index int) bool {
	own := r.Task.IndexOfUserMessage(r.messageID)

	return own >= 0 && slices.ContainsFunc(r.Questions, func(question v1alpha1.Question) bool {
		isAnswered := int(question.Number) == index-own && !question.Internal.NumberUncertain
		return isAnswered && question.Reply != nil && !question.Reply.LacksConsent
	})
}
