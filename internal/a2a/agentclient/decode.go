// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2apb/v1"
	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// Limits on what is kept from a response. The content of a part is never truncated.
const (
	// maxID limits a task, context or message ID, in bytes.
	maxID = 1024
	// maxEnumBytes limits an enum value, such as a task state.
	maxEnumBytes = 64
	// maxMediaType limits a media type, in bytes.
	maxMediaType = 128
	// maxPreview limits the preview of a status message, in bytes.
	maxPreview = 1024
	// maxDirectPreview limits the preview of a message that is returned instead of a task, in bytes.
	maxDirectPreview = 4096
	// maxParts limits the combined number of parts and artifacts in a task.
	maxParts = 100_000
)

// decodeSendResult decodes a SendMessage result. For a reply, it also checks that the result is about the right task.
func decodeSendResult(value gjson.Result, sent *a2a.Message) wire.Result {
	result := decodeTaskOrMessage(value, sent.ID)
	if result.Task == nil || sent.TaskID == "" {
		return result
	}

	if result.Task.ID != string(sent.TaskID) {
		return resultFromOtherTask(result.Task, sent)
	}

	if result.DirectMessage != nil {
		// The message only references the task, and doesn't report its state.
		result.Task = nil
	}
	return result
}

// decodeTaskOrMessage prefers a task to a direct message, so that the ID of work in progress is never lost.
func decodeTaskOrMessage(value gjson.Result, sentID string) wire.Result {
	if findObject(value, isTask) != nil {
		return decodeTaskResult(value, "")
	}

	message := findObject(value, func(o object) bool { return isAgentMessage(o, sentID) })
	if message == nil {
		return invalidResponseResult(value)
	}

	return decodeDirectMessage(message)
}

// decodeTaskResult decodes a result that must be a task. If taskID is not empty, the task must have that ID.
func decodeTaskResult(value gjson.Result, taskID string) wire.Result {
	rawTask := findObject(value, isTask)
	if rawTask == nil {
		return invalidResponseResult(value)
	}

	task := decodeTask(rawTask)
	if taskID != "" && task.ID != taskID {
		return taskMismatchResult(taskID, task.ID)
	}

	decodeResults(rawTask, &task)
	return wire.Result{Outcome: wire.Accepted, Task: &task}
}

// decodeDirectMessage decodes a message that the agent returned instead of a task. If the message references a task,
// the result contains both.
func decodeDirectMessage(message object) wire.Result {
	var metadata resultMetadata
	metadata.add(message, "")

	parts, _ := decodeParts(message, maxParts)
	parts = append(parts, metadata.encode()...)

	preview := messagePreview(message, maxDirectPreview)
	result := wire.Result{Outcome: wire.Accepted, DirectMessage: &preview, DirectMessageParts: parts}

	if taskID := storableID(message.text("taskId")); taskID != "" {
		result.Task = &wire.Task{
			ID:           taskID,
			ContextID:    storableID(message.text("contextId")),
			State:        v1alpha1.TaskStateSubmitted,
			Message:      messagePreview(message, maxPreview),
			MessageParts: parts,
		}
	}

	return result
}

// resultFromOtherTask handles a reply for which the agent returned a different task than the one addressed.
//
// Hermes Agent (https://github.com/NousResearch/hermes-agent, plugins/platforms/a2a) starts a task for every message
// and tracks the conversation by context. It has acted on the reply, so a new task in the same context counts as the
// response. See TestNewTaskOfAReplyIsItsResponse.
func resultFromOtherTask(task *wire.Task, sent *a2a.Message) wire.Result {
	if task.ContextID == "" || !contextMatcher(sent.ContextID)(task.ContextID) {
		return taskMismatchResult(string(sent.TaskID), task.ID)
	}

	parts := artifactParts(task.Artifacts)
	if len(parts) == 0 {
		parts = task.MessageParts
	}

	return wire.Result{
		Outcome:            wire.Accepted,
		DirectMessage:      &task.Message,
		DirectMessageParts: parts,
		OtherTaskIDs:       []string{task.ID},
	}
}

func taskMismatchResult(requestedID, returnedID string) wire.Result {
	detail := fmt.Sprintf("the request named task %s and the response is about task %s",
		textutil.Truncate(requestedID, maxName), textutil.Truncate(returnedID, maxName))
	return ambiguous(wire.CodeTaskMismatch, detail)
}

// invalidResponseResult returns an Ambiguous result that explains why a value is neither a task nor a message.
func invalidResponseResult(value gjson.Result) wire.Result {
	has := func(member string) bool {
		return findObject(value, func(o object) bool { return o.has(member) }) != nil
	}

	switch {
	case has("task"), has("status"):
		return ambiguous(wire.CodeInvalidResponse, "the response contains a task without a usable id or without a state")
	case has("message"), has("parts"):
		return ambiguous(wire.CodeInvalidResponse, "the response contains a message that is empty or isn't from the agent")
	default:
		return ambiguous(wire.CodeInvalidResponse, "the response contains neither a task nor a message")
	}
}

// wrappers are the members under which agents and gateways nest a result. See TestSendMessage_accepts.
var wrappers = []string{"result", "response", "payload", "data", "task", "message"}

// maxWrapperDepth limits how many nested wrappers are searched.
const maxWrapperDepth = 4

// findObject searches a value and its wrappers for the outermost matching object. It returns nil if there is none.
func findObject(value gjson.Result, matches func(object) bool) object {
	return findWrapped(value, matches, maxWrapperDepth)
}

func findWrapped(value gjson.Result, matches func(object) bool, depth int) object {
	candidate := asObject(value)
	if candidate == nil || matches(candidate) {
		return candidate
	}
	if depth == 0 {
		return nil
	}

	for _, wrapper := range wrappers {
		if found := findWrapped(candidate.get(wrapper), matches, depth-1); found != nil {
			return found
		}
	}
	return nil
}

// isTask reports whether an object has a usable string ID and a status with a state.
func isTask(o object) bool {
	return storableID(o.text("id")) != "" && decodeState(o.object("status").get("state")) != ""
}

// isAgentMessage reports whether an object is a message from the agent, rather than an echo of the one that was sent.
func isAgentMessage(o object, sentID string) bool {
	if hasUserRole(o) {
		return false
	}

	id := o.text("messageId")
	parts := o.get("parts")
	if id == "" {
		// Without an ID, only a non-empty list of parts identifies a message.
		return parts.IsArray() && parts.Get("#").Int() > 0
	}

	return id != sentID && (parts.IsArray() || parts.IsObject())
}

func hasUserRole(message object) bool {
	const protobufRoleUser = "1"

	role := message.get("role")
	return strings.HasSuffix(strings.ToLower(role.String()), "user") || role.Raw == protobufRoleUser
}

// decodeTask decodes the IDs, status and history of a task (A2A 1.0, section 4.1.1; A2A 0.3, section 6.1). Its results
// are left to decodeResults.
func decodeTask(rawTask object) wire.Task {
	status := rawTask.object("status")
	task := wire.Task{
		ID:        storableID(rawTask.text("id")),
		ContextID: storableID(rawTask.text("contextId")),
		State:     decodeState(status.get("state")),
		Timestamp: decodeTime(status.get("timestamp").String()),
		Message:   messagePreview(partsContainer(status.get("message")), maxPreview),
	}

	decodeHistory(rawTask, &task)
	return task
}

// decodeHistory adds the message IDs in a task's history, and the digests of its user messages, to task.
func decodeHistory(rawTask object, task *wire.Task) {
	// A history may list the same message twice. See TestDecodeUserMessages.
	seen := map[string]bool{}

	rawTask.forEach("history", func(value gjson.Result) bool {
		message := asObject(value)
		id := strings.Clone(message.get("messageId").String())
		if id == "" {
			return true
		}

		if owner := message.get("taskId").String(); owner != "" && owner != task.ID {
			task.OtherTasksHistory = append(task.OtherTasksHistory, id)
			return true
		}

		task.History = append(task.History, id)
		if hasUserRole(message) && !seen[id] && storableID(id) != "" {
			task.UserMessages = append(task.UserMessages, decodeUserMessage(message, id))
			seen[id] = true
		}
		return true
	})
}

// decodeUserMessage returns the content digests of a user message in a task's history.
func decodeUserMessage(message object, id string) wire.UserMessage {
	var texts []string
	message.forEach("parts", func(part gjson.Result) bool {
		texts = append(texts, cmp.Or(part.Str, asObject(part).text("text")))
		return len(texts) < maxParts
	})

	// Users control the other metadata keys. Bypass the loose name matching and the member limit of the object type,
	// which would let them imitate or hide the operator's keys.
	metadata := message.get("metadata")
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

// decodeState accepts a task state in any spelling, such as completed, input-required, TASK_STATE_WORKING or the
// protobuf enum number. It returns an unknown state unchanged, and "" if the state is missing or unspecified.
func decodeState(value gjson.Result) v1alpha1.TaskState {
	text := textutil.Truncate(decodeName(value), maxEnumBytes)
	if value.Type == gjson.Number {
		text = cmp.Or(a2apb.TaskState_name[int32(value.Int())], text)
	}

	words := strings.FieldsFunc(text, func(r rune) bool { return !unicode.IsLetter(r) })
	letters := strings.ToUpper(strings.Join(words, ""))
	letters = strings.TrimPrefix(letters, "TASKSTATE")
	letters = strings.Replace(letters, "CANCELLED", "CANCELED", 1) // the spelling in A2A 0.3's protobuf definition
	if letters == "UNSPECIFIED" {
		return ""
	}

	for name := range a2apb.TaskState_value {
		if letters == strings.ReplaceAll(strings.TrimPrefix(name, "TASK_STATE_"), "_", "") {
			return v1alpha1.TaskState(name)
		}
	}

	return v1alpha1.TaskState(text)
}

var timestampLayouts = []string{time.RFC3339, "2006-01-02T15:04:05Z0700", "2006-01-02T15:04:05"}

// decodeTime parses RFC 3339, the variants that Python and SQL produce, and Unix time. The time zone defaults to UTC.
// It returns the zero time for anything else, including years that the API server would reject.
func decodeTime(text string) time.Time {
	const maxYear = 9999

	text = strings.Replace(strings.ToUpper(text), " ", "T", 1)
	for _, layout := range timestampLayouts {
		parsed, err := time.Parse(layout, text)
		if err != nil {
			continue
		}

		if year := parsed.UTC().Year(); year >= 1 && year <= maxYear {
			return parsed.UTC()
		}
	}

	return decodeUnixTime(text)
}

// decodeUnixTime parses Unix time in seconds or milliseconds, inferring the unit from the magnitude.
func decodeUnixTime(text string) time.Time {
	const (
		minSeconds      = 1e9  // in 2001
		maxSeconds      = 1e10 // in 2286
		millisPerSecond = 1000
	)

	number, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return time.Time{}
	}

	switch {
	case number >= minSeconds && number < maxSeconds:
		return time.UnixMilli(int64(number * millisPerSecond)).UTC()
	case number >= minSeconds*millisPerSecond && number < maxSeconds*millisPerSecond:
		return time.UnixMilli(int64(number)).UTC()
	default:
		return time.Time{}
	}
}

// storableID returns a copy of an agent-assigned ID, or "" if the ID can't be stored verbatim.
func storableID(id string) string {
	if len(id) > maxID || id != textutil.CleanLine(id) {
		return ""
	}
	return strings.Clone(id)
}

// decodeName returns a JSON string or number as a sanitized name, or "" for any other type.
func decodeName(value gjson.Result) string {
	if value.Type != gjson.String && value.Type != gjson.Number {
		return ""
	}
	return cleanName(value.String())
}

// cleanName sanitizes and truncates a name. It returns a copy, so that the name doesn't pin the response in memory.
func cleanName(name string) string {
	return strings.Clone(textutil.Truncate(textutil.CleanLine(name), maxName))
}
