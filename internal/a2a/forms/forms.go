// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package forms knows how each framework asks for an approval or for values, and which reply it needs.
//
// The manager finds the request in a question, and stores it as a part, which the question's digest covers. The plugin
// reads that part, shows it, and encodes a person's answer. docs/contributing/development.md says how to add a form.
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
)

// Form is one framework's way to ask for an approval or for values.
type Form interface {
	// Filename names the request among the stored parts of a question.
	Filename() string
	// Find returns the request in a question as JSON; empty if the question has another form. The question's digest
	// covers the request. So the request must include everything that a person decides on, and nothing that changes
	// between two polls.
	Find(q *Question) string
	// Read interprets what Find returned. If the request is malformed or of an unknown type, it returns a Request
	// without an encode function.
	Read(request gjson.Result) Request
}

// All lists the forms in the order in which they are tried. The first form that finds a request applies.
var All = []Form{kagent{}, structuredInput{}, adk{}, mastra{}, strands{}, langGraph{}, flatSchema{}}

// ByFilename returns the form that stores its request under a name; nil if there is none.
func ByFilename(name string) Form {
	for _, form := range All {
		if form.Filename() == name {
			return form
		}
	}
	return nil
}

// Question is the status message and the last artifact of a task that waits for input.
type Question struct {
	// Metadata and Parts are those of the state's message.
	Metadata gjson.Result
	Parts    []Part
	// Artifact has the parts of the task's last artifact, and ArtifactName its name.
	Artifact     []Part
	ArtifactName string
	// Replaced is the data of the parts that the request stands for. These parts are neither stored nor shown.
	Replaced []string
}

// Part is a data part.
type Part struct{ Data, Metadata gjson.Result }

// consume returns a part's data, and marks the part as covered by the request, so that it isn't stored twice.
func (q *Question) consume(p Part) string {
	q.Replaced = append(q.Replaced, p.Data.Raw)
	return p.Data.Raw
}

// Request is what a form asks for. It is empty for a plain question, whose reply is a text.
type Request struct {
	// IsApproval says that the reply needs a Decision.
	IsApproval bool
	// Calls are the tool calls that wait for the reply. A decision approves or rejects all of them.
	Calls []Call
	// Fields are the values that the agent asks for.
	Fields []Field
	// Notes are texts of the request to show to the person, such as a hint.
	Notes []string

	// extension is the URI of the extension that the agent asks through, if any.
	extension string
	// encode adds the reply to a.Message.
	encode func(a *Answer) error
}

// Call is a tool call. Its members have one line each, and no invisible characters.
type Call struct {
	Name string
	// Arguments are JSON.
	Arguments string
}

func (c Call) String() string { return c.Name + " " + c.Arguments }

// Argument is one argument of a call. Neither field has characters that a reader wouldn't see.
type Argument struct{ Name, Value string }

// ListArguments returns the members of the call's arguments. Values are JSON, so that "0" and 0 look different.
// Arguments that aren't an object are one entry without a name.
func (c Call) ListArguments() (list []Argument) {
	arguments := gjson.Parse(c.Arguments)
	if !arguments.IsObject() {
		return []Argument{{Value: c.Arguments}}
	}
	for name, value := range arguments.ForEach {
		if plainName.MatchString(name.Str) {
			name.Raw = name.Str
		}
		list = append(list, Argument{name.Raw, value.Raw})
	}
	return list
}

// Field is a value that the agent asks for.
type Field struct {
	// Name is the key in Answer.Values: a property's name, or a question's position from 1.
	Name string
	// Title is the short name of a schema's property; empty for a field of another origin.
	Title string
	// Label is the agent's question or description. It may be empty.
	Label string
	// Type is a JSON Schema type. Values of other types than string are written as JSON.
	Type string
	// Choices are the allowed values. Without choices, any value is allowed.
	Choices []string
	// IsMultiple says that the field takes several values.
	IsMultiple bool
	IsRequired bool
}

// plainName matches the tool names that are safe to show without quotes. Other names could imitate arguments.
var plainName = regexp.MustCompile(`^[\w.:/-]+$`)

func (r *Request) addCall(name string, arguments gjson.Result) {
	if !plainName.MatchString(name) {
		name = strconv.QuoteToASCII(name)
	}
	r.Calls = append(r.Calls, Call{Name: name, Arguments: formatJSON(cmp.Or(arguments.Raw, "{}"))})
}

// addNote adds a text as it is, and any other value as JSON.
func (r *Request) addNote(value gjson.Result) {
	if text := formatValue(value); text != "" {
		r.Notes = append(r.Notes, text)
	}
}

func formatValue(value gjson.Result) string {
	if value.Type == gjson.String || value.Type == gjson.Null {
		return value.Str
	}
	return formatJSON(value.Raw)
}

// formatJSON returns JSON in one line. It escapes the characters that a reader wouldn't see.
func formatJSON(raw string) string {
	var compact bytes.Buffer
	if json.Compact(&compact, []byte(raw)) == nil {
		raw = compact.String()
	}
	var out strings.Builder
	for _, r := range raw {
		if unicode.IsPrint(r) {
			out.WriteRune(r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&out, `\u%04x`, unit)
		}
	}
	return out.String()
}

// TextWithNotes returns the text of a question, followed by those notes of the request that it lacks.
func (r *Request) TextWithNotes(text string) string {
	lines := []string{text}
	for _, note := range r.Notes {
		if !strings.Contains(text, note) {
			lines = append(lines, note)
		}
	}
	return strings.Trim(strings.Join(lines, "\n"), "\n")
}

// Describe returns a question for people. The calls and their number come first, where the agent's text can't imitate
// them or push them out of a preview.
func (r *Request) Describe(text string) string {
	var calls, labels []string
	for _, call := range r.Calls {
		calls = append(calls, call.String())
	}
	for _, field := range r.Fields {
		labels = append(labels, cmp.Or(field.Label, field.Name))
	}
	text = cmp.Or(r.TextWithNotes(text), strings.Join(labels, "\n"))
	list := strings.Join(calls, ", ")
	if len(calls) > 1 {
		list = fmt.Sprintf("%d calls: %s", len(calls), list)
	}
	switch {
	case len(calls) == 0:
		return text
	case r.IsApproval:
		return strings.TrimSpace("Approve " + list + "?\n" + text)
	}
	return strings.TrimSpace("Input for " + list + ":\n" + text)
}

// joinJSON returns a JSON array of the values; empty if there are none.
func joinJSON(values []string) string {
	if len(values) == 0 {
		return ""
	}
	return "[" + strings.Join(values, ",") + "]"
}

func listTexts(list gjson.Result) []string {
	var texts []string
	for _, element := range list.Array() {
		if text := element.String(); text != "" {
			texts = append(texts, text)
		}
	}
	return texts
}
