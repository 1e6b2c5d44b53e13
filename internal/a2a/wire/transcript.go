// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package wire

// Entry is one step of a task's conversation: a text, or a call of a tool.
type Entry struct {
	// FromUser is true for the text of a client's message.
	FromUser bool
	// Text is a text, the JSON of a data part, or the name of a file. It is empty for a call.
	Text string
	// Call is nil for a text.
	Call *Call
}

// NewTranscript puts each reported call among the texts, at its Position. The first inHistory reports are those of the
// task's history.
func NewTranscript(texts []Entry, reports []ToolReport, inHistory int) []Entry {
	markSignInPlaceholders(reports, inHistory)
	calls := mergeReports(reports)

	transcript := make([]Entry, 0, len(texts)+len(calls))
	placed := 0
	for i, call := range calls {
		transcript = append(transcript, texts[placed:call.Position]...)
		transcript = append(transcript, Entry{Call: &calls[i]})
		placed = call.Position
	}

	return append(transcript, texts[placed:]...)
}
