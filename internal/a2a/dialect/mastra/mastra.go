// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package mastra reads the questions of Mastra.
package mastra

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
)

// Dialect is that of Mastra.
type Dialect struct{ dialect.Plain }

// Vocabulary implements [dialect.Dialect].
func (Dialect) Vocabulary() dialect.Vocabulary {
	return dialect.Vocabulary{Forms: []forms.Form{form{}}}
}

// bookkeeping lists the members of a suspended tool call that can change while the question stays the same.
var bookkeeping = []string{"updatedAt", "usage", "providerMetadata", "resumeSchema"}

// form implements the suspended runs of Mastra 1.85. A run is suspended when a tool requires approval or calls
// suspend(). It resumes on a data part that matches resumeSchema.
type form struct{}

func (form) Filename() string { return "mastra-suspension.json" }

func (form) Find(q *forms.Question) string {
	for _, part := range q.Parts {
		payload := part.Data.Get("suspendPayload")
		if !payload.IsObject() {
			continue
		}

		// If the part has members that the request doesn't cover, leave it to be stored as well.
		uncovered := part.Data.Map()
		delete(uncovered, "suspendPayload")
		delete(uncovered, "resumeSchema")
		if len(uncovered) == 0 {
			q.Consume(part)
		}

		resumeSchema := cmp.Or(part.Data.Get("resumeSchema").Raw, "null")
		return `{"suspendPayload":` + withoutBookkeeping(payload) + `,"resumeSchema":` + resumeSchema + "}"
	}

	return ""
}

// withoutBookkeeping returns a suspend payload as JSON, omitting bookkeeping if the payload is a tool call.
func withoutBookkeeping(payload gjson.Result) string {
	isToolCall := payload.Get("toolCallId").Exists()

	var members []string
	for name, value := range payload.ForEach {
		if isToolCall && slices.Contains(bookkeeping, name.Str) {
			continue
		}
		members = append(members, name.Raw+":"+value.Raw)
	}

	return "{" + strings.Join(members, ",") + "}"
}

func (form) Read(stored gjson.Result) forms.Request {
	// Mastra sends the schema as a JSON-encoded string.
	schema := gjson.Parse(stored.Get("resumeSchema").String())
	request := forms.ParseSchema(schema)

	payload := stored.Get("suspendPayload")
	if tool := payload.Get("toolName"); tool.Exists() {
		request.AddCall(tool.Str, payload.Get("args"))
		request.AddNote(payload.Get("suspendPayload"))
	} else {
		request.AddNote(payload)
	}

	request.Encoder = request.EncodeAsData
	if !request.HasProperties() {
		field := forms.ParseField("value", schema, nil)
		request.Encoder = encodeText
		request.TakesAnyValue = field.IsUntyped()
		if !request.TakesAnyValue {
			request.CheckText = func(text string) error { return checkText(field, text) }
		}
	}
	return request.WithoutCommentField()
}

// checkText refuses a text that isn't of the schema's type, which would fail the task.
func checkText(f forms.Field, text string) error {
	if f.Multiple || text == "" {
		return nil
	}

	_, err := f.ParseValues([]string{text})
	return err
}

// encodeText encodes the answer as text, which Mastra parses as JSON. A data part could only carry an object.
func encodeText(answer *forms.Answer) error {
	// The tool would treat the string "reject" as true.
	if answer.Decision != "" {
		return forms.AnswerError("decision", "the agent doesn't say how to approve", "provide a value or data")
	}

	return answer.PrependTextParts()
}
