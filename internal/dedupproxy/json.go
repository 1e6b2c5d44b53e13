// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/tidwall/gjson"
)

const byteOrderMark = '\uFEFF'

// object is a decoded JSON object.
type object = map[string]any

// marshal encodes strings, numbers and decoded JSON, which can't fail.
func marshal(value any) string {
	text, _ := json.Marshal(value)
	return string(text)
}

// firstJSONValue returns the JSON value at the start of text. If there is none, it returns text and false.
func firstJSONValue(text string) (string, bool) {
	decoder := json.NewDecoder(strings.NewReader(text))
	if err := decoder.Decode(new(json.RawMessage)); err != nil {
		return text, false
	}
	return text[:decoder.InputOffset()], true
}

// memberReader reads object members in every spelling that agents accept: messageId, message_id, MessageID.
// As with bufio.Scanner, the caller checks for an error once, after a series of reads.
type memberReader struct {
	// err is set if a member has conflicting values, because agents differ in which one they use.
	err error
}

func (m *memberReader) get(parent gjson.Result, name string) gjson.Result {
	var found gjson.Result
	for key, value := range parent.ForEach {
		if !isSpelling(key.Str, name) {
			continue
		}

		if found.Exists() && found.Raw != value.Raw {
			m.err = fmt.Errorf("%w: %s occurs twice, or in two spellings: send it once", errParams, name)
		}
		found = value
	}
	return found
}

// member returns the last value of a member in any spelling, ignoring conflicts.
func member(parent gjson.Result, name string) gjson.Result {
	return new(memberReader).get(parent, name)
}

// stringMember returns the value of a string member in any spelling, or "".
func stringMember(parent object, name string) string {
	for key, value := range parent {
		if text, ok := value.(string); ok && isSpelling(key, name) {
			return text
		}
	}
	return ""
}

func isSpelling(key, name string) bool {
	return strings.EqualFold(strings.ReplaceAll(key, "_", ""), name)
}

func trimByteOrderMark(text string) string {
	return strings.TrimPrefix(text, string(byteOrderMark))
}

func skipByteOrderMark(body io.Reader) io.Reader {
	buffered := bufio.NewReader(body)

	first, _, err := buffered.ReadRune()
	if err == nil && first != byteOrderMark {
		_ = buffered.UnreadRune() // can't fail right after ReadRune
	}
	return buffered
}
