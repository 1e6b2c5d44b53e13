// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"
)

const (
	// adkFunction is the function that ADK calls to request a confirmation.
	adkFunction = "adk_request_confirmation"
	// adkCredentialFunction requests a credential. Its response is an authentication config, which words can't supply.
	adkCredentialFunction = "adk_request_credential"
	// adkDefaultHint is the prefix of ADK's default hint, which addresses developers and is not displayed.
	adkDefaultHint = "Please approve or reject the tool call "
)

// adk implements the pauses of Google's Agent Development Kit (Python 2.5, Go 2.2, JavaScript 2.0).
//
// ADK asks with function calls, and resumes if the reply has a function response for each. A tool call that needs a
// confirmation is wrapped in a call to adkFunction. See https://github.com/google/adk-python/issues/6721. For any other
// call, such as that of a long-running tool, the user supplies the result.
type adk struct{}

func (adk) Filename() string { return "adk-confirmation.json" }

func (adk) Find(q *Question) string {
	var calls []string
	for _, part := range q.Parts {
		if isPendingADKCall(part) {
			calls = append(calls, q.consume(part))
		}
	}

	return joinJSON(calls)
}

func isPendingADKCall(part Part) bool {
	if part.Metadata.Get("adk_type").Str != "function_call" || part.Data.Get("name").Str == adkCredentialFunction {
		return false
	}

	// ADK for JavaScript omits this key when it repeats a question.
	return isADKConfirmation(part.Data) || part.Metadata.Get("adk_is_long_running").Type != gjson.False
}

func isADKConfirmation(call gjson.Result) bool {
	return call.Get("name").Str == adkFunction
}

func (adk) Read(stored gjson.Result) Request {
	calls := stored.Array()

	var request Request
	for i, call := range calls {
		switch {
		case call.Get("id").Str == "":
			return Request{}
		case !isADKConfirmation(call):
			request.addADKInput(strconv.Itoa(i+1), call)
		case call.Get("args.originalFunctionCall").IsObject():
			request.addADKConfirmation(call.Get("args"))
		default:
			return Request{}
		}
	}

	request.encode = func(answer *Answer) error { return encodeADKResponses(answer, &request, calls) }
	return request
}

func (r *Request) addADKConfirmation(args gjson.Result) {
	r.Approval = true
	r.addCall(args.Get("originalFunctionCall.name").Str, args.Get("originalFunctionCall.args"))

	if hint := args.Get("toolConfirmation.hint"); !strings.HasPrefix(hint.Str, adkDefaultHint) {
		r.addNote(hint)
	}
	r.addNote(args.Get("toolConfirmation.payload"))
}

// addADKInput adds a field for the result of a call. A call that has nothing but a message is displayed as that text.
func (r *Request) addADKInput(fieldName string, call gjson.Result) {
	tool := call.Get("name").Str
	args := call.Get("args")
	message := args.Get("message")

	r.addNote(message)
	if message.Str == "" || len(args.Map()) > 1 {
		r.addCall(tool, args)
	}

	r.Fields = append(r.Fields, Field{
		Name:     fieldName,
		Label:    fmt.Sprintf("Answer to %s (call %s)", tool, call.Get("id").Str),
		Type:     "string",
		Required: true,
	})
}

func encodeADKResponses(answer *Answer, request *Request, calls []gjson.Result) error {
	if request.Approval && answer.Decision == "" {
		return errNoDecision
	}

	values, err := request.fieldValues(answer, nil)
	if err != nil {
		return err
	}

	var responses []object
	for i, call := range calls {
		// A response is an object. ADK wraps any other value in "result".
		response := object{"result": values[strconv.Itoa(i+1)]}
		if isADKConfirmation(call) {
			response = object{"confirmed": answer.Decision == Approve}
		}

		responses = append(responses, object{
			"id":       call.Get("id").Str,
			"name":     call.Get("name").Str,
			"response": response,
		})
	}

	return answer.setDataParts(object{"adk_type": "function_response"}, responses...)
}
