// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package textutil_test

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/internal/textutil"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestDecode(t *testing.T) {
	tests := map[string]struct{ content, want string }{
		"UTF-8 stays":                       {content: "5€", want: "5€"},
		"its byte order mark is removed":    {content: "\ufeff5€", want: "5€"},
		"little-endian UTF-16 is decoded":   {content: "\xff\xfe5\x00\xac\x20", want: "5€"},
		"big-endian UTF-16 is decoded":      {content: "\xfe\xff\x005\x20\xac", want: "5€"},
		"an unknown encoding isn't guessed": {content: "M\xfcller", want: "M\xfcller"},
		"a single byte stays":               {content: "5", want: "5"},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			assert.Same(t, "the text", string(textutil.Decode([]byte(tc.content))), tc.want)
		})
	}
}
