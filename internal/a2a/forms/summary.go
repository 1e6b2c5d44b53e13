// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms

import (
	"cmp"
	"regexp"
	"slices"

	"github.com/tidwall/gjson"
)

// adkResponse matches a confirmation response at the start of the data, as serialized by the API server. Its payload
// may have only what kagentReply adds to a decision: the reason for a rejection, and the task of a subagent.
var adkResponse = regexp.MustCompile(
	`^(\{"id":"[^"\\]*","name":"` + adkFunction + `","response":\{"confirmed":(?:true|false)` +
		`(?:,"payload":\{(?:"(?:context_id|rejection_reason|task_id)":"(?:[^"\\]|\\.)*",?)+\})?\}\})(?: |$)`)

// kagentRejectionWithReason matches the data that kagent-langgraph gets for a rejection with a reason.
var kagentRejectionWithReason = regexp.MustCompile(
	`^\{"decision_type":"reject","rejection_reason":"([^"\\]|\\.)+"\}$`)

// middlewareDecision matches one decision for LangChain's HumanInTheLoopMiddleware.
const middlewareDecision = `\{(?:"type":"approve"|(?:"message":"(?:[^"\\]|\\.)*",)?"type":"reject")\}`

// langGraphDecisions matches the data that resumes one interrupt of that middleware, in either of its modes.
var langGraphDecisions = regexp.MustCompile(
	`^\{"resume":\{"[0-9a-f]{32}":(?:` + middlewareDecision +
		`|\{"decisions":\[(?:` + middlewareDecision + `,?)+\]\})\}\}$`)

// ConfirmationSummary summarizes a reply to ADK, LangGraph or kagent 0.10 as "approved", "rejected" or
// "rejected: REASON". data holds the reply's data parts, separated by spaces. It returns "" if the parts contain
// anything else, or if their decisions differ.
func ConfirmationSummary(data string) string {
	return cmp.Or(adkSummary(data), langGraphSummary(data), kagentSummary(data))
}

func langGraphSummary(data string) string {
	if !langGraphDecisions.MatchString(data) {
		return ""
	}

	answer := gjson.Get(data, "resume.*")
	decisions := answer.Get("decisions").Array()
	if len(decisions) == 0 {
		decisions = []gjson.Result{answer}
	}

	first := decisions[0]
	if slices.ContainsFunc(decisions, func(decision gjson.Result) bool { return decision.Raw != first.Raw }) {
		return ""
	}
	if first.Get("type").Str == string(Approve) {
		return "approved"
	}
	if reason := first.Get("message").Str; reason != "" {
		return "rejected: " + reason
	}
	return "rejected"
}

func kagentSummary(data string) string {
	switch {
	case data == `{"decision_type":"approve"}`:
		return "approved"
	case data == `{"decision_type":"reject"}`:
		return "rejected"
	case kagentRejectionWithReason.MatchString(data):
		return "rejected: " + gjson.Get(data, "rejection_reason").Str
	default:
		return ""
	}
}

func adkSummary(data string) string {
	var summary string
	for data != "" {
		match := adkResponse.FindStringSubmatch(data)
		if match == nil {
			return ""
		}
		data = data[len(match[0]):]

		decision := describeADKResponse(gjson.Get(match[1], "response"))
		if summary != "" && summary != decision {
			return ""
		}
		summary = decision
	}

	return summary
}

func describeADKResponse(response gjson.Result) string {
	if response.Get("confirmed").Bool() {
		return "approved"
	}
	if reason := response.Get("payload.rejection_reason").Str; reason != "" {
		return "rejected: " + reason
	}
	return "rejected"
}
