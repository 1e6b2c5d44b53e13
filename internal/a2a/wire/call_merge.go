// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package wire

import "slices"

// This file follows each call of a tool through its reports.

// Calls returns the calls that the response reports, in order. messageID is the id of the job's message. What the
// history shows before it doesn't count.
func (r *Result) Calls(messageID string) []Call {
	var reports []ToolReport
	parts := r.Parts()
	lastTurn := 0

	if task := r.Task; task != nil {
		reports = task.reportsAfter(messageID)
		lastTurn = len(task.UserMessages)
		if task.MessageFromHistory {
			parts = parts[:len(parts)-len(task.MessageParts)] // their reports would count twice
		}
	}
	inHistory := len(reports)

	for _, part := range parts {
		if part.Report != nil {
			report := *part.Report
			report.Turn = lastTurn
			reports = append(reports, report)
		}
	}

	markSignInPlaceholders(reports, inHistory)
	return mergeReports(reports)
}

// Parts returns the parts of the artifacts and of the message, in that order.
func (r *Result) Parts() []ArtifactPart {
	if r.Task == nil {
		return r.DirectMessageParts
	}

	var parts []ArtifactPart
	for _, artifact := range r.Task.Artifacts {
		parts = append(parts, artifact.Parts...)
	}
	return slices.Concat(parts, r.Task.MessageParts)
}

func (t *Task) reportsAfter(messageID string) []ToolReport {
	// An agent may list earlier messages of a context as the task's own. If the job's message doesn't show, only the last
	// turn is certain to be its work.
	start := t.IndexOfUserMessage(messageID)
	if start < 0 {
		start = len(t.UserMessages) - 1
	}

	return slices.DeleteFunc(slices.Clone(t.ToolReports), func(report ToolReport) bool { return report.Turn <= start })
}

// mergeReports returns one entry for each run of a tool.
func mergeReports(reports []ToolReport) []Call {
	calls := make([]Call, 0, len(reports))
	latest := map[CallKey]int{}
	round := 0
	followsResult := false

	for _, report := range reports {
		next := report.Call
		next.FirstTurn = next.Turn
		next.FirstPosition = next.Position
		next.Guarded = next.Stage == CallAwaitingApproval && next.Error
		if next.Name == "" {
			continue
		}

		i, isKnown := latest[next.CallKey]
		if isKnown && calls[i].isContinuedBy(next) {
			next.Round = calls[i].Round
			next.LastRound = round
			calls[i] = calls[i].advance(next)
			followsResult = followsResult || report.Result != nil
			continue
		}

		if followsResult {
			round++
		}
		next.Round = round
		next.LastRound = round
		followsResult = report.Result != nil

		latest[next.CallKey] = len(calls)
		calls = append(calls, next)
	}
	return calls
}

// isContinuedBy reports whether a later report with the same key is about the same run of the tool. It may not be,
// because an agent repeats a call after a crash, and because all calls may share an id.
func (c Call) isContinuedBy(next Call) bool {
	switch {
	case c.Stage == CallAwaitingApproval, c.Stage == CallUnsent:
		return true
	case next.Stage == CallUnsent:
		return c.Stage == CallStarted // a call that has returned has run
	case next.Stage == CallStarted:
		return false
	case c.Stage == CallStarted, next.Stage == CallAwaitingApproval:
		// A tool that asks for its own approval first returns a placeholder in its own words.
		return true
	default:
		// Only a reply turns a result into a placeholder. Otherwise an error could hide a payment.
		return next.ID != "" && c.Turn < next.Turn
	}
}

// advance returns the call after a report that continues it.
func (c Call) advance(next Call) Call {
	next.FirstTurn = c.FirstTurn
	next.ReadOnly = c.ReadOnly
	next.FirstPosition = c.FirstPosition
	if c.Arguments != nil {
		next.Arguments = c.Arguments
	}
	next.AskedForApproval = c.AskedForApproval || c.Stage == CallAwaitingApproval
	next.Guarded = next.Guarded || c.Guarded
	c.Guarded = next.Guarded

	if c.Stage == CallAwaitingApproval {
		hasRun := next.Stage == CallReturned && c.Turn < next.Turn
		if !hasRun && next.Stage != CallRejected && next.Stage != CallUnsent {
			return c // a placeholder, or a copy of an earlier report
		}
	}

	// If nobody was asked, the words of a rejection come from the tool or its sub-agent, which has run.
	if c.Stage == CallStarted && next.Stage == CallRejected {
		next.Stage = CallReturned
	}
	return next
}

// markSignInPlaceholders marks what a tool returns instead of doing its work while it lacks a credential. The tool
// chooses those words itself, so only the request to sign in identifies them. The first inHistory reports are those of
// the history; the turn of the others is unknown.
func markSignInPlaceholders(reports []ToolReport, inHistory int) {
	// requests has the turns in which each call has asked for a sign-in, until their placeholders are found.
	requests := map[string][]int{}
	requestIDs := map[string]bool{} // a request may be both in the history and in an artifact
	for _, report := range reports {
		if id := report.SignInFor; id != "" && !requestIDs[report.ID] {
			requestIDs[report.ID] = true
			requests[id] = append(requests[id], report.Turn)
		}
	}
	if len(requests) == 0 {
		return
	}

	// After a sign-in that has failed, the tool returns its placeholder again.
	placeholders := map[CallKey]string{}
	for i, report := range reports {
		if report.Result == nil {
			continue
		}

		turns := requests[report.ID]
		followsRequest := len(turns) > 0 && (i >= inHistory || turns[0] == report.Turn)
		if followsRequest {
			requests[report.ID] = turns[1:]
			placeholders[report.CallKey] = string(report.Result)
		}

		placeholder, isKnown := placeholders[report.CallKey]
		reports[i].Placeholder = isKnown && placeholder == string(report.Result)
	}
}
