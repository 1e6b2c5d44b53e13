// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package textutil cleans and truncates untrusted text, such as an agent's, before it is stored or printed. It also
// decodes the text files that users save.
//
// Cleaning removes the characters that control a terminal or the direction of writing, because kubectl prints a status
// verbatim. All limits are in bytes, and no function splits a UTF-8 character.
package textutil

import (
	"fmt"
	"strings"
	"unicode"
)

const (
	// MaxLineBytes is the maximum length of the result of CleanLine.
	MaxLineBytes = 1024
	// MaxScannedBytes is how much of its input CleanLine reads. Splitting 30 MiB into words would take 240 MiB.
	MaxScannedBytes = 16 << 10
)

// Clean cleans a text of any length. It keeps line breaks and tabs, and replaces invalid UTF-8 with U+FFFD.
func Clean(s string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == '\n', r == '\t', isDirectionalMark(r):
			return r
		case r == '\r':
			return '\n'
		case isControl(r):
			return -1
		default:
			return r
		}
	}, strings.ToValidUTF8(s, "\uFFFD"))
}

// CleanLine cleans a text and collapses its white space. The result is one line of at most MaxLineBytes.
func CleanLine(s string) string {
	scanned := s[:min(len(s), MaxScannedBytes)]
	words := strings.Fields(Clean(scanned))

	return Truncate(strings.Join(words, " "), MaxLineBytes)
}

// CleanMessage cleans the message of a condition or an Event, and truncates it to limit. Line breaks and tabs become
// spaces. Unlike CleanLine it keeps runs of spaces, which may be part of a quoted command.
func CleanMessage(s string, limit int) string {
	return strings.Map(func(r rune) rune {
		switch {
		case !isControl(r):
			return r
		case unicode.IsSpace(r):
			return ' '
		default:
			return -1
		}
	}, Truncate(s, limit))
}

// Truncate returns the first limit bytes of s, without invalid UTF-8. The result may share memory with s.
func Truncate(s string, limit int) string {
	return strings.ToValidUTF8(s[:min(len(s), limit)], "")
}

// Abbreviate returns s if it fits into limit, and otherwise a copy of its beginning that ends with an ellipsis.
func Abbreviate(s string, limit int) string {
	const ellipsis = "…"
	if len(s) <= limit {
		return s
	}

	return Truncate(s, limit-len(ellipsis)) + ellipsis
}

// Excerpt cleans a text and shortens it to limit, which must be at least 48. It omits the middle, because an agent
// usually asks its question at the end.
func Excerpt(s string, limit int) string {
	const noteBytes = 48
	if len(s) <= limit {
		return Truncate(Clean(s), limit)
	}

	half := (limit - noteBytes) / 2
	head := Truncate(s, half)
	tail := strings.ToValidUTF8(s[len(s)-half:], "")
	omitted := len(s) - len(head) - len(tail)

	return fmt.Sprintf("%s\n[… %d bytes left out …]\n%s", Clean(head), omitted, Clean(tail))
}

func isControl(r rune) bool {
	if r <= unicode.MaxLatin1 {
		return unicode.IsControl(r)
	}

	return unicode.In(r, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

// isDirectionalMark reports whether r is one of the three marks that ordinary right-to-left text contains. Unlike the
// other bidirectional controls, they don't override the direction of a span (https://www.unicode.org/reports/tr9/).
func isDirectionalMark(r rune) bool {
	return r == '\u200E' || r == '\u200F' || r == '\u061C'
}
