// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"
)

const (
	// adkFunction is the function that ADK calls to request a confirmation.
	adkFunction = "adk_request_confirmation"
	// adkCredentialFunction requests a credential. Words can supply only the URL to which an OAuth consent leads.
	adkCredentialFunction = "adk_request_credential"
	// adkInputFunction is the function with which a workflow requests an input.
	adkInputFunction = "adk_request_input"
	// adkWorkflowPrefix begins the ID of the call with which a workflow requests the confirmation of a tool node.
	adkWorkflowPrefix = "wf_tool_confirmation:"
	// adkDefaultHint is the prefix of ADK's default hint, which addresses developers and is not displayed.
	adkDefaultHint = "Please approve or reject the tool call "
)

// adk implements the pauses of Google's Agent Development Kit (Python 2.17, Go 2.2, JavaScript 2.0).
//
// ADK asks with function calls, and resumes if the reply has a function response for each. A tool call that needs a
// confirmation is wrapped in a call to adkFunction. See https://github.com/google/adk-python/issues/6721. For any other
// call, such as that of a long-running tool, the user supplies the result.
type adk struct{}

// adkResponder returns the response to one call. value is that of the call's field, or nil.
type adkResponder func(decision Decision, value any) (object, error)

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
	if part.Metadata.Get("adk_type").Str != "function_call" {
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
	var responders []adkResponder
	for i, call := range calls {
		responder := request.addADKCall(strconv.Itoa(i+1), call)
		if responder == nil || call.Get("id").Str == "" {
			return Request{}
		}
		responders = append(responders, responder)
	}

	request.encode = func(answer *Answer) error { return encodeADKResponses(answer, &request, calls, responders) }
	return request
}

// addADKCall adds what a call asks for. It returns nil if the call can only be answered by hand.
func (r *Request) addADKCall(fieldName string, call gjson.Result) adkResponder {
	args := call.Get("args")

	switch {
	case isADKConfirmation(call):
		return r.addADKConfirmation(fieldName, args)
	case strings.HasPrefix(call.Get("id").Str, adkWorkflowPrefix):
		r.Approval = true
		r.addCall(args.Get("payload.tool_name").Str, args.Get("payload.args"))
		return respondWithDecision
	case call.Get("name").Str == adkCredentialFunction:
		return r.addADKConsent(fieldName, firstMember(args, "authConfig", "auth_config"))
	case args.Get("interruptId").Exists():
		r.addADKWorkflowInput(fieldName, call)
		return respondWithResult
	default:
		r.addADKInput(fieldName, call)
		return respondWithResult
	}
}

func respondWithDecision(decision Decision, _ any) (object, error) {
	return object{"confirmed": decision == Approve}, nil
}

// respondWithResult wraps the value as ADK does, because a response has to be an object.
func respondWithResult(_ Decision, value any) (object, error) {
	return object{"result": value}, nil
}

// addADKConfirmation adds a pending tool call. If the tool asks for a payload, an approval has to supply it.
func (r *Request) addADKConfirmation(fieldName string, args gjson.Result) adkResponder {
	original := args.Get("originalFunctionCall")
	if !original.IsObject() {
		return nil
	}

	r.Approval = true
	r.addCall(original.Get("name").Str, original.Get("args"))
	if hint := args.Get("toolConfirmation.hint"); !strings.HasPrefix(hint.Str, adkDefaultHint) {
		r.addNote(hint)
	}

	template := args.Get("toolConfirmation.payload")
	r.addNote(template)
	if !template.IsObject() || len(template.Map()) == 0 {
		return respondWithDecision
	}

	r.Fields = append(r.Fields, Field{Name: fieldName, Label: "The payload, which an approval needs", Type: "object"})
	return func(decision Decision, payload any) (object, error) {
		// A tool may read nothing but the payload, so a rejection must not have one.
		if decision == Reject {
			return respondWithDecision(decision, nil)
		}
		if payload == nil {
			return nil, answerError("field "+fieldName, "an approval needs the tool's payload",
				"provide it as JSON, which a reply in words can't do")
		}
		return object{"confirmed": true, "payload": payload}, nil
	}
}

// addADKConsent adds a request to sign in with OAuth. ADK would hand a credential in a text part to the model.
func (r *Request) addADKConsent(fieldName string, config gjson.Result) adkResponder {
	link := config.Get("exchangedAuthCredential.oauth2.authUri").Str
	if link == "" {
		return nil
	}

	r.Notes = append(r.Notes, "Sign in, and reply with the URL that this leads to: "+link)
	r.Fields = append(r.Fields, Field{
		Name:     fieldName,
		Label:    "The URL that the sign-in leads to",
		Type:     "string",
		Required: true,
	})

	return func(_ Decision, value any) (object, error) {
		redirect, _ := value.(string)
		if !completesSignIn(redirect, link) {
			return nil, answerError("reply", "the agent asks you to sign in",
				"reply with the URL that its link leads to, including the code and the state")
		}

		credential := object{"authType": "oauth2", "oauth2": object{"authResponseUri": redirect}}
		return object{"authScheme": config.Get("authScheme").Value(), "exchangedAuthCredential": credential}, nil
	}
}

// completesSignIn reports whether a URL has an authorization code for the sign-in link (RFC 6749, section 4.1.2). With
// any other URL, ADK completes the task without running the tool.
func completesSignIn(redirect, link string) bool {
	response, err := url.Parse(redirect)
	if err != nil {
		return false
	}
	request, err := url.Parse(link)
	if err != nil {
		return false
	}

	return response.Query().Has("code") && response.Query().Get("state") == request.Query().Get("state")
}

// addADKInput adds a field for the result of a call. A call that has nothing but a message is displayed as that text,
// and a workflow's request as its message and payload.
func (r *Request) addADKInput(fieldName string, call gjson.Result) {
	tool := call.Get("name").Str
	args := call.Get("args")
	message := args.Get("message")

	r.addNote(message)
	switch {
	case isADKRequestInput(call):
		r.addNote(args.Get("payload"))
	case message.Str == "" || len(args.Map()) > 1:
		r.addCall(tool, args)
	}

	r.Fields = append(r.Fields, Field{
		Name:     fieldName,
		Label:    fmt.Sprintf("Answer to %s (call %s)", tool, call.Get("id").Str),
		Type:     "string",
		Required: true,
	})
}

// isADKRequestInput reports whether a call is a workflow's RequestInput, and has no argument that its display omits.
func isADKRequestInput(call gjson.Result) bool {
	args := call.Get("args").Map()
	for name := range args {
		if !slices.Contains([]string{"interruptId", "message", "payload", "response_schema"}, name) {
			return false
		}
	}

	return call.Get("name").Str == adkInputFunction && args["interruptId"].Exists()
}

// addADKWorkflowInput adds the RequestInput of a workflow. Code reads that value instead of a model, and a value of the
// wrong type fails the task.
func (r *Request) addADKWorkflowInput(fieldName string, call gjson.Result) {
	r.addADKInput(fieldName, call)

	// The field conveys only a type and its choices, but not the members of an object, or any limits.
	schema := call.Get("args.response_schema")
	if isADKRequestInput(call) && len(schema.Map()) > 1 {
		r.Notes = append(r.Notes, "The answer's schema: "+formatJSON(schema.Raw))
	}

	field := &r.Fields[len(r.Fields)-1]
	declared := parseField(fieldName, schema, nil)
	if declared.isUntyped() || declared.Multiple {
		field.Type = ""
		field.sentAsText = true
		return
	}

	field.Type = declared.Type
	field.Choices = declared.Choices
	field.schema = declared.schema
}

func encodeADKResponses(answer *Answer, request *Request, calls []gjson.Result, responders []adkResponder) error {
	if request.Approval && answer.Decision == "" {
		return errNoDecision
	}

	values, err := request.fieldValues(answer, nil)
	if err != nil {
		return err
	}

	var responses []object
	for i, call := range calls {
		response, err := responders[i](answer.Decision, values[strconv.Itoa(i+1)])
		if err != nil {
			return err
		}

		responses = append(responses, object{
			"id":       call.Get("id").Str,
			"name":     call.Get("name").Str,
			"response": response,
		})
	}

	return answer.setDataParts(object{"adk_type": "function_response"}, responses...)
}
