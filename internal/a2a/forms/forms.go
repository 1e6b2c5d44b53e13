// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package forms describes what an agent asks for, and encodes the user's answer. Each framework's package in dialect
// implements its [Form] with the functions here.
//
// The manager extracts the request from a question and stores it as a part, so that the question digest covers it. The
// kubectl plugin and the web UI display that part and encode the user's answer in the format that the framework
// expects. If a manifest replies in plain words, the manager encodes them in the same way.
package forms

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// Form is one framework's convention for requesting an approval or input values.
type Form interface {
	// Filename returns the name under which the request is stored among the parts of a question.
	Filename() string

	// Find returns the request in a question as JSON, or "" if the question doesn't use this form. The question digest
	// covers the request, so it must include everything that the user decides on, and nothing that changes between
	// polls.
	Find(q *Question) string

	// Read parses a request returned by Find. If the request is malformed or of an unknown type, the result has no
	// Encoder.
	Read(request gjson.Result) Request
}

// Question holds the status message and the last artifact of a task that is waiting for input.
type Question struct {
	// Metadata is the metadata of the status message.
	Metadata gjson.Result
	// TaskMetadata is the metadata of the task.
	TaskMetadata gjson.Result
	// Parts are the data parts of the status message.
	Parts []Part
	// Artifact holds the data parts of the task's last artifact.
	Artifact []Part
	// ArtifactName is the name of that artifact.
	ArtifactName string
	// Replaced is set by Form.Find to the data of the parts that the request replaces. Those parts are neither stored
	// nor displayed.
	Replaced []string
}

// Part is an A2A data part.
type Part struct {
	// Data is the part's content.
	Data gjson.Result
	// Metadata is the part's metadata, if any.
	Metadata gjson.Result
}

// Consume returns a part's data and marks the part as replaced by the request, so that it isn't stored twice.
func (q *Question) Consume(part Part) string {
	q.Replaced = append(q.Replaced, part.Data.Raw)
	return part.Data.Raw
}

// Request describes what an agent asks for. The zero value is a plain question that takes a text reply.
type Request struct {
	// Approval is true if the reply requires a Decision.
	Approval bool
	// Calls are the pending tool calls. A decision approves or rejects all of them.
	Calls []Call
	// Fields are the values that the agent asks for.
	Fields []Field
	// Notes are additional texts to display, such as a hint.
	Notes []string

	// ApprovesWithTrue is true if the question is untyped, and the Decision Approve is sent as true.
	ApprovesWithTrue bool
	// Empty is true if the question has no text, no form and no attachment.
	Empty bool
	// DataOnly is true if the question has nothing but data of no known form, so that a Decision can't be encoded.
	DataOnly bool
	// HandwrittenOnly is true if the request is unreadable or of an unknown type, so that nothing can be encoded.
	HandwrittenOnly bool
	// ApprovesNewestCall is true if an approval can't name its call.
	ApprovesNewestCall bool
	// RejectOnly is true if the question's status allows nothing but a rejection.
	RejectOnly bool
	// isRejection recognizes a handwritten rejection. It is set together with RejectOnly.
	isRejection func(v1alpha1.MessageTemplate) bool

	// TakesAnyValue is true if the question is untyped and has no fields, so that Answer.Text is its value.
	TakesAnyValue bool
	// NeedsPerson is true if the agent requires a human to answer.
	NeedsPerson bool
	// CheckText is set if the agent reads a text reply itself. It returns an error for a text that must not be sent.
	CheckText func(text string) error
	// Extension is the URI of the A2A extension that the request uses, if any.
	Extension string
	// Encoder adds the reply to answer.Message. Its output must not change between releases, or a reply in words that is
	// in doubt during an upgrade can't be replayed.
	Encoder func(answer *Answer) error
}

// Field is a value that the agent asks for.
type Field struct {
	// Name is the key in Answer.Values, such as a property name or the 1-based position of a question.
	Name string
	// Title is the short name of a schema property. It is empty for other fields.
	Title string
	// Label is the agent's question or description. It may be empty.
	Label string
	// Type is a JSON Schema type. Values of any type but string are entered as JSON.
	Type string
	// Choices are the allowed values. If it is empty, any value is allowed.
	Choices []string
	// Multiple is true if the field accepts several values.
	Multiple bool
	// Required is true if the field must have a value.
	Required bool

	// SentAsText is true if the agent takes a string, and parses the JSON in it.
	SentAsText bool

	// schema is empty unless the agent has described the field with a JSON Schema.
	schema fieldSchema
}

// Call is a tool call prepared for display. Each field is a single line with invisible characters escaped.
type Call struct {
	// Name is the name of the tool.
	Name string
	// Arguments holds the arguments as JSON.
	Arguments string
}

// Argument is one argument of a Call, with invisible characters escaped.
type Argument struct {
	// Name is the name of the parameter, quoted if it contains unusual characters.
	Name string
	// Value is JSON, so that "0" and 0 can be told apart.
	Value string
}

// String returns the name of the tool followed by its arguments.
func (c Call) String() string {
	return c.Name + " " + c.Arguments
}

// ArgumentList splits the call's arguments by name. If they are not a JSON object, it returns one unnamed entry.
func (c Call) ArgumentList() []Argument {
	parsed := gjson.Parse(c.Arguments)
	if !parsed.IsObject() {
		return []Argument{{Value: c.Arguments}}
	}

	var arguments []Argument
	for key, value := range parsed.ForEach {
		name := key.Raw
		if plainName.MatchString(key.Str) {
			name = key.Str
		}
		arguments = append(arguments, Argument{Name: name, Value: value.Raw})
	}

	return arguments
}

// ListMembers returns the members of a JSON object, escaped for display like the arguments of a call.
func ListMembers(value []byte) []Argument {
	return Call{Arguments: FormatJSON(string(value))}.ArgumentList()
}

// Describe renders the request and the agent's text for display. The tool calls and their count come first, where the
// text can neither imitate them nor push them out of a preview.
func (r *Request) Describe(text string) string {
	text = cmp.Or(r.TextWithNotes(text), r.fieldLabels())
	if len(r.Calls) == 0 {
		return text
	}

	if r.Approval {
		return strings.TrimSpace("Approve " + r.callSummary() + "?\n" + text)
	}
	return strings.TrimSpace("Input for " + r.callSummary() + ":\n" + text)
}

// TextWithNotes returns the text of a question, followed by the notes that it doesn't already contain.
func (r *Request) TextWithNotes(text string) string {
	lines := []string{text}
	for _, note := range r.Notes {
		if !strings.Contains(text, note) {
			lines = append(lines, note)
		}
	}

	return strings.Trim(strings.Join(lines, "\n"), "\n")
}

func (r *Request) fieldLabels() string {
	var labels []string
	for _, field := range r.Fields {
		labels = append(labels, cmp.Or(field.Label, field.Name))
	}
	return strings.Join(labels, "\n")
}

func (r *Request) callSummary() string {
	if len(r.Calls) == 1 {
		return r.Calls[0].String()
	}

	var calls []string
	for _, call := range r.Calls {
		calls = append(calls, call.String())
	}
	return fmt.Sprintf("%d calls: %s", len(calls), strings.Join(calls, ", "))
}

// plainName matches the names that are safe to display unquoted. Any other name could imitate arguments.
var plainName = regexp.MustCompile(`^[\w.:/-]+$`)

// AddCall adds a pending tool call, escaped for display.
func (r *Request) AddCall(name string, arguments gjson.Result) {
	if !plainName.MatchString(name) {
		name = strconv.QuoteToASCII(name)
	}

	r.Calls = append(r.Calls, Call{Name: name, Arguments: FormatJSON(cmp.Or(arguments.Raw, "{}"))})
}

// AddNote adds a value as a note, unless it is missing, null or an empty string.
func (r *Request) AddNote(value gjson.Result) {
	if text := FormatValue(value); text != "" {
		r.Notes = append(r.Notes, text)
	}
}

// FormatValue returns a string verbatim, null as "", and any other value as JSON.
func FormatValue(value gjson.Result) string {
	if value.Type == gjson.String || value.Type == gjson.Null {
		return value.Str
	}
	return FormatJSON(value.Raw)
}

// FormatJSON returns JSON on a single line, with invisible characters escaped.
func FormatJSON(raw string) string {
	var compact bytes.Buffer
	if err := json.Compact(&compact, []byte(raw)); err == nil {
		raw = compact.String()
	}

	var escaped strings.Builder
	for _, char := range raw {
		if unicode.IsPrint(char) {
			escaped.WriteRune(char)
			continue
		}

		for _, unit := range utf16.AppendRune(nil, char) {
			fmt.Fprintf(&escaped, `\u%04x`, unit)
		}
	}

	return escaped.String()
}

// JoinJSON returns the JSON values as an array, or "" if there are none.
func JoinJSON(values []string) string {
	if len(values) == 0 {
		return ""
	}
	return "[" + strings.Join(values, ",") + "]"
}

// NonEmptyStrings converts the elements of a JSON array to strings, omitting empty ones.
func NonEmptyStrings(array gjson.Result) []string {
	var texts []string
	for _, element := range array.Array() {
		if text := element.String(); text != "" {
			texts = append(texts, text)
		}
	}
	return texts
}

// FirstMember returns the first of the named members that an object has.
func FirstMember(object gjson.Result, names ...string) gjson.Result {
	for _, name := range names {
		if member := object.Get(name); member.Exists() {
			return member
		}
	}
	return gjson.Result{}
}
