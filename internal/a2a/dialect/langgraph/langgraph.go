// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package langgraph reads the tasks of LangGraph's Agent Server 0.16 and 0.20, and the results of LangChain's tools,
// which other servers pass on too.
package langgraph

import (
	"cmp"
	"encoding/json"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect"
	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect/native"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/internal/a2a/rawjson"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// Dialect is that of LangGraph.
type Dialect struct{}

// Vocabulary implements [dialect.Dialect].
func (Dialect) Vocabulary() dialect.Vocabulary {
	return dialect.Vocabulary{
		Forms: []forms.Form{form{}},
		// Each of the server's cards has this.
		SingleTextExtensions: []string{"https://langchain.com/a2a/extensions/history-scope/v1"},
	}
}

// ReadTask recognizes the server by the format of its IDs, THREAD:RUN.
func (Dialect) ReadTask(task *wire.Task, _ gjson.Result, quirks *dialect.Quirks) {
	if !strings.HasPrefix(task.ID, task.ContextID+":") {
		return
	}
	completed := task.State == v1alpha1.TaskStateCompleted

	// The server also reports a completion
	//   - in its response to a message, if the run was canceled or has stopped at interrupt_before;
	//   - in a poll during which the run reaches an interrupt, because it reads the thread before the runs;
	//   - in every poll, once another run of the thread has passed the task's interrupt.
	quirks.UnreliableCompletion = completed
	quirks.HasStockMessage = completed && task.Message == "Task completed successfully"

	// A poll doesn't show an interrupt. At a question from the history, a user would refuse in words, which the graph may
	// take as a yes.
	quirks.HidesQuestion = task.State.Interrupted()

	// The history is the graph's list of messages. It lists only results, and never the value that resumes an interrupt.
	quirks.HidesReplies = true
	quirks.HidesLastCall = !completed
	quirks.ResultList = "toolResults" // also matches tool_results, which the server sends in 0.16 and over A2A 0.3
}

// ReadReport implements [dialect.Dialect].
func (Dialect) ReadReport(report *dialect.Report) {
	if !report.IsResult {
		return
	}

	report.ID = cmp.Or(report.ID, report.Data.Text("toolCallId"))
	if !report.Data.Get("response").Exists() {
		native.SetResult(report, report.Data.Get("content"))
	}

	// LangChain 1.7 returns the result of an MCP tool in content blocks.
	if text, isBlocks := textOfBlocks(report.Value); isBlocks {
		report.BlockList = report.Value
		report.Value = text
	}

	switch {
	case report.Says("User rejected the tool call"): // HumanInTheLoopMiddleware
		report.StandsInFor(wire.CallRejected)
	case strings.HasPrefix(report.Value.Str, "Returning structured response"):
		report.Role = wire.RoleStep
	}
}

// textOfBlocks returns the texts of a list of content blocks as one string. It returns false for any other value, and
// for a list without a text.
func textOfBlocks(value gjson.Result) (gjson.Result, bool) {
	if !value.IsArray() {
		return gjson.Result{}, false
	}

	var texts []string
	for _, block := range value.ForEach {
		members, _ := rawjson.Members(block, "type", "text")
		blockType := members[0].Str
		text := members[1]
		if blockType == "" {
			return gjson.Result{}, false
		}

		if blockType == "text" && text.Type == gjson.String {
			texts = append(texts, text.Str)
		}
	}
	if len(texts) == 0 {
		return gjson.Result{}, false
	}

	joined, _ := json.Marshal(strings.Join(texts, "\n")) // can't fail for a string
	return gjson.ParseBytes(joined), true
}
