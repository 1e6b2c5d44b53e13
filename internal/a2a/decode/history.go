// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// An agent may send its answer in status updates, and then end its turn without a message. That leaves the answer only
// in the task's history. Gemini CLI's A2A server 0.25.2 does so, with one message for each fragment of the text.

// needsMessageFromHistory reports whether only the history can tell what the agent said at the end of its turn.
func needsMessageFromHistory(task *wire.Task) bool {
	if len(task.MessageParts) > 0 || isLangGraphInterrupt(task) {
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
func (d *resultsDecoder) addMessageFromHistory(rawTask Object) {
	var parts []wire.ArtifactPart
	for _, message := range lastAgentTurn(rawTask, d.task.ID) {
		if d.remaining == 0 {
			break
		}
		parts = append(parts, d.decode(AsObject(message), "")...)
	}

	// The fragments form one text, even if each has different metadata.
	for i := range parts {
		parts[i].MetadataDigest = 0
	}
	if d.task.State.Interrupted() {
		parts = canonicalizeData(parts, nil)
	}

	if !isQuestionInArtifacts(d.task, joinedPreview(parts)) {
		d.setMessageFromHistory(parts)
	}
}

func (d *resultsDecoder) setMessageFromHistory(parts []wire.ArtifactPart) {
	d.task.Message = joinedPreview(parts)
	d.task.MessageFromResult = false
	d.task.MessageParts = parts
	d.task.MessageFromHistory = len(parts) > 0
}

// isQuestionInArtifacts reports whether a task asks with its artifacts, because the text of its last turn adds nothing
// to them. Otherwise, they may be mere tool output, even from an earlier turn.
func isQuestionInArtifacts(task *wire.Task, turnText string) bool {
	words := strings.TrimSpace(turnText)
	addsNothing := words == "" || words == strings.TrimSpace(task.Message)
	return task.State.Interrupted() && len(task.Artifacts) > 0 && addsNothing
}

// lastAgentTurn returns the messages that the agent has added to a task since the last user message, in order.
func lastAgentTurn(rawTask Object, taskID string) []gjson.Result {
	// A history may list the same message twice. See TestDecodeUserMessages.
	type identity struct{ id, parts string }
	seen := map[identity]bool{}

	var turn []gjson.Result
	rawTask.ForEach("history", func(value gjson.Result) bool {
		message := AsObject(value)
		if owner := message.Text("taskId"); owner != "" && owner != taskID {
			return true
		}

		key := identity{id: message.Text("messageId"), parts: message.Get("parts").Raw}
		if key.id != "" && seen[key] {
			return true
		}
		seen[key] = true

		if message.Has("role") && !hasUserRole(message) {
			turn = append(turn, value)
		} else {
			turn = nil
		}
		return true
	})

	return turn
}
