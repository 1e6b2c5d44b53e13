// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package message

import (
	"bytes"
	"cmp"
	"unicode/utf8"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// EncodingWarning returns a warning if a file that is sent seems to be text in another encoding than UTF-8, and
// otherwise "". Such a file is sent as it is, because a wrong guess would change its text.
func EncodingWarning(mediaType, filename string, content []byte) string {
	isUTF8 := utf8.Valid(content) && !hasNUL(content) // UTF-16 has a NUL byte in each ASCII character
	if isUTF8 || !wire.IsText(mediaType, filename, nil) {
		return ""
	}

	// Like Git, take content of an unknown type for binary if it has a NUL byte. Valid UTF-8 is sent as text anyway.
	if mediaType == "" && !utf8.Valid(content) && hasNUL(textutil.Decode(content)) {
		return ""
	}
	return cmp.Or(filename, "standard input") + " isn't UTF-8, so the agent may ignore or misread it. " +
		"If it is text, convert it with iconv."
}

func hasNUL(content []byte) bool {
	return bytes.IndexByte(content, 0) >= 0
}
