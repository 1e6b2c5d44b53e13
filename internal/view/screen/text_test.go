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

func TestTableAlignsWideCharactersAndDropsControlCharacters(t *testing.T) {
	got := Table([][]string{{"A", "B"}, {"日本", "x\x1b"}, {"z"}})

	if want := "A     B\n日本  x\nz\n"; got != want {
		t.Errorf("the table is %q, want %q", got, want)
	}
}

func TestTimeHasTheZoneAndOmitsTodaysDate(t *testing.T) {
	now := time.Date(2026, 10, 2, 0, 30, 0, 0, time.FixedZone("CEST", 2*60*60))
	for ago, want := range map[time.Duration]string{time.Minute: "00:29:00 CEST", time.Hour: "2026-10-01 23:30:00 CEST"} {
		if got := Time(now.Add(-ago).UTC(), now); got != want {
			t.Errorf("%s ago is %q, want %q", ago, got, want)
		}
	}
}
