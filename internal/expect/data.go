// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package expect

import (
	"bytes"
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// checkData compares the agent's structured answer with the expected data, if there is any.
func checkData(expected *v1alpha1.Expectation, response Response) *Failure {
	if expected.Data == nil {
		return nil
	}

	data := response.data()
	if data == nil {
		return &Failure{Cause: "its result has no JSON to compare with the expected data"}
	}
	if !matches(parsePattern(expected.Data.Raw), data) {
		return &Failure{Cause: "its JSON doesn't match the expected data"}
	}
	return nil
}

// data returns the JSON object that the main result is or ends with, or else the last data part, or else nil.
func (r Response) data() []byte {
	if object := trailingObject(r.MainResult); isJSON(string(object)) {
		return object
	}

	for _, part := range slices.Backward(r.Parts()) {
		if part.Kind == "" && part.IsData() {
			return part.Content
		}
	}
	return nil
}

// trailingObject returns the end of a text from the brace that its last brace closes, or nil if it doesn't end with
// one. A Markdown fence may follow.
func trailingObject(text []byte) []byte {
	text = bytes.TrimSpace(bytes.TrimSuffix(bytes.TrimSpace(text), []byte("```")))
	if !bytes.HasSuffix(text, []byte("}")) {
		return nil
	}

	depth := 0
	inString := false
	for i, char := range slices.Backward(text) {
		switch {
		case char == '"' && !isEscaped(text[:i]):
			inString = !inString
		case char == '}' && !inString:
			depth++
		case char == '{' && !inString:
			depth--
		}

		if depth == 0 {
			return text[i:]
		}
	}
	return nil
}

// isEscaped reports whether the character that follows a text is escaped.
func isEscaped(before []byte) bool {
	backslashes := len(before) - len(bytes.TrimRight(before, `\`))
	return backslashes%2 == 1
}
