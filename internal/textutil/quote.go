// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package textutil

import (
	"strconv"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/rangetable"
)

// frozenUnicode has the characters that existed when the stored digests were defined.
var frozenUnicode = rangetable.Assigned("17.0.0")

// StableQuote returns what strconv.Quote does in Go 1.27, in every later version too. Use it for the input of a stored
// digest, because strconv.Quote and %q stop escaping a character once Unicode has assigned it.
func StableQuote(text string) string {
	return escapeUnassigned(strconv.Quote(text), frozenUnicode)
}

func escapeUnassigned(quoted string, assigned *unicode.RangeTable) string {
	var out strings.Builder
	for _, r := range quoted {
		if unicode.Is(assigned, r) {
			out.WriteRune(r)
		} else {
			out.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		}
	}
	return out.String()
}
