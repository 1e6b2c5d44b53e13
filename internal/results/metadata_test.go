// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"strings"
	"testing"
)

func TestBoundedMetadata(t *testing.T) {
	cases := map[string]struct {
		text string
		want string
	}{
		"keeps small metadata": {
			text: `{"usage":{"totalTokens":512,"costUSD":0.25}}`,
			want: `{"usage":{"costUSD":0.25,"totalTokens":512}}`,
		},
		"drops a large member": {
			text: `{"trace":"` + strings.Repeat("x", maxMetadata) + `","tokens":7}`,
			want: `{"tokens":7,"truncated":true}`,
		},
		"drops a deeply nested member": {
			text: `{"deep":` + strings.Repeat("[", 1500) + strings.Repeat("]", 1500) + `,"steps":4}`,
			want: `{"steps":4,"truncated":true}`,
		},
		"drops a number that the API server refuses": {
			text: `{"cost":1e999,"steps":4}`,
			want: `{"steps":4,"truncated":true}`,
		},
		"returns nothing without metadata": {},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			got := ""
			if kept := boundedMetadata([]byte(tc.text)); kept != nil {
				got = string(kept.Raw)
			}

			if got != tc.want {
				t.Errorf("the metadata is %s, want %s", got, tc.want)
			}
		})
	}
}
