// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"iter"
	"math"
	"strings"
)

// The functions in this file scan a body before it is parsed. It may be invalid or truncated JSON, or an event stream.

// CountJSONValues estimates the number of values in a JSON text, without parsing it or allocating.
func CountJSONValues(text string) int {
	_, values := CutAfterValues(text, math.MaxInt)
	return values
}

// CutAfterValues returns the longest prefix of text that has at most limit JSON values, and its number of values. Each
// comma and each opening bracket outside a string counts as a value.
//
// A string with a line break isn't JSON, and parsers disagree on where it ends. After such a string, commas and
// brackets count everywhere.
func CutAfterValues(text string, limit int) (prefix string, values int) {
	skipStrings := true
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '"':
			if skipStrings {
				i = stringEnd(text, i+1)
				skipStrings = !isLineBreakAt(text, i)
			}
		case ',', '[', '{':
			values++
			if values > limit {
				return text[:i], limit
			}
		}
	}

	return text, values
}

// ScanStrings yields the start and end offsets of each JSON string's content, without its quotation marks.
func ScanStrings(text string) iter.Seq2[int, int] {
	return func(yield func(start, end int) bool) {
		for i := 0; i < len(text); i++ {
			if text[i] != '"' {
				continue
			}

			end := stringEnd(text, i+1)
			if !yield(i+1, end) {
				return
			}
			i = end
		}
	}
}

// stringEnd returns the end offset of the string whose content begins at start. A line break also ends a string, so
// that a stray quotation mark in an event stream's comment can't hide the events after it.
func stringEnd(text string, start int) int {
	for i := start; i < len(text); i++ {
		switch text[i] {
		case '"', '\n', '\r':
			return i
		case '\\':
			if !isLineBreakAt(text, i+1) {
				i++
			}
		}
	}

	return len(text)
}

// objectAfterName returns the offsets of a member's value, given the offset of the quotation mark that ends its name.
// found is false if that string is no name, or if the value is no object. A truncated object ends with the text.
func objectAfterName(text string, nameEnd int) (start, end int, found bool) {
	const space = " \t\r\n"

	rest := strings.TrimPrefix(text[nameEnd:], `"`)
	rest, isName := strings.CutPrefix(strings.TrimLeft(rest, space), ":")
	rest = strings.TrimLeft(rest, space)
	if !isName || !strings.HasPrefix(rest, "{") {
		return 0, 0, false
	}

	start = len(text) - len(rest)
	depth := 0
	for i := start; i < len(text); i++ {
		switch text[i] {
		case '"':
			i = stringEnd(text, i+1)
		case '{':
			depth++
		case '}':
			depth--
		}
		if depth == 0 {
			return start, i + 1, true
		}
	}

	return start, len(text), true
}

func isLineBreakAt(text string, i int) bool {
	if i >= len(text) {
		return false
	}
	return text[i] == '\n' || text[i] == '\r'
}
