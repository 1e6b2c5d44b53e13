// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package textutil

import (
	"strings"
	"testing"
)

func TestExcerpt(t *testing.T) {
	for _, c := range []struct{ name, text, want string }{
		{"a short text", "Which month?", "Which month?"},
		{"terminal commands", "a\x1b[2Jb", "a[2Jb"},
		{
			"the question at the end stays",
			"Totals:" + strings.Repeat("1+", 500) + " Book them?",
			"Totals:1+1+1+1+1+1+1+1+1+1\n[… 966 bytes left out …]\n+1+1+1+1+1+1+1+ Book them?",
		},
		{
			"characters stay whole",
			"x" + strings.Repeat("€", 100),
			"x" + strings.Repeat("€", 8) + "\n[… 252 bytes left out …]\n" + strings.Repeat("€", 8),
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := Excerpt(c.text, 100); got != c.want || len(got) > 100 {
				t.Errorf("got %d bytes: %q", len(got), got)
			}
		})
	}
}
