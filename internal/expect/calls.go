// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package expect

import (
	"slices"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/decode"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// This file follows each call of a tool through its reports. A call counts from its start, because a tool can do its
// work and then raise an exception, or never return.
//
//	started ──────────────────► returned
//	   │                           ▲
//	   └──► awaitingApproval ──────┘
//	               └─────────────► rejected

// stage is how far a call has come.
type stage int

const (
	started stage = iota
	awaitingApproval
	rejected
	returned
)

// callKey connects the reports of one call.
type callKey struct {
	name string
	// id is empty if the framework reports none. Some model providers give all calls the same one.
	id string
}

// toolCall is what is known about one call.
type toolCall struct {
	callKey
	stage stage
	// value is what the tool has returned, without the framework's wrappers.
	value gjson.Result
	// blocks is the list of content blocks whose text is value, if the result is one.
	blocks gjson.Result
	// markedAsError is true if the framework or MCP reports an error, whatever value says.
	markedAsError bool
	// failed is true if value is an error, or is negative.
	failed bool
	// negative is true if value is no error but says no, as the status "declined" does. A tool that only looks a
	// payment up returns that too, so a pattern can expect it.
	negative bool
	// placeholder is true if value only stands in for the result of a call that waits for a sign-in.
	placeholder bool
	// turn is the number of user messages before the latest report.
	turn int
	// round counts the model's steps. Calls that it has made at once share a round, since their order means nothing.
	round int
	// firstTurn is like turn, for the first report.
	firstTurn int
	// askedForApproval is true if the framework has asked for the call's approval, and so reports a refusal itself.
	askedForApproval bool
}

// toolCalls returns the calls that may have run for the job's task, in order. Each is either started or returned.
func (r Response) toolCalls() []toolCall {
	calls := slices.Clone(r.reported)

	for i, call := range calls {
		if call.stage == awaitingApproval && r.mayBeApproved(call) {
			calls[i].stage = started
		}
	}

	return slices.DeleteFunc(calls, func(call toolCall) bool {
		return call.stage == awaitingApproval || call.stage == rejected
	})
}

// mayBeApproved reports whether the task has left the question that a call was waiting for. ADK 2.17 doesn't report the
// call again when it starts, and the history of a failed task may lack the reply.
func (r Response) mayBeApproved(call toolCall) bool {
	if r.Task == nil {
		return false
	}

	hasFailed := r.Task.State == v1alpha1.TaskStateFailed || r.Task.State == v1alpha1.TaskStateRejected
	return hasFailed || call.turn < r.lastTurn()
}

// mergeReports returns one entry for each run of a tool.
func mergeReports(reports []wire.ToolReport) []toolCall {
	calls := make([]toolCall, 0, len(reports))
	latest := map[callKey]int{}
	round := 0
	followsResult := false

	for _, report := range reports {
		next := readReport(report)
		next.firstTurn = next.turn
		if next.name == "" {
			continue
		}

		i, isKnown := latest[next.callKey]
		if isKnown && calls[i].isContinuedBy(next) {
			next.round = calls[i].round
			calls[i] = calls[i].advance(next)
			followsResult = followsResult || report.Result != nil
			continue
		}

		if followsResult {
			round++
		}
		next.round = round
		followsResult = report.Result != nil

		latest[next.callKey] = len(calls)
		calls = append(calls, next)
	}
	return calls
}

// isContinuedBy reports whether a later report with the same key is about the same run of the tool. It may not be,
// because an agent repeats a call after a crash, and because all calls may share an id.
func (c toolCall) isContinuedBy(next toolCall) bool {
	switch {
	case c.stage == awaitingApproval:
		return true
	case next.stage == started:
		return false
	case c.stage == started, next.stage == awaitingApproval:
		// A tool that asks for its own approval first returns a placeholder in its own words.
		return true
	default:
		// Only a reply turns a result into a placeholder. Otherwise an error could hide a payment.
		return next.id != "" && c.turn < next.turn
	}
}

// advance returns the call after a report that continues it.
func (c toolCall) advance(next toolCall) toolCall {
	next.firstTurn = c.firstTurn
	next.askedForApproval = c.askedForApproval || c.stage == awaitingApproval

	if c.stage == awaitingApproval {
		hasRun := next.stage == returned && c.turn < next.turn
		if !hasRun && next.stage != rejected {
			return c // a placeholder, or a copy of an earlier report
		}
	}

	// If nobody was asked, the words of a rejection come from the tool or its sub-agent, which has run.
	if c.stage == started && next.stage == rejected {
		next.stage = returned
	}
	return next
}

// toolReports returns the framework's reports about the job's task: those in the history, then those in the results.
func (r Response) toolReports() []wire.ToolReport {
	reports := r.reportsInHistory()
	inHistory := len(reports)

	for _, part := range r.partsOutsideHistory() {
		report := wire.ToolReport{UserMessages: r.lastTurn()}

		switch part.Kind {
		case wire.PartToolResult:
			report.Result = part.Content
		case wire.PartToolCall:
			report.Call = decode.ToolCall(gjson.ParseBytes(part.Content))
		default:
			continue
		}
		reports = append(reports, report)
	}

	markSignInPlaceholders(reports, inHistory)
	return reports
}

// partsOutsideHistory leaves out a message that was taken from the history, whose reports would otherwise count twice.
func (r Response) partsOutsideHistory() []wire.ArtifactPart {
	parts := r.parts()
	if r.Task != nil && r.Task.MessageFromHistory {
		return parts[:len(parts)-len(r.Task.MessageParts)]
	}
	return parts
}

func (r Response) reportsInHistory() []wire.ToolReport {
	if r.Task == nil {
		return nil
	}

	// LangGraph's Agent Server 0.16 lists earlier messages of a context as the task's own if they came through its
	// other API. If the job's message doesn't show, only the last turn is certain to be its work.
	start := r.Task.IndexOfUserMessage(r.messageID)
	if start < 0 {
		start = r.lastTurn() - 1
	}

	var reports []wire.ToolReport
	for _, report := range r.Task.ToolReports {
		if report.UserMessages > start {
			reports = append(reports, report)
		}
	}
	return reports
}

// lastTurn returns the number of the task's user messages.
func (r Response) lastTurn() int {
	if r.Task == nil {
		return 0
	}
	return len(r.Task.UserMessages)
}
