// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"slices"
	"strings"

	"github.com/delegation-dev/delegation-operator/internal/a2a/rawjson"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// This file recovers the texts of an answer from the history, if a framework returns only the last one.

// addEarlierTexts adds one artifact with the agent's texts that the task's artifacts lack, if there are any.
func (d *resultsDecoder) addEarlierTexts() {
	var texts []string
	for _, entry := range d.history {
		if message := rawjson.AsObject(entry.message); !hasUserRole(message) && d.remaining > 0 {
			var parts []wire.ArtifactPart
			parts, d.remaining = decodeParts(message, d.remaining)
			texts = appendWholeText(texts, outputText(parts))
		}
	}

	returned := map[string]bool{}
	for _, artifact := range d.task.Artifacts {
		returned[outputText(artifact.Parts)] = true
	}
	texts = slices.DeleteFunc(texts, func(text string) bool { return returned[text] })
	if len(texts) == 0 {
		return
	}

	part := newTextPart(strings.Join(texts, "\n\n"))
	part.Kind = wire.PartEarlierText
	d.task.Artifacts = append(d.task.Artifacts, wire.Artifact{ID: "history", Parts: []wire.ArtifactPart{part}})
}

// appendWholeText appends a text, and drops the preceding ones if they are its fragments. If the model streams, the
// history has both, and doesn't mark them.
func appendWholeText(texts []string, text string) []string {
	if text == "" {
		return texts
	}

	rest := text
	for i := len(texts) - 1; i >= 0 && strings.HasSuffix(rest, texts[i]); i-- {
		rest = strings.TrimSuffix(rest, texts[i])
		if rest == "" {
			return append(texts[:i], text)
		}
	}

	return append(texts, text)
}

// outputText joins the texts among the parts, without thoughts, tool calls and their results.
func outputText(parts []wire.ArtifactPart) string {
	isStep := func(part wire.ArtifactPart) bool { return part.Kind != "" }
	return joinTextParts(slices.DeleteFunc(slices.Clone(parts), isStep), "")
}
