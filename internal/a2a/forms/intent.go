// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// This file recognizes a rejection and a consent without knowing the question. A reply may be neither: a plain no also
// answers "Gift wrap?".

var (
	// rejectWord matches "reject", "Rejected." and "reject, too much", but not the order "reject the late claims".
	rejectWord = regexp.MustCompile(`(?i)^"?reject(ed)?\s*(\pP|$)`)
	// plainYes matches a yes without a condition. A word that it lacks errs on the safe side.
	plainYes = regexp.MustCompile(`(?i)^"?(approved?|accept|yes|y|ok|okay|true)[.!]*"?$`)
	// plainNo is its opposite.
	plainNo = regexp.MustCompile(`(?i)^"?(no|n|cancel|decline|deny)[.!]*"?$`)

	// These match a member such as "action": "reject". They include the three actions of MCP's elicitation.
	decisionName   = regexp.MustCompile(`(?i)^(action|decision|status)$`)
	approvingValue = regexp.MustCompile(`(?i)^(approved?|accept(ed)?)$`)
	rejectingValue = regexp.MustCompile(`(?i)^(reject(ed)?|declined?|deny|denied|cancel)$`)
)

// answerPaths lead to the answer in the data of each form.
var answerPaths = []string{
	"response.confirmed",         // ADK, and kagent's runtimes that are built on it
	"decision_type",              // kagent-langgraph
	"@this",                      // LangGraph
	"decisions.0.type",           // LangGraph's middleware
	"interruptResponse.response", // Strands
}

// perCallDecisions are the types of answer in the per_call mode of LangGraph's middleware, and in its HumanResponse.
// Other data has a type too.
var perCallDecisions = []string{"approve", "reject", "edit", "respond", "accept", "response", "ignore"}

// skippingDecisions are the types of HumanResponse after which the tool returns without running.
var skippingDecisions = []string{"response", "ignore"}

// IsRejection reports whether a reply rejects: with the word reject, or with a form's answer of false or "reject".
func IsRejection(reply v1alpha1.MessageTemplate) bool {
	return Rejects(inlineTexts(reply.Parts), inlineData(reply.Parts))
}

// Rejects is like [IsRejection], for the texts and the JSON of the data parts of a message in a task's history.
func Rejects(texts []string, data [][]byte) bool {
	return beginsWithReject(joinLines(texts)) || slices.ContainsFunc(findAnswers(data), isNegative)
}

// IsConsent reports whether a reply is an approval, a plain yes, or the response to ADK's request to sign in.
func IsConsent(reply v1alpha1.MessageTemplate) bool {
	return Consents(inlineTexts(reply.Parts), inlineData(reply.Parts))
}

// Consents is like [IsConsent], for the texts and the JSON of the data parts of a message in a task's history.
func Consents(texts []string, data [][]byte) bool {
	if slices.ContainsFunc(data, isSignIn) {
		return true
	}

	answers := findAnswers(data)
	if len(answers) == 0 {
		return plainYes.MatchString(joinLines(texts))
	}

	isNoYes := func(answer gjson.Result) bool { return !plainYes.MatchString(strings.TrimSpace(answer.String())) }
	return !slices.ContainsFunc(answers, isNoYes)
}

// SaysNo reports whether a message in a task's history is a plain no, as a text or as a form's answer, or has a call
// skipped.
func SaysNo(texts []string, data [][]byte) bool {
	isNo := func(answer gjson.Result) bool {
		return plainNo.MatchString(strings.TrimSpace(answer.Str)) || slices.Contains(skippingDecisions, answer.Str)
	}
	return plainNo.MatchString(joinLines(texts)) || slices.ContainsFunc(findAnswers(data), isNo)
}

// RejectsInWords reports whether a reply's text begins with the word reject, as opposed to the JSON value "reject".
func RejectsInWords(reply v1alpha1.MessageTemplate) bool {
	return isRejectWord(joinLines(inlineTexts(reply.Parts)))
}

func isRejectWord(text string) bool {
	return beginsWithReject(text) && !json.Valid([]byte(text))
}

func beginsWithReject(text string) bool {
	decoded := textutil.Decode([]byte(text)) // a reply from a ConfigMap is sent with its byte order mark
	firstLine, _, _ := strings.Cut(strings.TrimSpace(string(decoded)), "\n")
	return rejectWord.MatchString(firstLine)
}

func isNegative(answer gjson.Result) bool {
	return answer.Type == gjson.False || beginsWithReject(answer.Str)
}

func isSignIn(data []byte) bool {
	return gjson.GetBytes(data, "name").Str == adkCredentialFunction
}

// findAnswers returns the decisions and the single values that the data parts of a reply give to a form.
func findAnswers(data [][]byte) []gjson.Result {
	var answers []gjson.Result
	for _, raw := range data {
		part := gjson.ParseBytes(raw)
		resumes := part.Get("resume").Exists()

		for _, value := range unwrapResume(part) {
			answers = append(answers, answersIn(value)...)

			if decision := value.Get("type"); resumes && slices.Contains(perCallDecisions, decision.Str) {
				answers = append(answers, decision)
			}
		}
	}
	return answers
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

func answersIn(data gjson.Result) []gjson.Result {
	var answers []gjson.Result
	for _, path := range answerPaths {
		if answer := data.Get(path); answer.Exists() && !answer.IsObject() {
			answers = append(answers, answer)
		}
	}

	// An ADK workflow parses a text as JSON if it can. If it has asked for a boolean, false needn't refuse anything.
	result := data.Get("response.result")
	if json.Valid([]byte(result.Str)) {
		answers = append(answers, decisionsOr(gjson.Parse(result.Str))...)
	} else if result.Exists() && result.Type != gjson.False {
		answers = append(answers, decisionsOr(result)...)
	}

	return slices.Concat(answers, decisionsIn(data), decisionsIn(data.Get("response")))
}

// decisionsIn returns the members of an object that approve or reject, as booleans. The agent's own code or schema
// names them, as in {"approved": false} or {"action": "reject"}.
func decisionsIn(object gjson.Result) []gjson.Result {
	var decisions []gjson.Result
	for name, value := range object.ForEach {
		namesDecision := decisionName.MatchString(name.Str)

		switch {
		case approvalName.MatchString(name.Str) && value.IsBool():
			decisions = append(decisions, value)
		case namesDecision && approvingValue.MatchString(value.Str):
			decisions = append(decisions, gjson.Parse("true"))
		case namesDecision && rejectingValue.MatchString(value.Str):
			decisions = append(decisions, gjson.Parse("false"))
		}
	}
	return decisions
}

// decisionsOr returns the decisions in a value, or else the value itself.
func decisionsOr(value gjson.Result) []gjson.Result {
	if decisions := decisionsIn(value); len(decisions) > 0 {
		return decisions
	}
	return []gjson.Result{value}
}

func inlineData(parts []v1alpha1.Part) [][]byte {
	var data [][]byte
	for _, part := range parts {
		if hasData(part) {
			data = append(data, part.Data.Raw)
		}
	}
	return data
}
