// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms

import (
	"slices"
	"strings"

	"github.com/tidwall/gjson"
)

// maxUnionDepth is enough for an optional union of references. Each level reads the schema once more.
const maxUnionDepth = 3

// ParseValueField converts the schema of a whole answer to a field. A union of models has no type of its own, but
// doesn't take just any value either.
func ParseValueField(name string, schema gjson.Result) Field {
	field := ParseField(name, schema, nil)
	if !field.IsUntyped() {
		return field
	}

	definedTypes := map[string]string{}
	for name, definition := range FirstMember(schema, "$defs", "definitions").ForEach {
		definedTypes[name.Str] = definition.Get("type").Str
	}

	types := alternativeTypes(schema, definedTypes, maxUnionDepth)
	if slices.Contains(types, "object") && !slices.Contains(types, "boolean") {
		field.Type = "object"
	}
	return field
}

// alternativeTypes returns the types that a schema allows. definedTypes holds those of the $ref targets by name.
func alternativeTypes(schema gjson.Result, definedTypes map[string]string, depth int) []string {
	if reference := schema.Get("$ref").Str; reference != "" {
		return []string{definedTypes[reference[strings.LastIndex(reference, "/")+1:]]}
	}

	types := []string{schema.Get("type").Str}
	if depth == 0 {
		return types
	}

	for _, alternative := range FirstMember(schema, "oneOf", "anyOf", "allOf").Array() {
		types = append(types, alternativeTypes(alternative, definedTypes, depth-1)...)
	}
	return types
}
