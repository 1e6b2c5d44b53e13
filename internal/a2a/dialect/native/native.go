// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package native reads the format that this project documents for any agent, in docs/frameworks.md and
// docs/extension.md. Most frameworks are close to it, so their dialects only correct what it has read.
package native

import (
	"regexp"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/internal/a2a/rawjson"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// Dialect is that of the documented format.
type Dialect struct{ dialect.Plain }

// Vocabulary implements [dialect.Dialect].
func (Dialect) Vocabulary() dialect.Vocabulary {
	return dialect.Vocabulary{
		Forms:       []forms.Form{flatSchema{}},
		Bookkeeping: []*regexp.Regexp{tokenUsageKey}, // the status has it as a field
		PartTypes: map[string]wire.PartKind{
			"thought":          wire.PartThought,
			"thinking":         wire.PartThought,
			"reasoning":        wire.PartThought,
			"functioncall":     wire.PartToolCall,
			"toolcall":         wire.PartToolCall,
			"functionresponse": wire.PartToolResult,
			"toolresult":       wire.PartToolResult,
		},
	}
}

// FunctionMark returns "function_call" or "function_response" if a part's metadata has that value under any key, and
// otherwise "". Frameworks rename the key: kagent 0.10 has adk_type and kagent_type, and 1.0 kagent.dev/a2a/part-type.
func FunctionMark(metadata gjson.Result) string {
	for _, value := range metadata.ForEach {
		if value.Str == "function_call" || value.Str == "function_response" {
			return value.Str
		}
	}
	return ""
}

// ReadReport implements [dialect.Dialect].
func (Dialect) ReadReport(report *dialect.Report) {
	report.Name = report.Data.Text("name")
	report.ID = report.Data.Text("id")

	if report.IsResult {
		report.Error = report.Data.Text("status") == "error"
		SetResult(report, report.Data.Get("response"))
		if report.Metadata.Get("unsent").Type == gjson.True {
			report.Stage = wire.CallUnsent
		}
	} else {
		report.Args = report.Data.Get("args")
		report.ReadOnly = report.Metadata.Get("readOnly").Type == gjson.True
	}
}

// SetResult sets a report's value to what is inside MCP's CallToolResult and the member "result".
func SetResult(report *dialect.Report, response gjson.Result) {
	members, _ := rawjson.Members(response, "isError")
	if marker := members[0]; marker.IsBool() {
		report.Error = report.Error || marker.Bool()
		response = unwrapMCP(response)
	}

	report.Value, _ = Unwrap(response, "result")
}

// Unwrap returns the member of an object that has no other, and true. It returns any other value as it is.
func Unwrap(value gjson.Result, name string) (gjson.Result, bool) {
	members, count := rawjson.Members(value, name)
	if count == 1 && members[0].Exists() {
		return members[0], true
	}
	return value, false
}

// unwrapMCP returns the structured content of an MCP CallToolResult, or else its only text.
func unwrapMCP(result gjson.Result) gjson.Result {
	if structured := result.Get("structuredContent"); structured.IsObject() {
		return structured
	}

	text := result.Get("content.0.text")
	if text.Exists() && !result.Get("content.1").Exists() {
		return text
	}
	return result
}

// ReadReply implements [dialect.Dialect].
func (Dialect) ReadReply(part forms.Part, reply *dialect.Reply) {
	reply.ActsInAnyMessage = reply.ActsInAnyMessage || FunctionMark(part.Metadata) != ""
	AddAnswers(reply, part.Data)
}

// AddAnswers adds a single value to a reply, or the decisions in an object and in its member "response".
func AddAnswers(reply *dialect.Reply, value gjson.Result) {
	reply.AddAnswer(value)
	reply.Answers = append(reply.Answers, Decisions(value)...)
	reply.Answers = append(reply.Answers, Decisions(value.Get("response"))...)
}

// These match a member such as "action": "reject". They include the three actions of MCP's elicitation.
var (
	decisionName   = regexp.MustCompile(`(?i)^(action|decision|status)$`)
	approvingValue = regexp.MustCompile(`(?i)^(approved?|accept(ed)?)$`)
	rejectingValue = regexp.MustCompile(`(?i)^(reject(ed)?|declined?|deny|denied|cancel)$`)
)

// Decisions returns the members of an object that approve or reject, as booleans. The agent's own code or schema
// names them, as in {"approved": false} or {"action": "reject"}.
func Decisions(object gjson.Result) []gjson.Result {
	var decisions []gjson.Result
	for name, value := range object.ForEach {
		namesDecision := decisionName.MatchString(name.Str)

		switch {
		case forms.ApprovalName.MatchString(name.Str) && value.IsBool():
			decisions = append(decisions, value)
		case namesDecision && approvingValue.MatchString(value.Str):
			decisions = append(decisions, gjson.Parse("true"))
		case namesDecision && rejectingValue.MatchString(value.Str):
			decisions = append(decisions, gjson.Parse("false"))
		}
	}
	return decisions
}

// DecisionsOr returns the decisions in a value, or else the value itself.
func DecisionsOr(value gjson.Result) []gjson.Result {
	if decisions := Decisions(value); len(decisions) > 0 {
		return decisions
	}
	return []gjson.Result{value}
}
