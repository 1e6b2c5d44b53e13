// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package native

import (
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
)

// maxFlatSchemaBytes limits the untrusted JSON that the manager parses as a candidate schema on every poll.
const maxFlatSchemaBytes = 64 << 10

// schemaMembers are the data and metadata keys that may hold a JSON Schema. MCP uses requestedSchema.
var schemaMembers = []string{
	"schema", "requestedSchema", "inputSchema", "input_schema", "responseSchema", "response_schema", "form",
}

var scalarTypes = []string{"string", "number", "integer", "boolean"}

// flatSchema is the framework-independent fallback for a JSON Schema of strings, numbers, booleans and enums. The reply
// has the values both as text and as a data part.
type flatSchema struct{}

func (flatSchema) Filename() string { return "input-schema.json" }

func (flatSchema) Find(q *forms.Question) string {
	for _, part := range q.Parts {
		if _, schema := findFlatSchema(part.Data); schema.Exists() {
			return q.Consume(part)
		}
	}

	// Keep only the schema, because the rest of the metadata may change between polls.
	_, schema := findFlatSchema(q.Metadata)
	return schema.Raw
}

func (flatSchema) Read(stored gjson.Result) forms.Request {
	member, schema := findFlatSchema(stored)
	if !schema.Exists() {
		return forms.Request{}
	}

	request := forms.ParseSchema(schema)
	request.AddNote(schema.Get("description"))
	if member != "" {
		addSiblingNotes(request, stored, member)
	}

	request.CheckText = func(string) error { return nil }
	request.Encoder = func(answer *forms.Answer) error {
		// Text that can't fill the form is passed through, since nothing indicates that the agent accepts only data.
		if answer.IsTextOnly() && (request.Approval || len(request.Fields) > 1) {
			return answer.PrependTextParts()
		}
		return encodeAsTextAndData(request, answer)
	}
	return request.WithoutCommentField()
}

// encodeAsTextAndData repeats the data part as text, because an agent may ask with a schema and read only text. The
// sample adk_expense_reimbursement in https://github.com/a2aproject/a2a-samples does.
func encodeAsTextAndData(s *forms.SchemaRequest, answer *forms.Answer) error {
	reason := answer.Text
	if err := s.EncodeAsData(answer); err != nil {
		return err
	}

	// An agent that searches the text for "approve" would take {"approved":false} for a yes.
	if answer.Decision == forms.Reject {
		answer.Text = reason
		return answer.PrependTextParts()
	}

	values := string(answer.Message.Parts[0].Data.Raw)
	answer.Message.Parts = slices.Insert(answer.Message.Parts, 0, v1alpha1.Part{Text: &values})
	return nil
}

// addSiblingNotes adds the members next to the schema as notes, because they may affect the user's decision.
func addSiblingNotes(s *forms.SchemaRequest, parent gjson.Result, schemaMember string) {
	var details []string
	for name, value := range parent.ForEach {
		if name.Str == schemaMember {
			continue
		}

		if name.Str == "message" || name.Str == "instructions" {
			s.AddNote(value)
		} else {
			details = append(details, name.Str+": "+forms.FormatValue(value))
		}
	}

	if len(details) > 0 {
		s.Notes = append(s.Notes, strings.Join(details, "\n"))
	}
}

// findFlatSchema searches a value and its schemaMembers for a flat schema. member is empty if the value itself is one.
func findFlatSchema(value gjson.Result) (member string, schema gjson.Result) {
	if isFlatSchema(value) {
		return "", value
	}

	for name, candidate := range value.ForEach {
		if slices.Contains(schemaMembers, name.Str) && isFlatSchema(candidate) {
			return name.Str, candidate
		}
	}

	return "", gjson.Result{}
}

func isFlatSchema(value gjson.Result) bool {
	if len(value.Raw) > maxFlatSchemaBytes {
		return false
	}
	if value.Get("type").Str != "object" || !value.Get("properties").IsObject() {
		return false
	}

	request := forms.ParseSchema(value)
	for _, field := range request.Fields {
		if !slices.Contains(scalarTypes, field.Type) && len(field.Choices) == 0 {
			return false
		}
	}

	return request.HasProperties()
}
