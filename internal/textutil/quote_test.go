// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package textutil

import (
	"strconv"
	"testing"

	"golang.org/x/text/unicode/rangetable"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestStoredQuotes(t *testing.T) {
	assert.Stored(t, "the quoted text", StableQuote("März\u202f\"😀\"\n\xff\U000E0FFF"), `"März\u202f\"😀\"\n\xff\U000e0fff"`)
}

func TestCharacterOfALaterUnicodeStaysEscaped(t *testing.T) {
	const fromUnicode15 = "\U0001FAE8"

	got := escapeUnassigned(strconv.Quote("ä"+fromUnicode15), rangetable.Assigned("13.0.0"))

	assert.Same(t, "the quoted text", got, `"ä\U0001fae8"`)
}
