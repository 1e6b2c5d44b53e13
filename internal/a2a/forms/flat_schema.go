// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms

import (
	"slices"
	"strings"

	"github.com/tidwall/gjson"
)

// schemaMembers are the names under which agents put a JSON Schema into data or metadata. MCP uses requestedSchema.
var schemaMembers = []string{
	"schema", "requestedSchema", "inputSchema", "input_schema", "responseSchema", "response_schema", "form",
}

// flatSchema is a JSON Schema of strings, numbers, booleans and enums that no framework's form wraps. The reply is a
// data part with the values.
type flatSchema struct{}

func (flatSchema) Filename() string { return "input-schema.json" }

func (flatSchema) Find(q *Question) string {
	for _, part := range q.Parts {
		if _, schema := findFlatSchema(part.Data); schema.Exists() {
			return q.consume(part)
		}
	}
	_, schema := findFlatSchema(q.Metadata) // the other metadata may change between two polls
	return schema.Raw
}

// findFlatSchema returns the value if it is a flat schema, or else its member that is one, with the member's name.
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
	if len(value.Raw) > maxFlatSchemaBytes || value.Get("type").Str != "object" || !value.Get("properties").IsObject() {
		return false
	}
	s := readSchema(value)
	return (s.IsApproval || len(s.Fields) > 0) && !slices.ContainsFunc(s.Fields, func(f Field) bool {
		return !slices.Contains([]string{"string", "number", "integer", "boolean"}, f.Type) && len(f.Choices) == 0
	})
}

// Read shows the members beside the schema as notes, because a person may decide on them.
func (flatSchema) Read(request gjson.Result) Request {
	member, value := findFlatSchema(request)
	if !value.Exists() {
		return Request{}
	}
	s := readSchema(value)
	s.addNote(value.Get("description"))
	var others []string
	for name, other := range request.ForEach {
		switch {
		case member == "", name.Str == member:
		case name.Str == "message", name.Str == "instructions":
			s.addNote(other)
		default:
			others = append(others, name.Str+": "+formatValue(other))
		}
	}
	if len(others) > 0 {
		s.Notes = append(s.Notes, strings.Join(others, "\n"))
	}
	s.encode = func(a *Answer) error {
		if a.Decision == "" && len(a.Values) == 0 && a.Text != "" && (s.IsApproval || len(s.Fields) > 1) {
			return a.addWords() // nothing says that this agent takes only data
		}
		input, err := s.readObject(a, nil)
		if err != nil {
			return err
		}
		return a.sendOnlyData(nil, input)
	}
	return s.withoutCommentField()
}
