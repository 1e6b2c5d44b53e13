// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"slices"
	"strings"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/rawjson"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// An agent may send its answer in status updates, and then end its turn without a message. That leaves the answer only
// in the task's history. Gemini CLI's A2A server 0.25.2 does so, with one message for each fragment of the text.

// needsMessageFromHistory reports whether only the history can tell what the agent said at the end of its turn.
func (d *resultsDecoder) needsMessageFromHistory() bool {
	task := d.task
	if len(task.MessageParts) > 0 || d.quirks.HidesQuestion {
		return false
	}

	if task.State == v1alpha1.TaskStateCompleted {
		// Otherwise, the artifacts are the result.
		return len(task.Artifacts) == 0
	}

	// The history of a running or canceled task ends with mere progress, or with an obsolete question.
	return task.State.Interrupted() || task.State == v1alpha1.TaskStateFailed || task.State == v1alpha1.TaskStateRejected
}

// addMessageFromHistory makes the agent's last turn the task's message. It ignores the IDs of the messages, which an
// agent may generate anew for each response.
func (d *resultsDecoder) addMessageFromHistory() {
	var parts []wire.ArtifactPart
	for _, entry := range d.history.lastAgentTurn() {
		if d.remaining == 0 {
			break
		}
		parts = append(parts, d.decode(rawjson.AsObject(entry.message), "")...)
	}

	// The fragments form one text, even if each has different metadata.
	for i := range parts {
		parts[i].MetadataDigest = 0
	}
	if d.task.State.Interrupted() {
		parts = canonicalizeData(parts, nil)
	} else if d.task.State != v1alpha1.TaskStateCompleted {
		parts = slices.DeleteFunc(parts, d.isToolReport) // their arguments and results are no words of the model
	}

	if !isQuestionInArtifacts(d.task, joinedPreview(parts)) {
		d.setMessageFromHistory(parts)
	}
}

// replaceStockMessage sets the task's message to the last one of the turn that isn't a tool's result. There may be
// none.
func (d *resultsDecoder) replaceStockMessage() {
	var answer rawjson.Object
	for _, entry := range d.history.lastAgentTurn() {
		if !resultList(entry.message.Get("parts.0"), d.quirks).Exists() {
			answer = rawjson.AsObject(entry.message)
		}
	}

	d.setMessageFromHistory(d.decode(answer, ""))
}

func (d *resultsDecoder) setMessageFromHistory(parts []wire.ArtifactPart) {
	d.task.Message = historyPreview(d.task.State, parts)
	d.task.MessageFromResult = false
	d.task.MessageParts = parts
	d.task.MessageFromHistory = len(parts) > 0
}

func (d *resultsDecoder) isToolReport(part wire.ArtifactPart) bool {
	return part.Report != nil || (part.IsData() && d.quirks.ResultList != "")
}

// historyPreview shows the data of a call only in a question, which may be about that call.
func historyPreview(state v1alpha1.TaskState, parts []wire.ArtifactPart) string {
	if !state.Interrupted() {
		parts = slices.DeleteFunc(slices.Clone(parts), func(part wire.ArtifactPart) bool { return part.Report != nil })
	}
	return joinedPreview(parts)
}

// isQuestionInArtifacts reports whether a task asks with its artifacts, because the text of its last turn adds nothing
// to them. Otherwise, they may be mere tool output, even from an earlier turn.
func isQuestionInArtifacts(task *wire.Task, turnText string) bool {
	words := strings.TrimSpace(turnText)
	addsNothing := words == "" || words == strings.TrimSpace(task.Message)
	return task.State.Interrupted() && len(task.Artifacts) > 0 && addsNothing
}
