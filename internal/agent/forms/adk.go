// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms

import (
	"regexp"
	"strings"

	"github.com/tidwall/gjson"
)

const (
	adkFunction = "adk_request_confirmation"
	// adkDefaultHint begins the hint of a tool that has none of its own. It addresses programmers.
	adkDefaultHint = "Please approve or reject the tool call "
)

// adk is the tool confirmation of Google's Agent Development Kit for Python, Go and JavaScript. Each call that waits is
// wrapped in a call of adkFunction, and resumes on the response to that.
type adk struct{}

func (adk) Filename() string { return "adk-confirmation.json" }

func (adk) Find(q *Question) string {
	var calls []string
	for _, part := range q.Parts {
		if part.Metadata.Get("adk_type").Str == "function_call" && part.Data.Get("name").Str == adkFunction {
			calls = append(calls, q.replace(part))
		}
	}
	return joinJSON(calls)
}

// adkResponse matches the data of a response, as the API server writes it.
var adkResponse = regexp.MustCompile(
	`^\{"id":"[^"\\]*","name":"` + adkFunction + `","response":\{"confirmed":(true|false)\}\}$`)

// DescribeConfirmation returns "approved" or "rejected" for the data parts of a reply in ADK's form, joined with
// spaces. It returns nothing if the parts have any other content or differ in their decisions.
func DescribeConfirmation(data string) (decision string) {
	for part := range strings.SplitSeq(data, " ") {
		match := adkResponse.FindStringSubmatch(part)
		if match == nil {
			return ""
		}
		word := map[string]string{"true": "approved", "false": "rejected"}[match[1]]
		if decision != "" && decision != word {
			return ""
		}
		decision = word
	}
	return decision
}

func (adk) Read(request gjson.Result) Request {
	r := Request{IsApproval: true}
	for _, call := range request.Array() {
		if call.Get("id").Str == "" || !call.Get("args.originalFunctionCall").IsObject() {
			return Request{}
		}
		r.addCall(call.Get("args.originalFunctionCall.name").Str, call.Get("args.originalFunctionCall.args"))
		if hint := call.Get("args.toolConfirmation.hint"); !strings.HasPrefix(hint.Str, adkDefaultHint) {
			r.addNote(hint)
		}
		r.addNote(call.Get("args.toolConfirmation.payload"))
	}
	r.encode = func(a *Answer) error {
		if a.Decision == "" {
			return errNoDecision
		}
		var responses []object
		for _, id := range listTexts(request.Get("#.id")) {
			response := object{"confirmed": a.Decision == Approve}
			responses = append(responses, object{"id": id, "name": adkFunction, "response": response})
		}
		return a.sendOnlyData(object{"adk_type": "function_response"}, responses...)
	}
	return r
}
