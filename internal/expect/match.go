// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package expect

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
)

// A value is compared while it is read, once and without building it. Decoded, it could take 50 times its size.

// leniently accepts what encoding/json accepts. It also spares the decoder from remembering the names of members.
var leniently = []jsontext.Options{jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)}

// parsePattern decodes a pattern, which the API server has validated.
func parsePattern(raw []byte) any {
	var pattern any
	_ = json.Unmarshal(raw, &pattern) // without an object, the pattern matches no tool and no data
	return pattern
}

// matches reports whether a JSON text matches a pattern, as [v1alpha1.Expectation] defines that.
func matches(pattern any, text []byte) bool {
	m := matcher{decoder: jsontext.NewDecoder(bytes.NewBuffer(text), leniently...)}
	return m.match(pattern) && !m.failed
}

func isJSON(text string) bool {
	return jsontext.Value(text).IsValid(leniently...)
}

// matcher reads one JSON text.
type matcher struct {
	decoder *jsontext.Decoder
	// failed is true once the text has turned out to be malformed.
	failed bool
}

// match consumes the next value, and reports whether it matches.
func (m *matcher) match(pattern any) bool {
	kind := m.decoder.PeekKind()

	if members, ok := pattern.(map[string]any); ok && kind == '{' {
		return m.matchObject(members)
	}
	if elements, ok := pattern.([]any); ok && kind == '[' {
		return m.matchList(elements)
	}

	if kind == '{' || kind == '[' {
		m.skip()
		return false
	}
	return m.matchScalar(pattern)
}

func (m *matcher) matchObject(pattern map[string]any) bool {
	matched := map[string]bool{} // of a repeated member, the last counts
	empty := true

	for m.read(); m.hasMoreBefore('}'); empty = false {
		name := m.read().String()
		if member, wanted := pattern[name]; wanted {
			matched[name] = m.match(member)
		} else {
			m.skip()
		}
	}
	m.read()

	for name := range pattern {
		if !matched[name] {
			return false
		}
	}
	return len(pattern) > 0 || empty
}

func (m *matcher) matchList(pattern []any) bool {
	allMatch := true
	length := 0

	for m.read(); m.hasMoreBefore(']'); length++ {
		if length >= len(pattern) {
			m.skip()
		} else if !m.match(pattern[length]) {
			allMatch = false
		}
	}
	m.read()

	return allMatch && length == len(pattern)
}

func (m *matcher) matchScalar(pattern any) bool {
	text, err := m.decoder.ReadValue()
	m.failed = m.failed || err != nil

	var value any
	return json.Unmarshal(text, &value) == nil && value == pattern
}

func (m *matcher) hasMoreBefore(end jsontext.Kind) bool {
	return !m.failed && m.decoder.PeekKind() != end
}

func (m *matcher) read() jsontext.Token {
	token, err := m.decoder.ReadToken()
	m.failed = m.failed || err != nil
	return token
}

func (m *matcher) skip() {
	m.failed = m.failed || m.decoder.SkipValue() != nil
}
