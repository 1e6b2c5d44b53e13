// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package expect

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/decode"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// toolResult is what one call of a tool has returned.
type toolResult struct {
	Name string `json:"name"`
	// Response is a JSON object. It is nil for a tool that the expectation doesn't name.
	Response jsontext.Value `json:"response,omitzero"`
	// Error is true if the framework has marked the call as failed.
	Error bool `json:"error,omitzero"`
}

// encodeOptions keep a response's strings as the tool wrote them, since a user may copy them into a pattern.
var encodeOptions = json.JoinOptions(json.JoinOptions(leniently...), jsontext.PreserveRawStrings(true))

// checkTools requires a matching result for each expected tool.
func checkTools(expected []v1alpha1.ExpectedTool, response Response) *Failure {
	if len(expected) == 0 {
		return nil
	}

	results := readToolResults(response, expected)
	if len(results) == 0 {
		return &Failure{Cause: "no result of any tool was reported"}
	}

	for _, tool := range expected {
		pattern := parsePattern(tool.Response.Raw)
		isEvidence := func(result toolResult) bool {
			return result.Name == tool.Name && !result.Error && matches(pattern, result.Response)
		}

		if !slices.ContainsFunc(results, isEvidence) {
			return &Failure{Cause: "no result of the tool " + tool.Name + " matches", Tools: encodeToolResults(results)}
		}
	}
	return nil
}

// readToolResults returns the distinct results in a response. Only those of the expected tools have their content.
func readToolResults(response Response, expected []v1alpha1.ExpectedTool) []toolResult {
	type identity struct {
		name, response string
		failed         bool
	}
	seen := map[identity]bool{} // a report may be in both the history and an artifact

	var results []toolResult
	for _, content := range response.toolReports() {
		report := gjson.ParseBytes(content)
		result := toolResult{Name: report.Get("name").Str}

		var value string
		if slices.ContainsFunc(expected, func(tool v1alpha1.ExpectedTool) bool { return tool.Name == result.Name }) {
			value, result.Error = unwrap(report)
		}

		id := identity{name: result.Name, response: value, failed: result.Error}
		if result.Name != "" && !seen[id] {
			seen[id] = true
			result.Response = append(result.Response, value...)
			results = append(results, result)
		}
	}
	return results
}

// toolReports returns the framework's reports about the job's task, as JSON.
func (r Response) toolReports() [][]byte {
	var reports [][]byte

	if task := r.Task; task != nil {
		// LangGraph's Agent Server 0.16 repeats the earlier messages of a context as the task's own. If the job's
		// message doesn't show, only the last turn is certain to be its work.
		start := task.IndexOfUserMessage(r.MessageID)
		if start < 0 {
			start = len(task.UserMessages) - 1
		}

		for _, report := range task.ToolReports {
			if report.UserMessages > start {
				reports = append(reports, report.Content)
			}
		}
	}

	for _, part := range r.parts() {
		if part.Kind == wire.PartToolResult {
			reports = append(reports, part.Content)
		}
	}
	return reports
}

// unwrap returns what a tool has returned as a JSON object, and whether the report marks it as an error.
func unwrap(report gjson.Result) (response string, failed bool) {
	members, _ := findMembers(report, "response", "content", "status")
	value, content, status := members[0], members[1], members[2]

	// ADK 2.17 and kagent 0.10 report a "response", and LangGraph's Agent Server 0.16 a "content".
	if !value.Exists() {
		value = content
	}

	value, isMCPError := removeWrappers(value)
	failed = isMCPError || status.Str == "error"

	raw := cmp.Or(value.Raw, "null")
	if value.Type == gjson.String && isJSON(value.Str) {
		// The filter for the whole response has seen only a string here.
		raw = decode.WithoutPrivateState(value.Str)
	}

	if !gjson.Parse(raw).IsObject() {
		raw = `{"result":` + raw + "}"
	}
	return raw, failed
}

// removeWrappers returns the value inside the wrappers of MCP and ADK, and whether MCP marks it as an error.
func removeWrappers(value gjson.Result) (inner gjson.Result, isError bool) {
	members, count := findMembers(value, "result", "isError")
	if marker := members[1]; marker.IsBool() {
		isError = marker.Bool()
		value = unwrapMCP(value)
		members, count = findMembers(value, "result")
	}

	// ADK wraps all but an object in one whose only member is "result".
	if count == 1 && members[0].Exists() {
		return members[0], isError
	}
	return value, isError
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

// encodeToolResults returns a JSON list with one result on each line.
func encodeToolResults(results []toolResult) []byte {
	lines := make([][]byte, len(results))
	for i, result := range results {
		line, err := json.Marshal(result, encodeOptions)
		if err != nil {
			// The response is malformed, so it has matched nothing.
			line, _ = json.Marshal(toolResult{Name: result.Name, Error: result.Error}, encodeOptions)
		}
		lines[i] = line
	}

	return slices.Concat([]byte("["), bytes.Join(lines, []byte(",\n")), []byte("]"))
}
