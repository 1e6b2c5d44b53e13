// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"testing"
)

func TestRevealMarksWhatAReaderWouldNotSee(t *testing.T) {
	for text, want := range map[string]string{
		"a\tb\r\nc":                "a\tb\nc",
		"pay 900\rpay 5\x1b[K":     "pay 900␍pay 5␛[K",
		"AC\u200bME\u202e\u009b":   "AC⟨U+200B⟩ME⟨U+202E⟩⟨U+009B⟩",
		"ok\U000e0041\u3164\u200d": "ok⟨U+E0041⟩⟨U+3164⟩⟨U+200D⟩",
		"⚠\ufe0f می\u200cرود":      "⚠\ufe0f می\u200cرود",
		"⚠\ufe0f\ufe0f\U000e0100":  "⚠\ufe0f⟨U+FE0F⟩⟨U+E0100⟩",
		"1\ufe0f\u20e3 2\ufe0f":    "1\ufe0f\u20e3 2⟨U+FE0F⟩",
		"❤\ufe0f\u200d🔥":           "❤\ufe0f\u200d🔥",
		"\xff":                     "\ufffd",
	} {
		if got := Reveal(text); got != want {
			t.Errorf("%q is shown as %q, want %q", text, got, want)
		}
	}
}
