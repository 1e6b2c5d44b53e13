// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"regexp"
	"strings"
	"unicode"

	"github.com/tidwall/gjson"
)

// maxMembers bounds how many members of one object are read. The protocol's largest object has about 20.
const maxMembers = 1000

var errNotJSON = errors.New("the body is not JSON")

// object is a JSON object as an agent wrote it. The names of its members are compared without case, underscores and
// hyphens, so contextId, context_id and ContextID are one name. The members share memory with the response.
type object map[string]gjson.Result

// parseJSON parses a response body. It accepts a byte order mark, and turns Python's NaN and Infinity into strings. It
// avoids gjson.Valid, whose recursion would overflow the stack on 32 Mi brackets.
func parseJSON(text string) (gjson.Result, error) {
	text = strings.TrimPrefix(text, "\uFEFF")
	if !json.Valid([]byte(text)) {
		if text = quoteNotNumbers(text); !json.Valid([]byte(text)) {
			return gjson.Result{}, errNotJSON
		}
	}
	return gjson.Parse(text), nil
}

// stringOrNotNumber matches strings too, so that the words inside of them are skipped.
var stringOrNotNumber = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|-?\b(?:NaN|Infinity)\b`)

func quoteNotNumbers(text string) string {
	if !strings.Contains(text, "NaN") && !strings.Contains(text, "Infinity") {
		return text
	}
	return stringOrNotNumber.ReplaceAllStringFunc(text, func(match string) string {
		if match[0] == '"' {
			return match
		}
		return `"` + match + `"`
	})
}

// readObject returns the members of an object, or nil if the value is anything else. A nil object has no members.
func readObject(value gjson.Result) object {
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

func normalizeName(name string) string {
	return strings.Map(func(r rune) rune {
		if r == '_' || r == '-' {
			return -1
		}
		return unicode.ToLower(r)
	}, name)
}

// get returns a member; a missing member has the type Null.
func (o object) get(name string) gjson.Result { return o[normalizeName(name)] }

// has reports whether the member exists and isn't null.
func (o object) has(name string) bool { return o.get(name).Type != gjson.Null }

// text returns a member that is a string, or "" for any other.
func (o object) text(name string) string { return o.get(name).Str }

// object returns a member that is an object, or nil for any other.
func (o object) object(name string) object { return readObject(o.get(name)) }

// forEach visits the elements of a member until visit returns false. A value that isn't an array is one element.
func (o object) forEach(name string, visit func(element gjson.Result) bool) {
	switch list := o.get(name); {
	case list.IsArray():
		list.ForEach(func(_, element gjson.Result) bool { return visit(element) })
	case list.Type != gjson.Null:
		visit(list)
	}
}

// decodeBase64 accepts both alphabets, with or without padding, as the JSON form of protocol buffers does.
func decodeBase64(text string) ([]byte, bool) {
	text = strings.TrimRight(strings.NewReplacer("-", "+", "_", "/").Replace(text), "=")
	content, err := base64.RawStdEncoding.DecodeString(text)
	return content, err == nil
}
