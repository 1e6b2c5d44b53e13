// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package adk reads the tasks of Google's Agent Development Kit for Python 2.17, Go 2.2 and JavaScript 2.0.
package adk

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect"
	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect/native"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// Dialect is that of ADK.
type Dialect struct{ dialect.Plain }

// BookkeepingKeys matches, after their prefix, the keys that ADK attaches to every task for its own use.
const BookkeepingKeys = `(app_name|author|branch|actions|[a-z_]+_id)(\.|$)`

// Vocabulary implements [dialect.Dialect].
func (Dialect) Vocabulary() dialect.Vocabulary {
	return dialect.Vocabulary{
		Forms: []forms.Form{form{}},
		// Thoughts are ordinary text parts with this mark. See https://github.com/google/adk-python/issues/4676.
		MarkPrefixes: []string{"adk_"},
		PartTypes: map[string]wire.PartKind{
			"executablecode":      wire.PartToolCall,
			"codeexecutionresult": wire.PartToolResult,
		},
		PrivateMembers: []string{
			// ADK for Python sends each change to its session, which includes its client secret and its users' tokens.
			"adk_actions",
			// A request for a credential includes the agent's own.
			"rawAuthCredential", "raw_auth_credential", "exchangedAuthCredential", "exchanged_auth_credential",
		},
		PublicPaths: []string{"authType", "oauth2.authUri"}, // a user needs these to sign in
		CallUsage:   map[string][]string{"adk_usage_metadata": nil},
		Bookkeeping: []*regexp.Regexp{regexp.MustCompile("^adk_" + BookkeepingKeys)},
	}
}

// ReadTask recognizes the default executor of ADK for Python, which alone names an event in the task's metadata. It
// makes an artifact only of a run's last event, even if that is one of several parallel answers, or ends a loop.
func (Dialect) ReadTask(task *wire.Task, metadata gjson.Result, quirks *dialect.Quirks) {
	if task.State == v1alpha1.TaskStateCompleted && metadata.Get("adk_event_id").Exists() {
		quirks.HasPartialResult = true
	}
}

const (
	// requestPrefix begins the names of the functions with which ADK asks the user.
	requestPrefix = "adk_request_"
	// placeholderText begins the error of a call that waits for an approval.
	placeholderText = "This tool call requires confirmation"
	// rejectionText begins the error of a call that was rejected.
	rejectionText = "This tool call is rejected."
	// reflectedError is the response_type with which ReflectAndRetryToolPlugin reports an exception.
	reflectedError = "ERROR_HANDLED_BY_REFLECT_AND_RETRY_PLUGIN"
)

// steps are the functions with which an agent hands over, gives a structured answer, or ends its task.
var steps = []string{"transfer_to_agent", "exit_loop", "set_model_response", "finish_task"}

// ReadReport implements [dialect.Dialect].
func (Dialect) ReadReport(report *dialect.Report) {
	if report.IsResult {
		readResult(report)
	} else {
		readCall(report)
	}

	if strings.HasPrefix(report.Name, requestPrefix) {
		report.Role = wire.RoleQuestion
	} else if slices.Contains(steps, report.Name) {
		report.Role = wire.RoleStep
	}
}

func readCall(report *dialect.Report) {
	switch {
	case report.Data.Has("willContinue"):
		// If its model streams, ADK reports the fragments of a call, and then the whole call.
		report.ToolReport = wire.ToolReport{}
	case report.Name == ConfirmationFunction:
		guarded := report.Data.Object("args").Object("originalFunctionCall")
		report.Name = guarded.Text("name")
		report.ID = guarded.Text("id")
		report.Args = guarded.Get("args")
		report.Stage = wire.CallAwaitingApproval
	case report.Name == credentialFunction:
		report.SignInFor = report.Data.Object("args").Text("functionCallId")
		report.Args = gjson.Result{} // they describe the credential
	}
}

func readResult(report *dialect.Report) {
	// ADK for Go 2.1 has put an MCP tool's structured content or text here. It reports an error without this wrapper.
	if output, isWrapped := native.Unwrap(report.Data.Get("response"), "output"); isWrapped {
		report.Value, _ = native.Unwrap(output, "result")
	}

	switch {
	case report.Says(rejectionText):
		report.StandsInFor(wire.CallRejected)
	case report.Says(placeholderText):
		report.StandsInFor(wire.CallAwaitingApproval)
	case report.Has("response_type", reflectedError):
		report.Error = true
	}
}

// plainResponse matches a confirmation response, as serialized by the API server. Its payload may have only what kagent
// adds to a decision: the reason for a rejection, and the task of a subagent.
var plainResponse = regexp.MustCompile(
	`^\{"id":"[^"\\]*","name":"` + ConfirmationFunction + `","response":\{"confirmed":(?:true|false)` +
		`(?:,"payload":\{(?:"(?:context_id|rejection_reason|task_id)":"(?:[^"\\]|\\.)*",?)+\})?\}\}$`)

// ReadReply implements [dialect.Dialect].
func (Dialect) ReadReply(part forms.Part, reply *dialect.Reply) {
	// A part of any type counts, because ADK also accepts the call that it would have asked with.
	reply.ActsInAnyMessage = reply.ActsInAnyMessage || part.Metadata.Get("adk_type").Exists()
	reply.SignsIn = reply.SignsIn || part.Data.Get("name").Str == credentialFunction

	response := part.Data.Get("response")
	reply.AddAnswer(response.Get("confirmed"))

	// A workflow parses a text as JSON if it can. If it has asked for a boolean, false needn't refuse anything.
	result := response.Get("result")
	if json.Valid([]byte(result.Str)) {
		reply.Answers = append(reply.Answers, native.DecisionsOr(gjson.Parse(result.Str))...)
	} else if result.Exists() && result.Type != gjson.False {
		reply.Answers = append(reply.Answers, native.DecisionsOr(result)...)
	}

	if part.Data.Get("name").Str == inputFunction && part.Data.Get("@keys").Raw == `["id","name","response"]` {
		reply.Entered = response
		if response.Get("@keys").Raw == `["result"]` {
			reply.Entered = result
		}
	}
	if plainResponse.MatchString(part.Data.Raw) {
		reply.Summary = summarize(response)
	}
}

func summarize(response gjson.Result) string {
	if response.Get("confirmed").Bool() {
		return dialect.Approved
	}
	return dialect.Rejected(response.Get("payload.rejection_reason").Str)
}
