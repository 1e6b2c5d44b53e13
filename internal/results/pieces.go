// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"slices"
	"unicode"
	"unicode/utf8"
)

// ADK for JavaScript 2.0 returns an unnamed artifact for each step of a pipeline, and a streaming agent may return one
// for each piece of a text. This file tells the two apart.

const (
	// maxSteps is the most artifacts that are taken for the steps of a pipeline.
	maxSteps = 32
	// maxTokenBytes is the length up to which an artifact is taken for one token of a model.
	maxTokenBytes = 12
)

// splitTexts groups consecutive fragments with the same title by text. They form either one text, or one per artifact.
// Judging each boundary alone would cut a streamed text at tokens such as "fmt." and "Println".
func splitTexts(fragments []Part, message []byte) [][]Part {
	artifacts := slices.Collect(runs(fragments, haveSameArtifact))
	if len(artifacts) == 1 {
		return artifacts
	}

	named := fragments[0].Title != ""
	if named || repeats(concatenate(fragments), message) || isStreamed(artifacts) {
		return [][]Part{fragments}
	}

	return artifacts
}

// isStreamed reports whether there are too many artifacts for a pipeline, or at least half of their boundaries lie
// inside a text. A tie counts as a stream, because joining drops nothing from the main result.
func isStreamed(artifacts [][]Part) bool {
	if len(artifacts) > maxSteps {
		return true
	}

	var texts [][]byte
	for _, artifact := range artifacts {
		if text := concatenate(artifact); len(text) > 0 {
			texts = append(texts, text)
		}
	}

	inside := 0
	for i := 1; i < len(texts); i++ {
		if isInsideText(texts[i-1], texts[i]) {
			inside++
		}
	}

	return 2*inside >= len(texts)-1
}

// isInsideText reports whether the boundary between two artifacts is evidently inside a text. A newline is no evidence,
// because a complete text may end with one.
func isInsideText(before, after []byte) bool {
	last, _ := utf8.DecodeLastRune(before)
	first, _ := utf8.DecodeRune(after)

	atSpace := last == ' ' || first == ' '
	inWord := unicode.IsLetter(last) && unicode.In(first, unicode.Ll, unicode.Lo) // lowercase, or a script without case
	beforePunctuation := unicode.Is(unicode.Terminal_Punctuation, first)
	inSentence := atSpace || inWord || beforePunctuation

	return inSentence || max(len(before), len(after)) <= maxTokenBytes
}
