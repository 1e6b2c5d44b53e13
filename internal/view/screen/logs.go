// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/expect"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// maxLoggedBytes is the length at which a text, the arguments or a result are cut.
const maxLoggedBytes = 1000

// The types of a LogEntry.
const (
	logUser  = "user"
	logAgent = "agent"
	logCall  = "call"
)

// LogEntry is a text or a call in the output of kubectl delegation logs. Its JSON is a documented format.
type LogEntry struct {
	Type string `json:"type"`
	Text string `json:"text,omitempty"`

	ID        string          `json:"id,omitempty"`
	Tool      string          `json:"tool,omitempty"`
	Arguments json.RawMessage `json:"arguments,omitempty"`
	Outcome   string          `json:"outcome,omitempty"`
	Result    json.RawMessage `json:"result,omitempty"`
}

// LogEntries returns the entries of a task's transcript.
func LogEntries(task *wire.Task) []LogEntry {
	entries := make([]LogEntry, len(task.Transcript))
	for i, step := range task.Transcript {
		switch {
		case step.Call != nil:
			entries[i] = newCallEntry(*step.Call)
		case step.FromUser:
			entries[i] = LogEntry{Type: logUser, Text: step.Text}
		default:
			entries[i] = LogEntry{Type: logAgent, Text: step.Text}
		}
	}

	return entries
}

// CallOutcomes returns only the calls among the entries, with their names and outcomes.
func CallOutcomes(entries []LogEntry) []LogEntry {
	var calls []LogEntry
	for _, entry := range entries {
		if entry.Type == logCall {
			calls = append(calls, LogEntry{Type: logCall, ID: entry.ID, Tool: entry.Tool, Outcome: entry.Outcome})
		}
	}

	return calls
}

func newCallEntry(call wire.Call) LogEntry {
	entry := LogEntry{Type: logCall, ID: call.ID, Tool: call.Name, Arguments: asJSON(call.Arguments)}

	switch {
	case call.Role == wire.RoleQuestion && call.Stage == wire.CallStarted:
		entry.Outcome = "question" // its result is a user's message
	case call.Stage == wire.CallRejected:
		entry.Outcome = "rejected"
	case call.Stage == wire.CallAwaitingApproval:
		entry.Outcome = "awaiting approval"
	case call.Stage == wire.CallUnsent:
		entry.Outcome = "unsent"
	case call.Stage != wire.CallReturned:
		entry.Outcome = "open"
	case expect.HasFailed(call):
		entry.Outcome = "failed"
		entry.Result = asJSON(call.Result)
	default:
		entry.Outcome = "succeeded"
		entry.Result = asJSON(call.Result)
	}

	return entry
}

// asJSON returns a value as compact JSON, or as a string if a redaction has made it invalid.
func asJSON(value []byte) json.RawMessage {
	var compact bytes.Buffer
	if len(value) == 0 || json.Compact(&compact, value) == nil {
		return compact.Bytes()
	}

	quoted, _ := json.Marshal(string(value)) // every string can be encoded
	return quoted
}

// IsAgentText reports whether the entry has the agent's words, which may still grow while its task runs.
func (e LogEntry) IsAgentText() bool {
	return e.Type == logAgent
}

// Format returns the entry's lines. Unless full is true, it cuts long values.
func (e LogEntry) Format(full bool) string {
	if e.Type != logCall {
		return formatLogged(e.Type, e.Text, full)
	}

	call := formatLogged(logCall, join(" ", joinLines(e.Tool), string(e.Arguments)), full)
	return call + formatLogged("", join(": ", e.Outcome, gjson.ParseBytes(e.Result).String()), full)
}

// formatLogged marks each further line of a text, so that it can't imitate a call or an outcome.
func formatLogged(label, text string, full bool) string {
	if !full && len(text) > maxLoggedBytes {
		kept := textutil.Truncate(text, maxLoggedBytes)
		text = fmt.Sprintf("%s… (%s more; see --full)", kept, Size(int64(len(text)-len(kept))))
	}

	lines := strings.ReplaceAll(Reveal(strings.TrimSpace(text)), "\n", "\n       | ")
	return fmt.Sprintf("%-6s %s\n", label, lines)
}
