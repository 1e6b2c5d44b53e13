// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"bytes"

	"github.com/delegation-dev/delegation-operator/internal/a2a/decode"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// This file removes the secrets that show only after a response is decoded, and marks the parts that have lost one.

// markRedactedParts marks the parts in which redactJSON has replaced a secret.
func markRedactedParts(result *wire.Result) {
	for _, part := range partsOf(result) {
		part.Redacted = bytes.Contains(part.Content, []byte(redacted))
	}
}

// maskAcrossParts overwrites secrets that span several text parts, as when a model streams one token by token. Such
// parts are joined later.
func maskAcrossParts(result *wire.Result, secrets []string) {
	textsByKind := map[wire.PartKind][]*wire.ArtifactPart{}
	for _, part := range partsOf(result) {
		if part.Text && part.Filename == "" {
			textsByKind[part.Kind] = append(textsByKind[part.Kind], part)
		}
	}

	for _, texts := range textsByKind {
		if len(texts) > 1 {
			maskJoined(texts, secrets)
		}
	}

	if result.Task != nil {
		decode.RefreshPreview(result.Task)
		maskLastWords(result.Task, secrets)
	}
}

// maskLastWords overwrites secrets in the words before a question, which were joined from the messages of a history.
func maskLastWords(task *wire.Task, secrets []string) {
	before := &wire.ArtifactPart{Content: []byte(task.TextBeforeLastWords)}
	words := &wire.ArtifactPart{Content: []byte(task.LastWords)}
	maskJoined([]*wire.ArtifactPart{before, words}, secrets)

	task.LastWords = string(words.Content)
	task.TextBeforeLastWords = ""
}

// maskInFiles overwrites secrets in the decoded parts. A file is encoded in base64 on the wire, which hides them there.
// So does a member that is named like an ID, which a tool's result may have.
func maskInFiles(result *wire.Result, secrets []string) {
	parts := partsOf(result)
	for _, part := range parts {
		if part.Report != nil {
			parts = append(parts, &wire.ArtifactPart{Content: part.Report.Result})
		}
	}

	for _, part := range parts {
		for _, secret := range secrets {
			if bytes.Contains(part.Content, []byte(secret)) {
				maskJoined([]*wire.ArtifactPart{part}, []string{secret})
			}
		}
	}
}

// maskJoined overwrites, in place, the secrets in the concatenation of the parts with asterisks.
func maskJoined(parts []*wire.ArtifactPart, secrets []string) {
	var joined []byte
	for _, part := range parts {
		joined = append(joined, part.Content...)
	}

	for _, secret := range secrets {
		if bytes.Contains(joined, []byte(secret)) { // ReplaceAll always copies
			joined = bytes.ReplaceAll(joined, []byte(secret), bytes.Repeat([]byte("*"), len(secret)))
		}
	}

	for _, part := range parts {
		if !bytes.HasPrefix(joined, part.Content) {
			copy(part.Content, joined)
			part.Redacted = true
		}
		joined = joined[len(part.Content):]
	}
}

// partsOf is like result.Parts, but returns pointers into the result.
func partsOf(result *wire.Result) []*wire.ArtifactPart {
	lists := [][]wire.ArtifactPart{result.DirectMessageParts}
	if task := result.Task; task != nil {
		lists = nil
		for _, artifact := range task.Artifacts {
			lists = append(lists, artifact.Parts)
		}
		lists = append(lists, task.MessageParts)
	}

	var parts []*wire.ArtifactPart
	for _, list := range lists {
		for i := range list {
			parts = append(parts, &list[i])
		}
	}
	return parts
}

// redactTranscript removes the secrets that redactJSON leaves: short ones, those that span texts, and those in a
// member that is named like an ID. The reader of a transcript may read the secrets, so their removal reveals nothing.
func redactTranscript(transcript []wire.Entry, secrets []string) {
	secrets = longestFirst(secrets)

	texts := make([]*wire.ArtifactPart, len(transcript))
	for i, entry := range transcript {
		texts[i] = &wire.ArtifactPart{Content: []byte(replaceSecrets(entry.Text, secrets))}

		if call := entry.Call; call != nil {
			call.Name = replaceSecrets(call.Name, secrets)
			call.Arguments = []byte(replaceSecrets(string(call.Arguments), secrets))
			call.Result = []byte(replaceSecrets(string(call.Result), secrets))
		}
	}

	maskJoined(texts, secrets)
	for i, text := range texts {
		transcript[i].Text = string(text.Content)
	}
}
