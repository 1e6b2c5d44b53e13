// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"fmt"
	"strings"
	"unicode"
)

// Reveal writes a mark, such as ␛ or ⟨U+202E⟩, for each character that a terminal or a browser would act on or not
// show. The reader then sees that the text has more than its words. Line breaks and tabs stay.
func Reveal(text string) string {
	const (
		controlPictures = 0x2400
		keycap          = "\ufe0f\u20e3" // turns the digit before it into an emoji
	)

	var out strings.Builder
	out.Grow(len(text))

	text = strings.ReplaceAll(text, "\r\n", "\n")

	var previous rune
	for i, r := range text {
		switch {
		case r == '\n', r == '\t':
			out.WriteRune(r)
		case r < ' ':
			out.WriteRune(controlPictures + r)
		case isInvisible(r) && !shapesCharacter(previous, r) && !strings.HasPrefix(text[i:], keycap):
			fmt.Fprintf(&out, "⟨%U⟩", r)
		default:
			out.WriteRune(r)
		}
		previous = r
	}

	return out.String()
}

func isInvisible(r rune) bool {
	return r > '~' && unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp, unicode.Variation_Selector,
		unicode.Other_Default_Ignorable_Code_Point)
}

// shapesCharacter reports whether r only selects the form of the previous character, as in emoji and in Persian.
func shapesCharacter(previous, r rune) bool {
	const (
		nonJoiner = 0x200C
		joiner    = 0x200D
		emojiForm = 0xFE0F
	)

	if r == joiner && previous == emojiForm { // as in a heart on fire
		return true
	}

	isModifier := r == nonJoiner || r == joiner || r == emojiForm
	return isModifier && previous > '~' && !isInvisible(previous)
}
