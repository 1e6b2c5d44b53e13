// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// This file finds the results of tools in a task's history. They are evidence of the task's work, so it goes only by
// marks that a model's text can't produce, and skips the messages of clients and of other tasks.

// decodeToolReports adds the reports to a task whose user messages are already decoded.
func decodeToolReports(rawTask Object, task *wire.Task) {
	userMessages := 0

	rawTask.ForEach("history", func(value gjson.Result) bool {
		message := AsObject(value)
		if owner := message.Text("taskId"); owner != "" && owner != task.ID {
			return true
		}

		if userMessages < len(task.UserMessages) && task.UserMessages[userMessages].ID == message.Text("messageId") {
			userMessages++
		}
		if message.Has("role") && !hasUserRole(message) {
			addToolReports(task, message, userMessages)
		}
		return len(task.ToolReports) < maxParts
	})
}

func addToolReports(task *wire.Task, message Object, userMessages int) {
	add := func(_, report gjson.Result) bool {
		if report.IsObject() {
			task.ToolReports = append(task.ToolReports, wire.ToolReport{
				Content:      []byte(report.Raw),
				UserMessages: userMessages,
			})
		}
		return len(task.ToolReports) < maxParts
	}

	message.ForEach("parts", func(part gjson.Result) bool {
		if decodePartKind(part.Get("metadata")) == wire.PartToolResult {
			return add(gjson.Result{}, part.Get("data"))
		}

		langGraphToolReports(task, part).ForEach(add)
		return len(task.ToolReports) < maxParts
	})
}
