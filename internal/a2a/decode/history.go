// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"cmp"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/rawjson"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// history holds a task's own messages, in order. Only decodeHistory reads them from a response.
type history []historyEntry

type historyEntry struct {
	message   gjson.Result
	fromAgent bool
	// turn is the number of the task's UserMessages up to and including this one.
	turn int
	// reports are those of an agent's message, once decodeEvidence has run.
	reports []wire.ToolReport
}

// decodeHistory returns a task's history, and adds its message IDs and the digests of its user messages to task.
func decodeHistory(rawTask rawjson.Object, task *wire.Task) history {
	var entries history
	// A history may list the same message twice. See TestDecodeUserMessages.
	seen := map[string]bool{}

	rawTask.ForEach("history", func(value gjson.Result) bool {
		message := rawjson.AsObject(value)
		id := strings.Clone(message.Get("messageId").String())

		if owner := message.Get("taskId").String(); owner != "" && owner != task.ID {
			if id != "" {
				task.OtherTasksHistory = append(task.OtherTasksHistory, id)
			}
			return true
		}

		if id != "" {
			task.History = append(task.History, id)
		}
		if hasUserRole(message) && !seen[id] && storableID(id) != "" {
			task.UserMessages = append(task.UserMessages, decodeUserMessage(message, id))
			seen[id] = true
		}

		fromAgent := message.Has("role") && !hasUserRole(message)
		entries = append(entries, historyEntry{message: value, fromAgent: fromAgent, turn: len(task.UserMessages)})
		return true
	})

	return entries
}

// decodeUserMessage returns the content digests of a user message in a task's history.
func decodeUserMessage(message rawjson.Object, id string) wire.UserMessage {
	var texts []string
	message.ForEach("parts", func(part gjson.Result) bool {
		texts = append(texts, cmp.Or(part.Str, rawjson.AsObject(part).Text("text")))
		return len(texts) < maxParts
	})

	// Users control the other metadata keys. Bypass the loose name matching and the member limit of the Object type,
	// which would let them imitate or hide the operator's keys.
	metadata := message.Get("metadata")
	digest := func(key string) string { return storableID(metadata.Get(gjson.Escape(key)).Str) }

	return wire.UserMessage{
		ID: id,
		Content: wire.Content{
			Message: digest(v1alpha1.MessageDigestMetadataKey),
			Inputs:  digest(v1alpha1.InputsDigestMetadataKey),
			Text:    wire.DigestText(texts),
		},
	}
}

// lastAgentTurn returns the messages that the agent has added since the last user message, without repetitions.
func (h history) lastAgentTurn() history {
	type identity struct{ id, parts string }
	seen := map[identity]bool{}

	var turn history
	for _, entry := range h {
		message := rawjson.AsObject(entry.message)
		key := identity{id: message.Text("messageId"), parts: message.Get("parts").Raw}
		if key.id != "" && seen[key] {
			continue
		}
		seen[key] = true

		if entry.fromAgent {
			turn = append(turn, entry)
		} else {
			turn = nil
		}
	}
	return turn
}
