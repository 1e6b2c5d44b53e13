// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package expect

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/decode"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// This file reads the results of tools from the reports of the different frameworks.

// call identifies one call of a tool. It can have several reports: a copy in the history and one in an artifact, a
// placeholder while it waits for an approval, or a repetition after the agent's crash.
type call struct {
	name string
	// id is empty if the framework reports none. Some model providers give all calls the same one.
	id string
}

// toolResult is what one report says about a call.
type toolResult struct {
	call
	// value is what the tool has returned, without the framework's wrappers.
	value gjson.Result
	// failed is true if the result is an error, a placeholder or a rejection.
	failed bool
	// turn is the number of user messages before the report.
	turn int
}

// toolResults returns the results that count for the job's task, in order.
//
// A report after a reply supersedes the call's last report before that reply, which was only a placeholder. Otherwise a
// later report never replaces an earlier one: if all calls share an id, an error would hide a payment.
func (r Response) toolResults() []toolResult {
	reports := r.toolReports()
	results := make([]toolResult, 0, len(reports))
	latest := map[call]int{}

	for _, report := range reports {
		result := readReport(report)
		if result.name == "" {
			continue
		}

		previous, isKnown := latest[result.call]
		if isKnown && result.id != "" && results[previous].turn < result.turn {
			results[previous] = result
			continue
		}

		latest[result.call] = len(results)
		results = append(results, result)
	}
	return results
}

// toolReports returns the framework's reports about the job's task.
func (r Response) toolReports() []wire.ToolReport {
	var reports []wire.ToolReport
	lastTurn := 0

	if task := r.Task; task != nil {
		lastTurn = len(task.UserMessages)

		// LangGraph's Agent Server 0.16 lists earlier messages of a context as the task's own if they came through its
		// other API. If the job's message doesn't show, only the last turn is certain to be its work.
		start := task.IndexOfUserMessage(r.messageID)
		if start < 0 {
			start = lastTurn - 1
		}

		for _, report := range task.ToolReports {
			if report.UserMessages > start {
				reports = append(reports, report)
			}
		}
	}

	for _, part := range r.parts() {
		if part.Kind == wire.PartToolResult {
			reports = append(reports, wire.ToolReport{Content: part.Content, UserMessages: lastTurn})
		}
	}
	return reports
}

// readReport reads the report of ADK 2.17 and kagent 0.10, which has an "id" and a "response", or that of LangGraph's
// Agent Server 0.16, which has a "toolCallId" and a "content".
func readReport(report wire.ToolReport) toolResult {
	content := gjson.ParseBytes(report.Content)
	members, _ := findMembers(content, "name", "id", "toolCallId", "response", "content", "status")
	name, id, status := members[0].Str, cmp.Or(members[1].Str, members[2].Str), members[5].Str

	response := members[3]
	if !response.Exists() {
		response = members[4]
	}
	value, isMCPError := removeWrappers(response)

	return toolResult{
		call:   call{name: name, id: id},
		value:  value,
		failed: isMCPError || status == "error" || describesError(value),
		turn:   report.UserMessages,
	}
}

// removeWrappers returns the value inside the wrappers of MCP and ADK, and whether MCP marks it as an error.
func removeWrappers(value gjson.Result) (inner gjson.Result, isError bool) {
	members, count := findMembers(value, "result", "isError", "output")
	marker, output := members[1], members[2]

	if marker.IsBool() {
		isError = marker.Bool()
		value = unwrapMCP(value)
		members, count = findMembers(value, "result")
	} else if count == 1 && output.Exists() {
		// ADK for Go 2.1, and thus the Go runtime of kagent 0.10, has put an MCP tool's structured content or text here.
		// It reports an error without this wrapper.
		value = output
		members, count = findMembers(value, "result")
	}

	// ADK wraps all but an object in one whose only member is "result".
	if count == 1 && members[0].Exists() {
		return members[0], isError
	}
	return value, isError
}

// Frameworks report these outcomes like any other result.
const (
	// adkReflectedError is the response_type with which ADK 2.17's ReflectAndRetryToolPlugin reports an exception.
	adkReflectedError = "ERROR_HANDLED_BY_REFLECT_AND_RETRY_PLUGIN"
	// kagentPlaceholder is the status of a call that waits for an approval at kagent 0.10.
	kagentPlaceholder = "confirmation_requested"
	// kagentRejection begins the text of a call that kagent 0.10 didn't run.
	kagentRejection = "Tool call was rejected by user"
)

// emptyValues are the spellings of a member "error" that reports no error.
var emptyValues = []string{"", "null", "false", "0", `""`, "{}", "[]"}

// describesError reports whether the content of a result shows that the call hasn't done its work.
func describesError(value gjson.Result) bool {
	if strings.HasPrefix(value.Str, kagentRejection) {
		return true
	}

	// A text may be JSON. Every job pays for this function, so it neither validates that nor parses it in vain.
	content := cmp.Or(value.Str, value.Raw)
	names := []string{"error", "status", "response_type"}
	if !slices.ContainsFunc(names, func(name string) bool { return strings.Contains(content, name) }) {
		return false
	}

	members, _ := findMembers(gjson.Parse(content), names...)
	cause, status, responseType := members[0], members[1].Str, members[2].Str

	isError := !slices.Contains(emptyValues, cause.Raw) || strings.EqualFold(status, "error")
	return isError || status == kagentPlaceholder || responseType == adkReflectedError
}

// object returns the result as the JSON object that a pattern is compared with.
func (r toolResult) object() []byte {
	raw := cmp.Or(r.value.Raw, "null")
	if r.value.Type == gjson.String && isJSON(r.value.Str) {
		// The filter for the whole response has seen only a string here.
		raw = decode.WithoutPrivateState(r.value.Str)
	}

	if !gjson.Parse(raw).IsObject() {
		raw = `{"result":` + raw + "}"
	}
	return []byte(raw)
}

// findMembers returns the first member with each name, and the number of all members. It reads the value once, whereas
// each call of Get would read it again. Anything but an object has no members.
func findMembers(value gjson.Result, names ...string) (found []gjson.Result, count int) {
	found = make([]gjson.Result, len(names))
	if !value.IsObject() {
		return found, 0
	}

	for name, member := range value.ForEach {
		count++
		if i := slices.Index(names, name.Str); i >= 0 && !found[i].Exists() {
			found[i] = member
		}
	}
	return found, count
}

// unwrapMCP returns the structured content of an MCP CallToolResult, or else its only text.
func unwrapMCP(result gjson.Result) gjson.Result {
	if structured := result.Get("structuredContent"); structured.IsObject() {
		return structured
	}

	text := result.Get("content.0.text")
	if text.Exists() && !result.Get("content.1").Exists() {
		return text
	}
	return result
}
