// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms

import (
	"strings"

	"github.com/tidwall/gjson"
)

const (
	// adkFunction is the function that ADK calls to request a confirmation.
	adkFunction = "adk_request_confirmation"
	// adkDefaultHint is the prefix of ADK's default hint, which addresses developers and is not displayed.
	adkDefaultHint = "Please approve or reject the tool call "
)

// adk implements the tool confirmations of Google's Agent Development Kit (Python 2.5, Go 2.2, JavaScript 2.0).
//
// ADK wraps each pending tool call in a call to adkFunction. The tool runs only if the reply contains a function
// response for that wrapper. See https://github.com/google/adk-python/issues/6721.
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

func (adk) Read(stored gjson.Result) Request {
	request := Request{Approval: true}
	for _, wrapper := range stored.Array() {
		if wrapper.Get("id").Str == "" || !wrapper.Get("args.originalFunctionCall").IsObject() {
			return Request{}
		}

		tool := wrapper.Get("args.originalFunctionCall.name").Str
		request.addCall(tool, wrapper.Get("args.originalFunctionCall.args"))

		if hint := wrapper.Get("args.toolConfirmation.hint"); !strings.HasPrefix(hint.Str, adkDefaultHint) {
			request.addNote(hint)
		}
		request.addNote(wrapper.Get("args.toolConfirmation.payload"))
	}

	request.encode = func(answer *Answer) error {
		return encodeADKResponses(answer, nonEmptyStrings(stored.Get("#.id")))
	}
	return request
}

func encodeADKResponses(answer *Answer, callIDs []string) error {
	if answer.Decision == "" {
		return errNoDecision
	}

	var responses []object
	for _, id := range callIDs {
		responses = append(responses, object{
			"id":       id,
			"name":     adkFunction,
			"response": object{"confirmed": answer.Decision == Approve},
		})
	}

	return answer.setDataParts(object{"adk_type": "function_response"}, responses...)
}
