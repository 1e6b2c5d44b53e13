// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package langgraph

import (
	"regexp"
	"slices"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect"
	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect/native"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
)

// perCallDecisions are the types of answer in the per_call mode of LangChain's middleware, and in its HumanResponse.
// Other data has a type too.
var perCallDecisions = []string{"approve", "reject", "edit", "respond", "accept", "response", "ignore"}

// skippingDecisions are the types of HumanResponse after which the tool returns without running.
var skippingDecisions = []string{"response", "ignore"}

// ReadReply implements [dialect.Dialect]. The member "resume" is an ordinary word, and resumes nothing in another task.
func (Dialect) ReadReply(part forms.Part, reply *dialect.Reply) {
	resumes := part.Data.Get("resume").Exists()
	first := len(reply.Answers)

	for _, value := range unwrapResume(part.Data) {
		native.AddAnswers(reply, value)
		reply.AddAnswer(value.Get("decisions.0.type"))

		if decision := value.Get("type"); resumes && slices.Contains(perCallDecisions, decision.Str) {
			reply.AddAnswer(decision)
		}
	}

	skips := func(answer gjson.Result) bool { return slices.Contains(skippingDecisions, answer.Str) }
	reply.SkipsCall = reply.SkipsCall || slices.ContainsFunc(reply.Answers[first:], skips)

	if values := unwrapResume(part.Data); resumes && len(part.Data.Map()) == 1 && len(values) == 1 {
		reply.Entered = values[0]
	}
	if plainDecisions.MatchString(part.Data.Raw) {
		reply.Summary = summarize(part.Data.Get("resume.*"))
	}
}

// unwrapResume returns the values with which data resumes LangGraph's interrupts, or else the data itself.
func unwrapResume(data gjson.Result) []gjson.Result {
	resume := data.Get("resume")
	if !resume.Exists() {
		return []gjson.Result{data}
	}

	var addressed []gjson.Result
	for id, value := range resume.ForEach {
		if interruptID.MatchString(id.Str) {
			addressed = append(addressed, value)
		}
	}

	if len(addressed) == 0 {
		return []gjson.Result{resume}
	}
	return addressed
}

// middlewareDecision matches one decision for LangChain's HumanInTheLoopMiddleware.
const middlewareDecision = `\{(?:"type":"approve"|(?:"message":"(?:[^"\\]|\\.)*",)?"type":"reject")\}`

// plainDecisions matches the data that resumes one interrupt of that middleware, in either of its modes.
var plainDecisions = regexp.MustCompile(
	`^\{"resume":\{"[0-9a-f]{32}":(?:` + middlewareDecision +
		`|\{"decisions":\[(?:` + middlewareDecision + `,?)+\]\})\}\}$`)

// summarize returns "" if the decisions differ.
func summarize(answer gjson.Result) string {
	decisions := answer.Get("decisions").Array()
	if len(decisions) == 0 {
		decisions = []gjson.Result{answer}
	}

	first := decisions[0]
	if slices.ContainsFunc(decisions, func(decision gjson.Result) bool { return decision.Raw != first.Raw }) {
		return ""
	}
	if first.Get("type").Str == string(forms.Approve) {
		return dialect.Approved
	}
	return dialect.Rejected(first.Get("message").Str)
}
