// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// A stack overflow can't be recovered: it ends the process, and with it the calls to all agents.
func TestParseJSONRefusesDeepNesting(t *testing.T) {
	_, err := ParseJSON(strings.Repeat(`[`, 16<<20))

	checkErrorIs(t, err, ErrNotJSON)
}

func TestValuesAreCountedWithoutParsing(t *testing.T) {
	tests := map[string]struct {
		text string
		want int
	}{
		"nested values count":                         {text: `{"a":[1,2,{}]}`, want: 5},
		"punctuation in a string doesn't count":       {text: `["a,b,[c]"]`, want: 1},
		"an escaped quote doesn't end a string":       {text: `["a\",b",1]`, want: 2},
		"a quote after an escaped backslash ends one": {text: `["a\\",1]`, want: 2},
		"a quote in an SSE comment ends at LF":        {text: ": \"\ndata: [\"a,b\",1,2]", want: 4},
		"a quote in an SSE comment ends at CR":        {text: ": \"\rdata: [\"a,b\",1,2]", want: 4},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			const limit = 9

			kept, count := CutAfterValues(tc.text, limit)

			assert.Equal(t, "number of values", count, tc.want)
			assert.Equal(t, "kept text", kept, tc.text)
		})
	}
}
