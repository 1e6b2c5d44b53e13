// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package textutil

import (
	"strings"
	"testing"
)

func TestExcerpt(t *testing.T) {
	const limit = 100

	cases := map[string]struct {
		text string
		want string
	}{
		"keeps a short text": {
			text: "Which month?",
			want: "Which month?",
		},
		"removes terminal escapes": {
			text: "a\x1b[2Jb",
			want: "a[2Jb",
		},
		"keeps the question at the end": {
			text: "Totals:" + strings.Repeat("1+", 500) + " Book them?",
			want: "Totals:1+1+1+1+1+1+1+1+1+1\n[… 966 bytes left out …]\n+1+1+1+1+1+1+1+ Book them?",
		},
		"keeps characters whole": {
			text: "x" + strings.Repeat("€", 100),
			want: "x" + strings.Repeat("€", 8) + "\n[… 252 bytes left out …]\n" + strings.Repeat("€", 8),
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			got := Excerpt(tc.text, limit)

			if got != tc.want {
				t.Errorf("Excerpt() = %q, want %q", got, tc.want)
			}
			if len(got) > limit {
				t.Errorf("the excerpt has %d bytes, want at most %d", len(got), limit)
			}
		})
	}
}
