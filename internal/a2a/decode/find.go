// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/rawjson"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// Agents and gateways nest a result in various ways. This file finds it, without decoding its content.

// HasTask reports whether a value contains a task.
func HasTask(value gjson.Result) bool {
	return findObject(value, isTask) != nil
}

// HasAgentMessage reports whether a value contains a message from the agent.
func HasAgentMessage(value gjson.Result) bool {
	return findObject(value, func(o rawjson.Object) bool { return isAgentMessage(o, "") }) != nil
}

// Event decodes the event of a stream, which may be truncated. The caller sets its size.
func Event(event gjson.Result) wire.Event {
	if findObject(event, isArtifactUpdate) != nil {
		return wire.Event{IsArtifact: true}
	}

	stateOf := func(o rawjson.Object) v1alpha1.TaskState {
		status := o.Object("status")
		if o.Has("statusUpdate") {
			status = o.Object("statusUpdate").Object("status")
		}
		return decodeState(status.Get("state"))
	}
	state := stateOf(findObject(event, func(o rawjson.Object) bool { return stateOf(o) != "" }))

	return wire.Event{MaySettle: state != v1alpha1.TaskStateWorking && state != v1alpha1.TaskStateSubmitted}
}

// PeekTask returns the ID and the state of the task in a value, which may be truncated. Both are empty if there is no
// task. The ID shares memory with the value.
func PeekTask(value gjson.Result) (string, v1alpha1.TaskState) {
	task := findObject(value, isTask)
	return task.Text("id"), decodeState(task.Object("status").Get("state"))
}

// wrappers are the members under which agents and gateways nest a result. See TestSendMessage_accepts.
var wrappers = []string{"result", "response", "payload", "data", "task", "message"}

// maxWrapperDepth limits how many nested wrappers are searched.
const maxWrapperDepth = 4

// findObject searches a value and its wrappers for the outermost matching object. It returns nil if there is none.
func findObject(value gjson.Result, matches func(rawjson.Object) bool) rawjson.Object {
	return findWrapped(value, matches, maxWrapperDepth)
}

func findWrapped(value gjson.Result, matches func(rawjson.Object) bool, depth int) rawjson.Object {
	candidate := rawjson.AsObject(value)
	if candidate == nil || matches(candidate) {
		return candidate
	}
	if depth == 0 {
		return nil
	}

	for _, wrapper := range wrappers {
		if found := findWrapped(candidate.Get(wrapper), matches, depth-1); found != nil {
			return found
		}
	}
	return nil
}

// isTask reports whether an object has a usable string ID and a status with a state.
func isTask(o rawjson.Object) bool {
	return storableID(o.Text("id")) != "" && decodeState(o.Object("status").Get("state")) != ""
}

// isAgentMessage reports whether an object is a message from the agent, rather than an echo of the one that was sent.
func isAgentMessage(o rawjson.Object, sentID string) bool {
	if hasUserRole(o) {
		return false
	}

	id := o.Text("messageId")
	parts := o.Get("parts")
	if id == "" {
		// Without an ID, only a non-empty list of parts identifies a message.
		return parts.IsArray() && parts.Get("#").Int() > 0
	}

	return id != sentID && (parts.IsArray() || parts.IsObject())
}

func hasUserRole(message rawjson.Object) bool {
	const protobufRoleUser = "1"

	role := message.Get("role")
	return strings.HasSuffix(strings.ToLower(role.String()), "user") || role.Raw == protobufRoleUser
}

func isArtifactUpdate(event rawjson.Object) bool {
	return event.Has("artifactUpdate") || event.Has("artifact")
}
