// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package dialect defines what the operator needs to know about an agent framework. Each subpackage implements that for
// one framework, and package frameworks lists and combines them.
//
// No agent says reliably which framework it runs, and one may wrap another, so every dialect sees every response. It
// must go only by marks that other frameworks and a model's text can't produce. A workaround names the version that
// needs it, and has a test with a recorded response.
package dialect

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/internal/a2a/rawjson"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// Dialect is one framework's way of using A2A. Each Read method adds what it recognizes to its last argument.
type Dialect interface {
	// Vocabulary returns the framework's names and forms.
	Vocabulary() Vocabulary
	// ReadTask recognizes a task that needs workarounds. Only its IDs, state and message text are decoded yet.
	ReadTask(task *wire.Task, metadata gjson.Result, quirks *Quirks)
	// ReadReport normalizes the report of a tool's call or result.
	ReadReport(report *Report)
	// ReadReply finds the user's answers in a part of a message.
	ReadReply(part forms.Part, reply *Reply)
	// ReadRefusal reads the text of an InvalidParams error for a message.
	ReadRefusal(text string, refusal *Refusal)
}

// Plain recognizes nothing. A dialect embeds it, and overrides the methods that it needs.
type Plain struct{}

// ReadTask implements [Dialect].
func (Plain) ReadTask(*wire.Task, gjson.Result, *Quirks) {}

// ReadReport implements [Dialect].
func (Plain) ReadReport(*Report) {}

// ReadReply implements [Dialect].
func (Plain) ReadReply(forms.Part, *Reply) {}

// ReadRefusal implements [Dialect].
func (Plain) ReadRefusal(string, *Refusal) {}

// Vocabulary holds a framework's constants.
type Vocabulary struct {
	// Forms are its conventions for questions, in the order in which they are tried.
	Forms []forms.Form
	// Extensions are the URIs that the operator activates if a card offers them.
	Extensions []string
	// SingleTextExtensions are the URIs in the card of an agent that keeps only one text part of a message.
	SingleTextExtensions []string
	// AnswerKeys are the keys under which a message's metadata answers a form.
	AnswerKeys []string

	// MarkPrefixes may precede the keys "thought" and "type" in a part's metadata.
	MarkPrefixes []string
	// PartTypes maps the normalized values of such a type to the kind of the part.
	PartTypes map[string]wire.PartKind

	// PrivateMembers are the names of JSON objects with private state, which are emptied in each response. Don't add
	// general words such as "password": a credential may be the very result that the user has asked for.
	PrivateMembers []string
	// PublicPaths lead to the strings that are kept in such an object.
	PublicPaths []string

	// CallUsage has the keys of a task's metadata that count the tokens of only the last model call, each with the paths
	// that must exist beside it.
	CallUsage map[string][]string
	// Bookkeeping matches the keys of a task's metadata that mean nothing to a user.
	Bookkeeping []*regexp.Regexp
}

// Quirks are the ways in which a task deviates from the specification.
type Quirks struct {
	// UnreliableCompletion and HidesReplies become the fields of the same names in [wire.Task].
	UnreliableCompletion, HidesReplies bool
	// HidesLastCall is true if the task may have ended in a call that its history lacks.
	HidesLastCall bool
	// HidesQuestion is true if the history must not stand in for a missing question.
	HidesQuestion bool
	// HasStockMessage is true if the status message is a placeholder, and the result is in the history.
	HasStockMessage bool
	// HasPartialResult is true if the history may have texts of the answer that the artifacts lack.
	HasPartialResult bool
	// ResultList is the member in which an unmarked data part lists the results of tools, or empty.
	ResultList string
}

// Report is a report of a tool's call or result while the dialects read it.
type Report struct {
	wire.ToolReport

	// IsResult is false for the report of a call.
	IsResult bool
	// Data is the report as the agent has sent it, and Metadata that of its part.
	Data     rawjson.Object
	Metadata gjson.Result
	// Value becomes Result, and BlockList becomes Blocks.
	Value, BlockList gjson.Result
	// Args becomes Arguments.
	Args gjson.Result
}

// Says reports whether the result's text, or else its error, begins with a prefix.
func (r *Report) Says(prefix string) bool {
	if !strings.Contains(r.Value.Raw, prefix) {
		return false // far cheaper than parsing a large result
	}
	return strings.HasPrefix(cmp.Or(r.Value.Str, r.Value.Get("error").Str), prefix)
}

// Has reports whether the result is an object, or the JSON text of one, in which a member has a value.
func (r *Report) Has(member, value string) bool {
	content := cmp.Or(r.Value.Str, r.Value.Raw)
	return strings.Contains(content, value) && gjson.Get(content, member).Str == value
}

// StandsInFor marks a result as the framework's own words for a call that is at the given stage.
func (r *Report) StandsInFor(stage wire.CallStage) {
	r.Stage = stage
	r.Error = true
}

// Reply is what a client's message means to the frameworks.
type Reply struct {
	// Answers are the decisions and the single values that it gives to a form.
	Answers []gjson.Result
	// SignsIn is true if it responds to a request to sign in.
	SignsIn bool
	// SkipsCall is true if it makes a tool return without running.
	SkipsCall bool
	// ActsInAnyMessage is true if a framework takes it for an answer even in another task of the context.
	ActsInAnyMessage bool
	// ApprovesNewestCall is true if it approves the newest call of the context, instead of naming one.
	ApprovesNewestCall bool
	// Summary is [Approved] or [Rejected] if the part has nothing but that decision.
	Summary string
	// Entered is what the user has entered, if the part wraps that in nothing but the framework's envelope.
	Entered gjson.Result
}

// AddAnswer adds a value to Answers, unless it is missing or an object.
func (r *Reply) AddAnswer(value gjson.Result) {
	if value.Exists() && !value.IsObject() {
		r.Answers = append(r.Answers, value)
	}
}

// Approved is the summary of an approval.
const Approved = "approved"

// Rejected returns the summary of a rejection. The reason may be empty.
func Rejected(reason string) string {
	if reason == "" {
		return "rejected"
	}
	return "rejected: " + reason
}

// Refusal is what an InvalidParams error proves about a message. The zero value means that the message is invalid.
type Refusal struct {
	// UnavailableAgent is set if the server couldn't look up the agent with this ID, and so hasn't started it.
	UnavailableAgent string
	// MayHaveStarted is true if the agent may have the message all the same.
	MayHaveStarted bool
	// MayBeTemporary is true if the error doesn't blame the message's content.
	MayBeTemporary bool
}
