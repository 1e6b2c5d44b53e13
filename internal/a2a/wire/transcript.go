// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package wire

import "slices"

// Entry is one step of a task's conversation: a text, or a call of a tool.
type Entry struct {
	// FromUser is true for the text of a client's message.
	FromUser bool
	// Text is a text, the JSON of a data part, or the name of a file. It is empty for a call.
	Text string
	// Call is nil for a text.
	Call *Call
}

// NewTranscript puts the reported calls among the texts. The first inHistory reports are those of the task's history,
// which has lastTurn user messages.
func NewTranscript(texts []Entry, reports []ToolReport, inHistory, lastTurn int) []Entry {
	markSignInPlaceholders(reports, inHistory)

	var calls []Call
	for _, call := range mergeReports(reports) {
		calls = append(calls, placeCall(call, lastTurn, len(texts))...)
	}
	slices.SortStableFunc(calls, func(a, b Call) int { return a.Position - b.Position })

	transcript := make([]Entry, 0, len(texts)+len(calls))
	placed := 0
	for i, call := range calls {
		transcript = append(transcript, texts[placed:call.Position]...)
		transcript = append(transcript, Entry{Call: &calls[i]})
		placed = call.Position
	}

	return append(transcript, texts[placed:]...)
}

// placeCall returns a call with the Position at which it has begun. One that has waited for a reply appears twice, so
// that its outcome follows that reply.
func placeCall(call Call, lastTurn, lastPosition int) []Call {
	first := call
	first.Position = call.FirstPosition

	// ADK 2.17 doesn't report a call again when it starts after its approval.
	if call.Stage == CallAwaitingApproval && call.Turn < lastTurn {
		call.Stage = CallStarted
		call.Position = lastPosition
		return []Call{first, call}
	}
	if !call.AskedForApproval || call.Turn == call.FirstTurn {
		return []Call{first}
	}

	first.Stage = CallAwaitingApproval
	first.Result = nil
	return []Call{first, call}
}
