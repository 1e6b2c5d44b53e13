// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"
)

// mastraBookkeeping lists the members of a suspended tool call that can change while the question stays the same.
var mastraBookkeeping = []string{"updatedAt", "usage", "providerMetadata", "resumeSchema"}

// mastra implements the suspended runs of Mastra 1.85. A run is suspended when a tool requires approval or calls
// suspend(). It resumes on a data part that matches resumeSchema.
type mastra struct{}

func (mastra) Filename() string { return "mastra-suspension.json" }

func (mastra) Find(q *Question) string {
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
			q.consume(part)
		}

		resumeSchema := cmp.Or(part.Data.Get("resumeSchema").Raw, "null")
		return `{"suspendPayload":` + withoutBookkeeping(payload) + `,"resumeSchema":` + resumeSchema + "}"
	}

	return ""
}

// withoutBookkeeping returns a suspend payload as JSON, omitting mastraBookkeeping if the payload is a tool call.
func withoutBookkeeping(payload gjson.Result) string {
	isToolCall := payload.Get("toolCallId").Exists()

	var members []string
	for name, value := range payload.ForEach {
		if isToolCall && slices.Contains(mastraBookkeeping, name.Str) {
			continue
		}
		members = append(members, name.Raw+":"+value.Raw)
	}

	return "{" + strings.Join(members, ",") + "}"
}

func (mastra) Read(stored gjson.Result) Request {
	// Mastra sends the schema as a JSON-encoded string.
	schema := gjson.Parse(stored.Get("resumeSchema").String())
	request := parseSchema(schema)

	payload := stored.Get("suspendPayload")
	if tool := payload.Get("toolName"); tool.Exists() {
		request.addCall(tool.Str, payload.Get("args"))
		request.addNote(payload.Get("suspendPayload"))
	} else {
		request.addNote(payload)
	}

	request.encode = request.encodeAsData
	if !request.hasProperties() {
		field := parseField("value", schema, nil)
		request.encode = encodeMastraText
		request.takesAnyValue = field.isUntyped()
		if !request.takesAnyValue {
			request.checkText = field.checkMastraText
		}
	}
	return request.withoutCommentField()
}

// checkMastraText refuses a text that isn't of the schema's type, which would fail the task.
func (f Field) checkMastraText(text string) error {
	if f.Multiple || text == "" {
		return nil
	}

	_, err := f.parseValues([]string{text})
	return err
}

// encodeMastraText encodes the answer as text, which Mastra parses as JSON. A data part could only carry an object.
func encodeMastraText(answer *Answer) error {
	// The tool would treat the string "reject" as true.
	if answer.Decision != "" {
		return answerError("decision", "the agent doesn't say how to approve", "provide a value or data")
	}

	return answer.prependTextParts()
}
