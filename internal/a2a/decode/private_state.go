// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/frameworks"
	"github.com/delegation-dev/delegation-operator/internal/a2a/rawjson"
)

// Some frameworks send their private state along with a task. Everyone who may read a job would see it, so it is
// removed from each response before anything is decoded.

// WithoutPrivateState empties the objects with such state in a JSON text or an event stream, which may be truncated.
func WithoutPrivateState(text string) string {
	privateMembers := frameworks.Vocabulary.PrivateMembers
	if !slices.ContainsFunc(privateMembers, func(name string) bool { return strings.Contains(text, name) }) {
		return text
	}

	var out strings.Builder
	out.Grow(len(text))

	copied := 0
	for start, end := range ScanStrings(text) {
		if start < copied || !slices.Contains(privateMembers, text[start:end]) {
			continue
		}

		valueStart, valueEnd, found := objectAfterName(text, end)
		if !found {
			continue
		}

		out.WriteString(text[copied:valueStart])
		out.WriteString(publicMembers(text[valueStart:valueEnd]))
		copied = valueEnd
	}

	out.WriteString(text[copied:])
	return out.String()
}

// publicMembers reduces a private object to the strings that a user needs.
func publicMembers(private string) string {
	var members []string

	for _, path := range frameworks.Vocabulary.PublicPaths {
		names := strings.Split(path, ".")
		value := gjson.Parse(private)
		for _, name := range names {
			value = rawjson.AsObject(value).Get(name)
		}

		if value.Type == gjson.String {
			members = append(members, `"`+strings.Join(names, `":{"`)+`":`+value.Raw+strings.Repeat("}", len(names)-1))
		}
	}

	return "{" + strings.Join(members, ",") + "}"
}
