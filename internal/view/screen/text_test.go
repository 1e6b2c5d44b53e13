// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"testing"
	"time"
)

func TestLine(t *testing.T) {
	cases := map[string]struct {
		text    string
		columns int
		want    string
	}{
		"keeps a text that fits": {
			text:    "plain",
			columns: 10,
			want:    "plain",
		},
		"cuts a long text": {
			text:    "too long a text",
			columns: 9,
			want:    "too long…",
		},
		"counts two columns for a wide character": {
			text:    "日本語テキスト",
			columns: 7,
			want:    "日本語…",
		},
		"reveals control characters and joins lines": {
			text:    "a\x1b[31mred\u202e\nb",
			columns: 20,
			want:    "a␛[31mred⟨U+202E⟩ b",
		},
		"counts no column for a combining mark": {
			text:    "e\u0301e\u0301",
			columns: 2,
			want:    "e\u0301e\u0301",
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			got := Line(tc.text, tc.columns)

			if got != tc.want {
				t.Errorf("the line is %q, want %q", got, tc.want)
			}
			if width := displayWidth(got); width > tc.columns {
				t.Errorf("the line takes %d columns, want at most %d", width, tc.columns)
			}
		})
	}
}

func TestTable(t *testing.T) {
	tests := map[string]struct {
		rows [][]string
		want string
	}{
		"aligns wide characters":   {rows: [][]string{{"A", "B"}, {"日本", "x"}}, want: "A     B\n日本  x\n"},
		"drops control characters": {rows: [][]string{{"A", "B"}, {"a", "x\x1b"}}, want: "A  B\na  x\n"},
		"doesn't pad a short row":  {rows: [][]string{{"日本", "x"}, {"z"}}, want: "日本  x\nz\n"},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			if got := Table(tc.rows); got != tc.want {
				t.Errorf("the table is %q, want %q", got, tc.want)
			}
		})
	}
}

func TestTimeIsShownInTheLocalZone(t *testing.T) {
	now := time.Date(2026, 10, 2, 0, 30, 0, 0, time.FixedZone("CEST", 2*60*60))

	tests := map[string]struct {
		ago  time.Duration
		want string
	}{
		"omits today's date":     {ago: time.Minute, want: "00:29:00 CEST"},
		"shows yesterday's date": {ago: time.Hour, want: "2026-10-01 23:30:00 CEST"},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			if got := Time(now.Add(-tc.ago).UTC(), now); got != tc.want {
				t.Errorf("%s ago is %q, want %q", tc.ago, got, tc.want)
			}
		})
	}
}
