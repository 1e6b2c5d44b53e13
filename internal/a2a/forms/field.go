// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/tidwall/gjson"
)

// This file reads what a schema says about a field beyond its type and choices. Only the plugin and the web UI need
// that, so it is read on demand, and not on each of the manager's polls.

// fieldSchema holds the parts of a JSON Schema that describe a field, as JSON.
type fieldSchema struct {
	// declared is the property as the agent wrote it.
	declared string
	// value describes one value, and list the array of a field that takes several. Their references are resolved.
	value string
	list  string
	// position is the field's index in the schema's list of required properties.
	position int
}

// hintWords maps a schema's keywords to the words around their value, in the order of display.
var hintWords = []struct{ keyword, before, after string }{
	{"format", "format: ", ""},
	{"minimum", "at least ", ""},
	{"exclusiveMinimum", "more than ", ""},
	{"maximum", "at most ", ""},
	{"exclusiveMaximum", "less than ", ""},
	{"multipleOf", "a multiple of ", ""},
	{"minLength", "at least ", " characters"},
	{"maxLength", "at most ", " characters"},
	{"pattern", "pattern: ", ""},
	{"minItems", "at least ", " values"},
	{"maxItems", "at most ", " values"},
}

// IsRequiredFor reports whether an answer with the decision, which may be empty, needs a value for the field. A
// rejection needs no property of a schema. It does need the result of another pending call, which ADK waits for.
func (f Field) IsRequiredFor(decision Decision) bool {
	isProperty := f.Title != ""
	return f.Required && (decision != Reject || !isProperty)
}

// Schemas returns the JSON Schema of one value, and that of the array if the field takes several. Each may be empty.
func (f Field) Schemas() (value, list string) {
	if f.IsUntyped() {
		return "", f.schema.list
	}
	return f.schema.value, f.schema.list
}

// Keyword returns what the field's schema specifies for a keyword such as maximum, or "".
func (f Field) Keyword(name string) string {
	for _, schema := range []string{f.schema.declared, f.schema.list, f.schema.value} {
		if value := gjson.Get(schema, name); value.Exists() {
			return FormatValue(value)
		}
	}
	return ""
}

// Hints returns the field's limits, format and default in words.
func (f Field) Hints() []string {
	var hints []string
	for _, words := range hintWords {
		if limit := f.Limit(words.keyword); limit != "" {
			hints = append(hints, limit)
		}
	}

	if value := f.Keyword("default"); value != "" {
		hints = append(hints, "default: "+cmp.Or(f.ChoiceTitles()[value], value))
	}
	return hints
}

// Limit returns the hint for one keyword, such as "more than 0", or "" if there is none.
func (f Field) Limit(keyword string) string {
	for _, words := range hintWords {
		if words.keyword == keyword && f.Keyword(keyword) != "" {
			return words.before + f.Keyword(keyword) + words.after
		}
	}
	return ""
}

// ChoiceTitles returns the titles of the choices that have one, by choice. MCP's elicitation also uses enumNames.
func (f Field) ChoiceTitles() map[string]string {
	schema := gjson.Parse(f.schema.value)

	titles := map[string]string{}
	for _, option := range FirstMember(schema, "oneOf", "anyOf").Array() {
		titles[option.Get("const").String()] = option.Get("title").Str
	}

	names := schema.Get("enumNames").Array()
	for i, choice := range schema.Get("enum").Array() {
		if i < len(names) {
			titles[choice.String()] = names[i].Str
		}
	}

	return titles
}

// FieldsInAgentOrder returns the fields for display. A stored request has its properties sorted by name, to keep its
// digest stable. What remains of the agent's order is its list of required properties, so these come first.
func (r *Request) FieldsInAgentOrder() []Field {
	wasSorted := slices.IsSortedFunc(r.Fields, func(a, b Field) int { return strings.Compare(a.Name, b.Name) })
	if !wasSorted || len(r.Fields) == 0 || r.Fields[0].Title == "" {
		return r.Fields
	}

	rank := func(f Field) int {
		if f.Required {
			return f.schema.position
		}
		return math.MaxInt
	}
	return slices.SortedStableFunc(slices.Values(r.Fields), func(a, b Field) int { return cmp.Compare(rank(a), rank(b)) })
}

// EnteredValues returns the values that an answer gives a field, ready for json.Marshal. Encode must accept the answer.
func (r *Request) EnteredValues(answer Answer, field Field) []any {
	texts := slices.DeleteFunc(slices.Clone(answer.Values[field.Name]), func(text string) bool { return text == "" })

	takesText := len(r.Fields) == 1 && !r.Approval && !r.hasPayload(answer.Message)
	if takesText && len(texts) == 0 && answer.Text != "" {
		texts = []string{answer.Text}
	}

	values, _ := field.ParseValues(texts) // Encode has reported a wrong type
	return values
}
