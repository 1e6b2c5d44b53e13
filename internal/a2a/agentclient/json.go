// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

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

var errNotJSON = errors.New("the body is not JSON")

// parseJSON parses a response body. It tolerates a byte order mark, and converts the NaN and Infinity literals that
// Python's json module emits to strings.
func parseJSON(text string) (gjson.Result, error) {
	text = strings.TrimPrefix(text, byteOrderMark)

	// Don't use gjson.Valid, whose recursion would overflow the stack on 32 MiB of opening brackets. See
	// TestParseJSONRefusesDeepNesting.
	if json.Valid([]byte(text)) {
		return gjson.Parse(text), nil
	}

	text = quoteNonFinite(text)
	if !json.Valid([]byte(text)) {
		return gjson.Result{}, errNotJSON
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

// object is a JSON object received from an agent. Member names are matched ignoring case, underscores and hyphens, so
// contextId, context_id and ContextID are equivalent. A nil object is valid and has no members.
//
// The values share memory with the response body. Copy any string that outlives the call.
type object map[string]gjson.Result

// asObject returns the members of a JSON object, or nil if the value has another type.
func asObject(value gjson.Result) object {
	if !value.IsObject() {
		return nil
	}

	members := object{}
	value.ForEach(func(name, member gjson.Result) bool {
		members[normalizeName(name.String())] = member
		return len(members) < maxMembers
	})

	return members
}

// normalizeName lowercases a name and strips its underscores and hyphens.
func normalizeName(name string) string {
	return strings.Map(func(r rune) rune {
		if r == '_' || r == '-' {
			return -1
		}
		return unicode.ToLower(r)
	}, name)
}

// get returns a member. A missing member has the type gjson.Null.
func (o object) get(name string) gjson.Result {
	return o[normalizeName(name)]
}

// has reports whether a member exists and is not null.
func (o object) has(name string) bool {
	return o.get(name).Type != gjson.Null
}

// text returns a string member, or "" if the member is missing or has another type.
func (o object) text(name string) string {
	return o.get(name).Str
}

// object returns an object member, or nil if the member is missing or has another type.
func (o object) object(name string) object {
	return asObject(o.get(name))
}

// forEach calls visit for each element of an array member until visit returns false. Any other non-null value is
// treated as an array of one element.
func (o object) forEach(name string, visit func(element gjson.Result) bool) {
	member := o.get(name)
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
func (o object) lastObject(name string) object {
	var last gjson.Result
	o.forEach(name, func(element gjson.Result) bool {
		last = element
		return true
	})

	return asObject(last)
}

// compactJSON returns a copy of raw without insignificant whitespace. Numbers keep their precision, and invalid JSON
// is copied unchanged.
func compactJSON(raw string) []byte {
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
