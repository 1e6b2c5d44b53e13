// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package expect

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"testing"
)

var matchCases = map[string]struct {
	pattern string
	value   string
	want    bool
}{
	"an object may have further members":        {`{"a":1}`, `{"b":[{}],"a":1}`, true},
	"an object needs each member":               {`{"a":1,"b":2}`, `{"a":1}`, false},
	"a nested object may have further members":  {`{"a":{"b":1}}`, `{"a":{"b":1,"c":2}}`, true},
	"an empty object matches only an empty one": {`{"errors":{}}`, `{"errors":{"a":1}}`, false},
	"an empty object matches an empty one":      {`{"errors":{}}`, `{"errors":{}}`, true},
	"a list's elements are patterns":            {`{"a":[{"b":1}]}`, `{"a":[{"b":1,"c":2}]}`, true},
	"a list has to be as long":                  {`{"a":[1]}`, `{"a":[1,1]}`, false},
	"a list has to be in order":                 {`{"a":[1,2]}`, `{"a":[2,1]}`, false},
	"null isn't a missing member":               {`{"a":null}`, `{}`, false},
	"numbers are compared as doubles":           {`{"a":17}`, `{"a":1.70e1}`, true},
	"a string isn't a number":                   {`{"a":"17"}`, `{"a":17}`, false},
	"a string has to be equal, not contained":   {`{"a":"paid"}`, `{"a":"unpaid"}`, false},
	"escapes don't matter":                      {`{"é":"é"}`, `{"\u00e9":"\u00e9"}`, true},
	"the last of two equal members counts":      {`{"a":1}`, `{"a":1,"a":2}`, false},
	"a value that is cut short matches nothing": {`{"a":1}`, `{"a":1,"b":[`, false},
	"a value of another type doesn't match":     {`{"a":{"b":1}}`, `{"a":[{"b":1}]}`, false},
}

func TestMatches(t *testing.T) {
	for name, tc := range matchCases {
		t.Run(name, func(t *testing.T) {
			if got := matches(parsePattern([]byte(tc.pattern)), []byte(tc.value)); got != tc.want {
				t.Errorf("%s matches %s: got %t; want %t", tc.value, tc.pattern, got, tc.want)
			}
		})
	}
}

// FuzzMatches compares the streaming matcher with the definition, and lets the readers of an agent's text see the value too.
func FuzzMatches(f *testing.F) {
	for _, tc := range matchCases {
		f.Add([]byte(tc.pattern), []byte(tc.value))
	}

	f.Fuzz(func(t *testing.T, rawPattern, text []byte) {
		pattern := parsePattern(rawPattern)
		got := matches(pattern, text)

		if response := asObject(text); json.Valid(text) && !json.Valid(response) {
			t.Errorf("the result %q has the response %q; want JSON", text, response)
		}

		var value any
		if json.Unmarshal(text, &value) != nil {
			return
		}
		if want := matchesByDefinition(pattern, value); got != want {
			t.Errorf("%q matches %q: got %t; want %t", text, rawPattern, got, want)
		}

		_, isObject := value.(map[string]any)
		if found := trailingObject(append([]byte(`Done "{ `), text...)); isObject && !bytes.Equal(found, bytes.TrimSpace(text)) {
			t.Errorf("a text that ends with %q seems to end with %q", text, found)
		}
	})
}

func matchesByDefinition(pattern, value any) bool {
	if elements, ok := pattern.([]any); ok {
		values, isList := value.([]any)
		return isList && slices.EqualFunc(elements, values, matchesByDefinition)
	}

	members, _ := pattern.(map[string]any)
	if len(members) == 0 {
		return reflect.DeepEqual(pattern, value)
	}

	object, _ := value.(map[string]any)
	for name, member := range members {
		if actual, ok := object[name]; !ok || !matchesByDefinition(member, actual) {
			return false
		}
	}
	return true
}
