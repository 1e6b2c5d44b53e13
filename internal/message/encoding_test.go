// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package message

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestAConfigMapsTextInAnotherEncodingCausesAWarning(t *testing.T) {
	tests := map[string]struct {
		mediaType, content string
		wantWarnings       int
	}{
		"UTF-8 doesn't":                             {mediaType: "text/csv", content: "Müller"},
		"Latin-1 does":                              {mediaType: "text/csv", content: "M\xfcller", wantWarnings: 1},
		"UTF-16 does, also without a type":          {content: "\xff\xfeM\x00", wantWarnings: 1},
		"UTF-16 without a byte order mark does":     {content: "M\x00u\x00", wantWarnings: 1},
		"a binary format doesn't":                   {mediaType: "image/png", content: "\x89PNG"},
		"binary content of an unknown type doesn't": {content: "\x7fELF\x00\xff"},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			built := mustBuildWithValue(t, named(fromConfigMap("ledger"), tc.mediaType, ""), Value{Content: []byte(tc.content)})

			assert.Same(t, "warnings", len(built.Warnings), tc.wantWarnings)
		})
	}
}
