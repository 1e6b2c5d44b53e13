// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/util/sets"
)

// An agent may be hostile, and the manager reads its schema in each poll. A short reference can repeat a long
// definition, so only the first properties get theirs.
const maxFlatSchemaBytes, maxDefinitionBytes, maxResolvedProperties = 64 << 10, 4 << 10, 100

// approvalName matches the boolean properties that a Decision sets. For others, such as "cancel", true may mean no.
var approvalName = regexp.MustCompile(`(?i)^(approved?|confirm(ed)?|accept(ed)?)$`)

// commentName matches the string properties that take the text beside a Decision.
var commentName = regexp.MustCompile(`(?i)^(reason|comment|feedback)$`)

// schema is a request for an object that a JSON Schema describes. Only required properties, types and choices are
// checked here. The agent validates the rest, and asks again if the input is invalid.
type schema struct {
	Request
	// decision and comment name the properties that take an answer's Decision and Text; empty if there is none.
	decision, comment string
}

// readSchema makes a field of each property, except for that of the decision.
func readSchema(value gjson.Result) *schema {
	s, required := &schema{}, sets.New(listTexts(value.Get("required"))...)
	definitions := value.Get("[$defs,definitions].0").Map()
	for name, property := range value.Get("properties").ForEach {
		if len(s.Fields) == maxResolvedProperties {
			definitions = nil
		}
		field := readField(name.Str, property, definitions)
		field.Title = cmp.Or(property.Get("title").Str, field.Name)
		field.IsRequired = required.Has(field.Name)
		if !s.IsApproval && field.Type == "boolean" && !field.IsMultiple && approvalName.MatchString(field.Name) {
			s.IsApproval, s.decision = true, field.Name
			continue
		}
		if field.Type == "string" && len(field.Choices) == 0 && commentName.MatchString(field.Name) {
			s.comment = field.Name
		}
		s.Fields = append(s.Fields, field)
	}
	return s
}

// readField reads a property. definitions are the targets of its $ref by name, and may be nil.
func readField(name string, property gjson.Result, definitions map[string]gjson.Result) Field {
	field := Field{Name: name, Label: cmp.Or(property.Get("description").Str, property.Get("title").Str)}
	property = resolveProperty(property, definitions)
	if field.IsMultiple = property.Get("type").Str == "array"; field.IsMultiple {
		property = resolveProperty(property.Get("items"), definitions)
	}
	choices := property.Get("enum")
	if !choices.Exists() {
		choices = property.Get("[oneOf,anyOf].0.#.const")
	}
	field.Choices = listTexts(choices)
	// An optional value has a list of types, such as string and null.
	field.Type = cmp.Or(property.Get("type").Str, property.Get(`type.#(!="null")`).Str,
		property.Get(`anyOf.#(type!="null").type`).Str)
	if field.Type == "" && choices.Get("0").Type == gjson.String {
		field.Type = "string"
	}
	if field.Type == "boolean" {
		field.Choices = []string{"true", "false"}
	}
	return field
}

// resolveProperty follows the indirections with which Pydantic and Zod write an optional value and an enum.
func resolveProperty(property gjson.Result, definitions map[string]gjson.Result) gjson.Result {
	if options := property.Get("anyOf").Array(); len(options) == 2 && options[1].Get("type").Str == "null" {
		property = options[0]
	}
	reference := property.Get("$ref").Str
	definition, isDefined := definitions[reference[strings.LastIndex(reference, "/")+1:]]
	if reference != "" && isDefined && len(definition.Raw) <= maxDefinitionBytes {
		return definition
	}
	return property
}

// readObject returns the properties that an answer sets. It removes the answer's text if that is one of them. given has
// the properties that the person wrote as data, and may be nil.
func (s *schema) readObject(a *Answer, given *apiextensionsv1.JSON) (object, error) {
	if s.IsApproval && a.Decision == "" && !hasMember(given, s.decision) {
		return nil, errNoDecision
	}
	if a.Decision != "" && a.Text != "" && s.comment != "" && len(a.Values[s.comment]) == 0 {
		a.Values[s.comment], a.Text = []string{a.Text}, ""
	}
	input, err := s.readValues(a, given)
	if err != nil {
		return nil, err
	}
	if s.IsApproval && a.Decision != "" {
		input[s.decision] = a.Decision == Approve
	}
	if len(input) == 0 && given == nil {
		return nil, refuse("reply", "the agent asks for structured input", "give the fields' values, or a data part")
	}
	return input, nil
}

// withoutCommentField returns the request without the field that the text beside a decision fills.
func (s *schema) withoutCommentField() Request {
	r := s.Request
	r.Fields = slices.DeleteFunc(slices.Clone(r.Fields), func(f Field) bool {
		return s.IsApproval && f.Name == s.comment && !f.IsRequired
	})
	return r
}
