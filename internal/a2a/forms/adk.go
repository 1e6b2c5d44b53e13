// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms

import (
	"strings"

	"github.com/tidwall/gjson"
)

const (
	adkFunction = "adk_request_confirmation"
	// adkDefaultHint is the beginning of ADK's default hint, which is meant for programmers and isn't shown.
	adkDefaultHint = "Please approve or reject the tool call "
)

// adk is the tool confirmation of Google's Agent Development Kit for Python, Go and JavaScript. ADK wraps each tool
// call that waits in a call of adkFunction. The tool runs when the reply has a function response for that wrapper.
type adk struct{}

func (adk) Filename() string { return "adk-confirmation.json" }

func (adk) Find(q *Question) string {
	var calls []string
	for _, part := range q.Parts {
		if part.Metadata.Get("adk_type").Str == "function_call" && part.Data.Get("name").Str == adkFunction {
			calls = append(calls, q.consume(part))
		}
	}
	return joinJSON(calls)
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
