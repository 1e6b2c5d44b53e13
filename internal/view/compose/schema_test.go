// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package compose

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/internal/a2a/frameworks"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// askFor returns a question whose form has the one property x.
func askFor(property string) *Question {
	schema := `{"type":"object","$defs":{"Small":{"type":"integer","maximum":3}},"properties":{"x":` + property + `}}`
	return &Question{Request: forms.Read(frameworks.FormByFilename("structured-input-v1.json"), []byte(`{"schema":`+schema+`}`))}
}

func enter(values ...string) forms.Answer {
	return forms.Answer{Values: map[string][]string{"x": values}}
}

func TestAValueThatViolatesItsSchemaIsRefused(t *testing.T) {
	tests := map[string]struct {
		property string
		answer   forms.Answer
		want     string
	}{
		"a number above the maximum": {property: `{"type":"number","maximum":10}`, answer: enter("99"), want: "at most 10"},
		"a text as the only value":   {property: `{"type":"number","maximum":10}`, answer: forms.Answer{Text: "99"}, want: "at most 10"},
		"a fraction for an integer":  {property: `{"type":"integer"}`, answer: enter("1.5"), want: "a whole number"},
		"a number beyond 64 bits":    {property: `{"type":"number","maximum":10}`, answer: enter("1e999999999"), want: "out of range"},
		"a day that doesn't exist":   {property: `{"type":"string","format":"date"}`, answer: enter("2026-02-30"), want: "date"},
		"an optional definition":     {property: `{"anyOf":[{"$ref":"#/$defs/Small"},{"type":"null"}]}`, answer: enter("4"), want: "at most 3"},
		"an item of a list":          {property: `{"type":"array","items":{"$ref":"#/$defs/Small"}}`, answer: enter("1", "4"), want: "at most 3"},
		"too many items":             {property: `{"type":"array","maxItems":1}`, answer: enter("1", "2"), want: "at most 1 values"},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			_, err := askFor(tc.property).Encode(tc.answer)

			assert.Contains(t, "the error", fmt.Sprint(err), "field x", tc.want)
		})
	}
}

func TestASchemaThatCannotBeCheckedIsLeftToTheAgent(t *testing.T) {
	path := filepath.Join(t.TempDir(), "schema.json")
	if err := os.WriteFile(path, []byte(`{"$schema":"https://json-schema.org/draft/2020-12/schema","maxLength":1}`), 0o600); err != nil {
		t.Fatal(err)
	}

	tests := map[string]string{
		"a reference to a file isn't followed":   fmt.Sprintf(`{"type":"string","allOf":[{"$ref":"file://%s"}]}`, path),
		"a metaschema in a file isn't read":      fmt.Sprintf(`{"type":"string","maxLength":1,"$schema":"file://%s"}`, path),
		"a nested reference isn't followed":      `{"type":"string","$defs":{"a":{"maxLength":1}},"allOf":[{"\u0024ref":"#/$defs/a"}]}`,
		"a pattern that Go can't compile passes": `{"type":"string","pattern":"^(?!x)"}`,
	}

	for name, property := range tests {
		t.Run(name, func(t *testing.T) {
			_, err := askFor(property).Encode(enter("long"))

			assert.Same(t, "the error", err, nil)
		})
	}
}

func TestOptionalFieldsAreLeftEmptyOnlyOnPurpose(t *testing.T) {
	schema := `{"schema":{"type":"object","properties":{"x":{"type":"string"},"y":{"type":"string"}}}}`
	q := &Question{Request: forms.Read(frameworks.FormByFilename("structured-input-v1.json"), []byte(schema))}

	_, emptyErr := q.Encode(forms.Answer{Explicit: true})
	_, textErr := q.Encode(forms.Answer{Explicit: true, Text: "a value for neither field"})

	assert.Same(t, "the error without input", emptyErr, nil)
	assert.Contains(t, "the error for a text", fmt.Sprint(textErr), "structured input")
}
