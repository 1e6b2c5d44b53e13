// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"fmt"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/rawjson"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// SendResult decodes a SendMessage result. For a reply, it also checks that the result is about the right task.
func SendResult(value gjson.Result, sent *a2a.Message) wire.Result {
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

// TaskResult decodes a result that must be a task. If taskID is not empty, the task must have that ID.
func TaskResult(value gjson.Result, taskID string) wire.Result {
	rawTask := findObject(value, isTask)
	if rawTask == nil {
		return InvalidResult(value)
	}

	task, entries := decodeTask(rawTask)
	if taskID != "" && task.ID != taskID {
		return taskMismatchResult(taskID, task.ID)
	}

	decodeResults(rawTask, &task, entries)
	return wire.Result{Outcome: wire.Accepted, Task: &task}
}

// decodeTaskOrMessage prefers a task to a direct message, so that the ID of work in progress is never lost.
func decodeTaskOrMessage(value gjson.Result, sentID string) wire.Result {
	if HasTask(value) {
		return TaskResult(value, "")
	}

	message := findObject(value, func(o rawjson.Object) bool { return isAgentMessage(o, sentID) })
	if message == nil {
		return InvalidResult(value)
	}

	return decodeDirectMessage(message)
}

// decodeDirectMessage decodes a message that the agent returned instead of a task. If the message references a task,
// the result contains both.
func decodeDirectMessage(message rawjson.Object) wire.Result {
	var metadata resultMetadata
	metadata.add(message, "")

	parts, _ := decodeParts(message, maxParts)
	parts = append(parts, metadata.encode()...)

	preview := messagePreview(message, maxDirectPreview)
	result := wire.Result{
		Outcome:                wire.Accepted,
		DirectMessage:          &preview,
		DirectMessageParts:     parts,
		DirectMessageContextID: storableID(message.Text("contextId")),
	}

	if taskID := storableID(message.Text("taskId")); taskID != "" {
		result.Task = &wire.Task{
			ID:           taskID,
			ContextID:    result.DirectMessageContextID,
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
	if task.ContextID == "" || !ContextMatcher(sent.ContextID)(task.ContextID) {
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
		textutil.Truncate(requestedID, MaxName), textutil.Truncate(returnedID, MaxName))
	return ambiguous(wire.CodeTaskMismatch, detail)
}

// InvalidResult returns an Ambiguous result that explains why a value is neither a task nor a message.
func InvalidResult(value gjson.Result) wire.Result {
	has := func(member string) bool {
		return findObject(value, func(o rawjson.Object) bool { return o.Has(member) }) != nil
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

// DropPartialResults removes everything that may be incomplete from the result of a truncated response. The IDs and
// the state, which were found before the cut, remain valid.
func DropPartialResults(result wire.Result) wire.Result {
	task := result.Task
	if result.Outcome != wire.Accepted || task == nil {
		return ambiguous(wire.CodeResponseTooLarge, "the response has more than 32 MiB or a million JSON values")
	}

	task.Truncated = true
	task.MoreArtifacts = max(1, len(task.Artifacts)+task.MoreArtifacts)
	task.Artifacts = nil
	task.MessageParts = nil
	task.ResultMetadata = nil
	task.Metadata = nil

	DropHistory(task)

	if task.MessageFromHistory {
		task.Message = ""
		task.MessageFromHistory = false
	}

	return result
}

// DropHistory removes what is left of a history that was cut. It would be mistaken for proof that the agent never
// received a message, or never called a tool.
func DropHistory(task *wire.Task) {
	task.History = nil
	task.OtherTasksHistory = nil
	task.UserMessages = nil
	task.ToolReports = nil
	task.Transcript = nil
	task.LastWords = ""
	task.TextBeforeLastWords = ""
}

// ambiguous returns the result of a response that proves nothing.
func ambiguous(code wire.Code, detail string) wire.Result {
	return wire.Result{Outcome: wire.Ambiguous, Code: code, Detail: textutil.CleanLine(detail)}
}
