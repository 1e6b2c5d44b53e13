// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"cmp"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/frameworks"
	"github.com/delegation-dev/delegation-operator/internal/a2a/rawjson"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// A preview is an excerpt of what the agent said, for display in a status.

// messagePreview returns an excerpt of a message's text and data for display, omitting the model's thoughts.
// Of a tool's call or result it shows only the name.
func messagePreview(message rawjson.Object, maxBytes int) string {
	var lines []string
	message.ForEach("parts", func(value gjson.Result) bool {
		part := rawjson.AsObject(value)
		if kind := frameworks.PartKind(part.Get("metadata")); kind != "" {
			if step := describeStep(kind, part.Get("data")); step != "" {
				lines = append(lines, step)
			}
			return len(lines) < maxParts
		}

		if value.Str != "" {
			lines = append(lines, value.String())
		}
		if text := part.Text("text"); text != "" {
			lines = append(lines, text)
		}
		if part.Has("data") {
			lines = append(lines, string(compactJSON(part.Get("data").Raw)))
		}

		return len(lines) < maxParts
	})

	return strings.Clone(textutil.Excerpt(strings.Join(lines, "\n"), maxBytes))
}

// describeStep names the tool of an intermediate step, whose data may be confidential. It returns "" for a thought.
//
// It doesn't say that the tool runs or has run. A call may wait for an approval, and frameworks report that wait, and a
// rejection, as the call's result.
func describeStep(kind wire.PartKind, data gjson.Result) string {
	if kind != wire.PartToolCall && kind != wire.PartToolResult {
		return ""
	}
	return "requested " + cmp.Or(decodeName(data.Get("name")), "a tool")
}

// joinedPreview returns an excerpt of a text that the agent may have streamed in fragments.
func joinedPreview(parts []wire.ArtifactPart) string {
	return strings.Clone(textutil.Excerpt(joinTextParts(parts, ""), maxPreview))
}

// RefreshPreview rebuilds a preview that was joined from parts before they were masked.
func RefreshPreview(task *wire.Task) {
	switch {
	case task.MessageFromHistory:
		task.Message = historyPreview(task.State, task.MessageParts)
	case task.MessageFromResult:
		task.Message = joinedPreview(lastResultParts(task.Artifacts))
	}
}

// lastResultParts returns the parts of the trailing artifacts that share a name. They form a single result if the
// agent streams each word as a separate artifact. See "one named artifact per word" in internal/results/parts_test.go.
func lastResultParts(artifacts []wire.Artifact) []wire.ArtifactPart {
	first := len(artifacts)
	for first > 0 && artifacts[first-1].Name == artifacts[len(artifacts)-1].Name {
		first--
	}

	return artifactParts(artifacts[first:])
}

// joinTextParts joins the text and data parts, omitting files and the model's thoughts.
func joinTextParts(parts []wire.ArtifactPart, separator string) string {
	var texts []string
	for _, part := range parts {
		inline := part.Text && part.Filename == ""
		if inline && len(part.Content) > 0 && part.Kind != wire.PartThought {
			texts = append(texts, string(part.Content))
		}
	}

	return strings.Join(texts, separator)
}
