// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"regexp"
	"strings"
	"unicode"

	"github.com/tidwall/gjson"
)

// maxMembers limits how many members of one object are decoded. The largest object in the protocol has about 20.
const maxMembers = 1000

const byteOrderMark = "\uFEFF"

// ErrNotJSON indicates that a body can't be parsed.
var ErrNotJSON = errors.New("the body is not JSON")

// ParseJSON parses a response body. It tolerates a byte order mark, and converts the NaN and Infinity literals that
// Python's json module emits to strings.
func ParseJSON(text string) (gjson.Result, error) {
	text = strings.TrimPrefix(text, byteOrderMark)

	// Don't use gjson.Valid, whose recursion would overflow the stack on 32 MiB of opening brackets. See
	// TestParseJSONRefusesDeepNesting.
	if json.Valid([]byte(text)) {
		return gjson.Parse(text), nil
	}

	text = quoteNonFinite(text)
	if !json.Valid([]byte(text)) {
		return gjson.Result{}, ErrNotJSON
	}
	return gjson.Parse(text), nil
}

// stringOrNonFinite matches NaN and Infinity. It also matches whole strings, so that their contents are skipped.
var stringOrNonFinite = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|-?\b(?:NaN|Infinity)\b`)

func quoteNonFinite(text string) string {
	if !strings.Contains(text, "NaN") && !strings.Contains(text, "Infinity") {
		return text
	}

	return stringOrNonFinite.ReplaceAllStringFunc(text, func(match string) string {
		if match[0] == '"' {
			return match
		}
		return `"` + match + `"`
	})
}

// Object is a JSON object received from an agent. Member names are matched ignoring case, underscores and hyphens, so
// contextId, context_id and ContextID are equivalent. A nil Object is valid and has no members.
//
// The values share memory with the response body. Copy any string that outlives the call.
type Object map[string]gjson.Result

// AsObject returns the members of a JSON object, or nil if the value has another type.
func AsObject(value gjson.Result) Object {
	if !value.IsObject() {
		return nil
	}

	members := Object{}
	value.ForEach(func(name, member gjson.Result) bool {
		members[NormalizeName(name.String())] = member
		return len(members) < maxMembers
	})

	return members
}

// NormalizeName lowercases a name and strips its underscores and hyphens.
func NormalizeName(name string) string {
	return strings.Map(func(r rune) rune {
		if r == '_' || r == '-' {
			return -1
		}
		return unicode.ToLower(r)
	}, name)
}

// Get returns a member. A missing member has the type gjson.Null.
func (o Object) Get(name string) gjson.Result {
	return o[NormalizeName(name)]
}

// Has reports whether a member exists and is not null.
func (o Object) Has(name string) bool {
	return o.Get(name).Type != gjson.Null
}

// Text returns a string member, or "" if the member is missing or has another type.
func (o Object) Text(name string) string {
	return o.Get(name).Str
}

// Object returns an object member, or nil if the member is missing or has another type.
func (o Object) Object(name string) Object {
	return AsObject(o.Get(name))
}

// ForEach calls visit for each element of an array member until visit returns false. Any other non-null value is
// treated as an array of one element.
func (o Object) ForEach(name string, visit func(element gjson.Result) bool) {
	member := o.Get(name)
	if member.Type == gjson.Null {
		return
	}
	if !member.IsArray() {
		visit(member)
		return
	}

	member.ForEach(func(_, element gjson.Result) bool { return visit(element) })
}

// lastObject returns the last element of an array member, or nil if there is none or it is not an object.
func (o Object) lastObject(name string) Object {
	var last gjson.Result
	o.ForEach(name, func(element gjson.Result) bool {
		last = element
		return true
	})

	return AsObject(last)
}

// compactJSON returns a copy of raw without insignificant whitespace. Numbers keep their precision, and invalid JSON
// is copied unchanged.
func compactJSON(raw string) []byte {
	if raw == "" {
		return nil // a missing member, for which json.Compact would allocate an error
	}

	var compact bytes.Buffer
	if err := json.Compact(&compact, []byte(raw)); err != nil {
		return []byte(raw)
	}
	return compact.Bytes()
}

// decodeBase64 accepts the standard and URL-safe alphabets, with or without padding, like the protobuf JSON mapping.
func decodeBase64(text string) ([]byte, bool) {
	text = strings.NewReplacer("-", "+", "_", "/").Replace(text)
	text = strings.TrimRight(text, "=")

	content, err := base64.RawStdEncoding.DecodeString(text)
	return content, err == nil
}
