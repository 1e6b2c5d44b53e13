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
)

// Schemas are untrusted, and the manager parses them on every poll. Many short references to one long definition would
// amplify that work, so reference resolution is bounded.
const (
	// maxDefinitionBytes is the size of the largest definition that a $ref resolves to.
	maxDefinitionBytes = 4 << 10
	// maxResolvedProperties is the number of properties after which references are no longer resolved.
	maxResolvedProperties = 100
)

var (
	// ApprovalName matches the boolean properties that a Decision sets. For others, such as "cancel", true may mean no.
	ApprovalName = regexp.MustCompile(`(?i)^(approved?|confirm(ed)?|accept(ed)?)$`)
	// commentName matches the string properties that receive the text accompanying a Decision.
	commentName = regexp.MustCompile(`(?i)^(reason|comment|feedback)$`)
)

// SchemaRequest is a request for an object described by a JSON Schema. Only required properties, types and choices are
// checked here, because the manager encodes replies too. The plugin and the web UI also check [Field.Schemas].
type SchemaRequest struct {
	Request

	// decisionProperty is the property that receives Answer.Decision, if any.
	decisionProperty string
	// commentProperty is the property that receives Answer.Text, if any.
	commentProperty string
}

// ParseSchema returns a request with a field for each property, except the one that holds the decision.
func ParseSchema(schema gjson.Result) *SchemaRequest {
	required := map[string]int{}
	for i, name := range NonEmptyStrings(schema.Get("required")) {
		required[name] = i
	}
	definitions := FirstMember(schema, "$defs", "definitions").Map()

	request := &SchemaRequest{}
	for name, property := range schema.Get("properties").ForEach {
		if len(request.Fields) == maxResolvedProperties {
			definitions = nil
		}

		field := ParseField(name.Str, property, definitions)
		field.Title = cmp.Or(property.Get("title").Str, field.Name)
		field.schema.position, field.Required = required[field.Name]

		if !request.Approval && field.IsSingleBoolean() && ApprovalName.MatchString(field.Name) {
			request.Approval = true
			request.decisionProperty = field.Name
			continue
		}

		freeText := field.Type == "string" && len(field.Choices) == 0
		if freeText && commentName.MatchString(field.Name) {
			request.commentProperty = field.Name
		}
		request.Fields = append(request.Fields, field)
	}

	return request
}

// ParseField converts a schema property to a field. definitions holds the $ref targets by name, and may be nil.
func ParseField(name string, property gjson.Result, definitions map[string]gjson.Result) Field {
	field := Field{
		Name:  name,
		Label: cmp.Or(property.Get("description").Str, property.Get("title").Str),
	}

	field.schema.declared = property.Raw
	property = resolveProperty(property, definitions)
	if property.Get("type").Str == "array" {
		field.Multiple = true
		field.schema.list = property.Raw
		property = resolveProperty(property.Get("items"), definitions)
	}
	field.schema.value = property.Raw

	choices := property.Get("enum")
	if !choices.Exists() {
		choices = FirstMember(property, "oneOf", "anyOf").Get("#.const")
	}
	field.Choices = NonEmptyStrings(choices)

	// An optional value has several types, such as string and null. Use the first that isn't null.
	field.Type = cmp.Or(
		property.Get("type").Str,
		property.Get(`type.#(!="null")`).Str,
		property.Get(`anyOf.#(type!="null").type`).Str,
	)
	if field.Type == "" && choices.Get("0").Type == gjson.String {
		field.Type = "string"
	}
	if field.Type == "boolean" {
		field.Choices = []string{"true", "false"}
	}

	return field
}

// resolveProperty follows the anyOf and $ref indirections that Pydantic and Zod generate for optional values and enums.
func resolveProperty(property gjson.Result, definitions map[string]gjson.Result) gjson.Result {
	options := property.Get("anyOf").Array()
	if len(options) == 2 && options[1].Get("type").Str == "null" {
		property = options[0]
	}

	reference := property.Get("$ref").Str
	if reference == "" {
		return property
	}

	name := reference[strings.LastIndex(reference, "/")+1:]
	definition, ok := definitions[name]
	if !ok || len(definition.Raw) > maxDefinitionBytes {
		return property
	}
	return definition
}

// IsSingleBoolean reports whether the field takes one boolean.
func (f Field) IsSingleBoolean() bool {
	return f.Type == "boolean" && !f.Multiple
}

// IsUntyped reports whether the field has neither a type nor choices.
func (f Field) IsUntyped() bool {
	return f.Type == "" && len(f.Choices) == 0
}

// HasProperties reports whether the schema describes an object with any property.
func (s *SchemaRequest) HasProperties() bool {
	return s.Approval || len(s.Fields) > 0
}

// EncodeAsData encodes the answer as a single data part that matches the schema.
func (s *SchemaRequest) EncodeAsData(answer *Answer) error {
	input, err := s.PropertyValues(answer, nil)
	if err != nil {
		return err
	}
	return answer.SetDataParts(nil, input)
}

// PropertyValues returns the properties that an answer sets. It clears answer.Text if the text becomes one of them.
// handwritten holds the properties that the user supplied as a data part, and may be nil.
func (s *SchemaRequest) PropertyValues(answer *Answer, handwritten *apiextensionsv1.JSON) (Object, error) {
	decided := answer.Decision != ""
	if s.Approval && !decided && !HasMember(handwritten, s.decisionProperty) {
		return nil, ErrNoDecision
	}

	hasComment := decided && answer.Text != ""
	acceptsComment := s.commentProperty != "" && len(answer.Values[s.commentProperty]) == 0
	if hasComment && acceptsComment {
		answer.Values[s.commentProperty] = []string{answer.Text}
		answer.Text = ""
	}

	input, err := s.FieldValues(answer, handwritten)
	if err != nil {
		return nil, err
	}
	if s.Approval && decided {
		input[s.decisionProperty] = answer.Decision == Approve
	}

	isEmptyOnPurpose := answer.Explicit && answer.Text == ""
	if len(input) == 0 && handwritten == nil && !isEmptyOnPurpose {
		return nil, AnswerError("reply", "the agent asks for structured input",
			"provide the fields' values, or a data part")
	}
	return input, nil
}

// WithoutCommentField returns the request without an approval's optional comment field, which Answer.Text fills.
func (s *SchemaRequest) WithoutCommentField() Request {
	request := s.Request
	request.Fields = slices.DeleteFunc(slices.Clone(request.Fields), func(field Field) bool {
		return s.Approval && field.Name == s.commentProperty && !field.Required
	})

	return request
}
