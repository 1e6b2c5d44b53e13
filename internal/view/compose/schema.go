// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package compose

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"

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
			return reply, fmt.Errorf("field %s: the agent's form doesn't allow this (%s); correct it", field.Name, problem)
		}
	}

	return reply, CheckTexts(reply)
}

// checkField returns the first rule that the values violate, or "".
func checkField(field forms.Field, values []any) string {
	if len(values) == 0 {
		return ""
	}

	valueSchema, listSchema := field.Schemas()
	if problem := findViolation(compileSchema(listSchema), values); problem != "" {
		return problem
	}

	schema := compileSchema(valueSchema)
	for _, value := range values {
		if problem := findViolation(schema, value); problem != "" {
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

// findViolation returns the first rule that a value violates, or "". The schema may be nil.
func findViolation(schema *jsonschema.Schema, value any) string {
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
	return violation.ErrorKind.LocalizedString(message.NewPrinter(language.English))
}
