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

	"github.com/tidwall/gjson"
)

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
