// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package compose

import (
	"cmp"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"golang.org/x/text/language"
	"golang.org/x/text/message"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
)

// This file checks the values of a form against the agent's JSON Schema. That schema is untrusted, so a field whose
// schema is invalid, large or still has a reference is left for the agent to check.

const maxFieldSchemaBytes = 16 << 10

// referenceKeyword matches in what json.Marshal writes. A few nested references make validation take exponential time.
var referenceKeyword = regexp.MustCompile(`"\$(ref|dynamicRef|recursiveRef)":`)

// Encode is like [forms.Request.Encode], and also refuses a value that the agent's schema doesn't allow.
func (q *Question) Encode(answer forms.Answer) (v1alpha1.MessageTemplate, error) {
	reply, err := q.Request.Encode(answer)
	if err != nil {
		return reply, err
	}

	for _, field := range q.Fields {
		if problem := checkField(field, q.EnteredValues(answer, field)); problem != "" {
			err = errors.Join(err, forms.AnswerError("field "+field.Name, problem, "correct it"))
		}
	}
	if err != nil {
		return reply, err
	}

	return reply, CheckTexts(reply)
}

// FieldProblem says why the agent's form doesn't allow an answer's input for a field. It is empty if the form does.
func FieldProblem(answer forms.Answer, field forms.Field) string {
	texts := slices.DeleteFunc(slices.Clone(answer.Values[field.Name]), func(text string) bool { return text == "" })
	if len(texts) == 0 && field.IsRequiredFor(answer.Decision) {
		return "it needs a value"
	}

	values, err := field.ParseValues(texts)
	if err != nil {
		return describeType(field)
	}
	return checkField(field, values)
}

func describeType(field forms.Field) string {
	names := map[string]string{"integer": "a whole number", "number": "a number", "object": "a JSON object"}
	return "it needs " + cmp.Or(names[field.Type], "a value of type "+field.Type)
}

// checkField returns the first rule that the values violate, or "".
func checkField(field forms.Field, values []any) string {
	if len(values) == 0 {
		return ""
	}

	valueSchema, listSchema := field.Schemas()
	if problem := findViolation(field, compileSchema(listSchema), values); problem != "" {
		return problem
	}

	schema := compileSchema(valueSchema)
	for _, value := range values {
		if problem := findViolation(field, schema, value); problem != "" {
			return problem
		}
	}
	return ""
}

// compileSchema returns nil for a schema that isn't checked. It omits an array's items, which have their own schema.
func compileSchema(source string) *jsonschema.Schema {
	var document map[string]any
	if len(source) > maxFieldSchemaBytes || json.Unmarshal([]byte(source), &document) != nil {
		return nil
	}
	delete(document, "items")

	normalized, _ := json.Marshal(document) // can't fail for what was just decoded
	if referenceKeyword.Match(normalized) {
		return nil
	}

	const location = "urn:field"
	compiler := jsonschema.NewCompiler()
	compiler.UseLoader(jsonschema.SchemeURLLoader{}) // the default loader would read the file that $schema names
	compiler.AssertFormat()
	if compiler.AddResource(location, document) != nil {
		return nil
	}

	schema, _ := compiler.Compile(location) // nil if the schema is invalid
	return schema
}

// formatExamples describes the formats of JSON Schema that are easy to type in another way.
var formatExamples = map[string]string{
	"date":      "a date such as 2026-12-31",
	"time":      "a time such as 14:30:00+01:00",
	"date-time": "a date and time such as 2026-12-31T14:30:00+01:00",
}

// findViolation returns the first rule that a value violates, or "". The schema may be nil.
func findViolation(field forms.Field, schema *jsonschema.Schema, value any) string {
	if schema == nil {
		return ""
	}

	var instance any
	encoded, _ := json.Marshal(value) // strings and valid JSON
	if json.Unmarshal(encoded, &instance) != nil {
		return "a number is out of range"
	}

	violation, isInvalid := errors.AsType[*jsonschema.ValidationError](schema.Validate(instance))
	if !isInvalid {
		return ""
	}

	for len(violation.Causes) > 0 {
		violation = violation.Causes[0]
	}

	keyword := strings.Join(violation.ErrorKind.KeywordPath(), "/")
	if keyword == "type" {
		return describeType(field)
	}
	if example := formatExamples[field.Keyword("format")]; keyword == "format" && example != "" {
		return "the form asks for " + example
	}
	if limit := field.Limit(keyword); limit != "" {
		return "the form asks for " + limit
	}

	rule := violation.ErrorKind.LocalizedString(message.NewPrinter(language.English))
	return "the form doesn't allow this (" + rule + ")"
}
