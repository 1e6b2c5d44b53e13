// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package adk

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
)

const (
	// ConfirmationFunction is the function that ADK calls to request a confirmation.
	ConfirmationFunction = "adk_request_confirmation"
	// credentialFunction requests a credential. Words can supply only the URL to which an OAuth consent leads.
	credentialFunction = "adk_request_credential"
	// inputFunction is the function with which a workflow requests an input.
	inputFunction = "adk_request_input"
	// workflowPrefix begins the ID of the call with which a workflow requests the confirmation of a tool node.
	workflowPrefix = "wf_tool_confirmation:"
	// defaultHint is the prefix of ADK's default hint, which addresses developers and is not displayed.
	defaultHint = "Please approve or reject the tool call "
)

// form implements the pauses of Google's Agent Development Kit (Python 2.17, Go 2.2, JavaScript 2.0).
//
// ADK asks with function calls, and resumes if the reply has a function response for each. A tool call that needs a
// confirmation is wrapped in a call to ConfirmationFunction. See https://github.com/google/adk-python/issues/6721.
// For any other call, such as that of a long-running tool, the user supplies the result.
type form struct{}

// responder returns the response to one call. value is that of the call's field, or nil.
type responder func(decision forms.Decision, value any) (forms.Object, error)

func (form) Filename() string { return "adk-confirmation.json" }

func (form) Find(q *forms.Question) string {
	var calls []string
	for _, part := range q.Parts {
		if isPendingCall(part) {
			calls = append(calls, q.Consume(part))
		}
	}

	return forms.JoinJSON(calls)
}

func isPendingCall(part forms.Part) bool {
	if part.Metadata.Get("adk_type").Str != "function_call" {
		return false
	}

	// ADK for JavaScript omits this key when it repeats a question.
	return IsConfirmation(part.Data) || part.Metadata.Get("adk_is_long_running").Type != gjson.False
}

// IsConfirmation reports whether a function call requests a confirmation.
func IsConfirmation(call gjson.Result) bool {
	return call.Get("name").Str == ConfirmationFunction
}

func (form) Read(stored gjson.Result) forms.Request {
	calls := stored.Array()

	var request forms.Request
	var responders []responder
	for i, call := range calls {
		respond := addCall(&request, strconv.Itoa(i+1), call)
		if respond == nil || call.Get("id").Str == "" {
			return forms.Request{}
		}
		responders = append(responders, respond)
	}

	request.Encoder = func(answer *forms.Answer) error { return encodeResponses(answer, &request, calls, responders) }
	return request
}

// addCall adds what a call asks for. It returns nil if the call can only be answered by hand.
func addCall(r *forms.Request, fieldName string, call gjson.Result) responder {
	args := call.Get("args")

	switch {
	case IsConfirmation(call):
		return addConfirmation(r, fieldName, args)
	case strings.HasPrefix(call.Get("id").Str, workflowPrefix):
		r.Approval = true
		r.AddCall(args.Get("payload.tool_name").Str, args.Get("payload.args"))
		return respondWithDecision
	case call.Get("name").Str == credentialFunction:
		return addConsent(r, fieldName, forms.FirstMember(args, "authConfig", "auth_config"))
	case args.Get("interruptId").Exists():
		addWorkflowInput(r, fieldName, call)
		return respondWithResult
	default:
		addInput(r, fieldName, call)
		return respondWithResult
	}
}

func respondWithDecision(decision forms.Decision, _ any) (forms.Object, error) {
	return forms.Object{"confirmed": decision == forms.Approve}, nil
}

// respondWithResult wraps the value as ADK does, because a response has to be an object.
func respondWithResult(_ forms.Decision, value any) (forms.Object, error) {
	return forms.Object{"result": value}, nil
}

// addConfirmation adds a pending tool call. If the tool asks for a payload, an approval has to supply it.
func addConfirmation(r *forms.Request, fieldName string, args gjson.Result) responder {
	original := args.Get("originalFunctionCall")
	if !original.IsObject() {
		return nil
	}

	r.Approval = true
	r.AddCall(original.Get("name").Str, original.Get("args"))
	if hint := args.Get("toolConfirmation.hint"); !strings.HasPrefix(hint.Str, defaultHint) {
		r.AddNote(hint)
	}

	template := args.Get("toolConfirmation.payload")
	r.AddNote(template)
	if !template.IsObject() || len(template.Map()) == 0 {
		return respondWithDecision
	}

	field := forms.Field{Name: fieldName, Label: "The payload, which an approval needs", Type: "object"}
	r.Fields = append(r.Fields, field)

	return func(decision forms.Decision, payload any) (forms.Object, error) {
		// A tool may read nothing but the payload, so a rejection must not have one.
		if decision == forms.Reject {
			return respondWithDecision(decision, nil)
		}
		if payload == nil {
			return nil, forms.AnswerError("field "+fieldName, "an approval needs the tool's payload",
				"provide it as JSON, which a reply in words can't do")
		}
		return forms.Object{"confirmed": true, "payload": payload}, nil
	}
}

// addConsent adds a request to sign in with OAuth. ADK would hand a credential in a text part to the model.
func addConsent(r *forms.Request, fieldName string, config gjson.Result) responder {
	link := config.Get("exchangedAuthCredential.oauth2.authUri").Str
	if link == "" {
		return nil
	}

	r.Notes = append(r.Notes, "Sign in, and reply with the URL that this leads to: "+link)
	r.Fields = append(r.Fields, forms.Field{
		Name:     fieldName,
		Label:    "The URL that the sign-in leads to",
		Type:     "string",
		Required: true,
	})

	return func(_ forms.Decision, value any) (forms.Object, error) {
		redirect, _ := value.(string)
		if !completesSignIn(redirect, link) {
			return nil, forms.AnswerError("reply", "the agent asks you to sign in",
				"reply with the URL that its link leads to, including the code and the state")
		}

		credential := forms.Object{"authType": "oauth2", "oauth2": forms.Object{"authResponseUri": redirect}}
		return forms.Object{"authScheme": config.Get("authScheme").Value(), "exchangedAuthCredential": credential}, nil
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

// addInput adds a field for the result of a call. A call that has nothing but a message is displayed as that text,
// and a workflow's request as its message and payload.
func addInput(r *forms.Request, fieldName string, call gjson.Result) {
	tool := call.Get("name").Str
	args := call.Get("args")
	message := args.Get("message")

	r.AddNote(message)
	switch {
	case isRequestInput(call):
		r.AddNote(args.Get("payload"))
	case message.Str == "" || len(args.Map()) > 1:
		r.AddCall(tool, args)
	}

	r.Fields = append(r.Fields, forms.Field{
		Name:     fieldName,
		Label:    fmt.Sprintf("Answer to %s (call %s)", tool, call.Get("id").Str),
		Type:     "string",
		Required: true,
	})
}

// isRequestInput reports whether a call is a workflow's RequestInput, and has no argument that its display omits.
func isRequestInput(call gjson.Result) bool {
	args := call.Get("args").Map()
	for name := range args {
		if !slices.Contains([]string{"interruptId", "message", "payload", "response_schema"}, name) {
			return false
		}
	}

	return call.Get("name").Str == inputFunction && args["interruptId"].Exists()
}

// addWorkflowInput adds the RequestInput of a workflow. Code reads that value instead of a model, and a value of the
// wrong type fails the task.
func addWorkflowInput(r *forms.Request, fieldName string, call gjson.Result) {
	addInput(r, fieldName, call)

	// The field conveys only a type and its choices, but not the members of an object, or any limits.
	schema := call.Get("args.response_schema")
	if isRequestInput(call) && len(schema.Map()) > 1 {
		r.Notes = append(r.Notes, "The answer's schema: "+forms.FormatJSON(schema.Raw))
	}

	field := &r.Fields[len(r.Fields)-1]
	declared := forms.ParseField(fieldName, schema, nil)
	if declared.IsUntyped() || declared.Multiple {
		field.Type = ""
		field.SentAsText = true
		return
	}

	declared.Label = field.Label
	declared.Required = true
	*field = declared
}

func encodeResponses(answer *forms.Answer, request *forms.Request, calls []gjson.Result, responders []responder) error {
	if request.Approval && answer.Decision == "" {
		return forms.ErrNoDecision
	}

	values, err := request.FieldValues(answer, nil)
	if err != nil {
		return err
	}

	var responses []forms.Object
	for i, call := range calls {
		response, err := responders[i](answer.Decision, values[strconv.Itoa(i+1)])
		if err != nil {
			return err
		}

		responses = append(responses, forms.Object{
			"id":       call.Get("id").Str,
			"name":     call.Get("name").Str,
			"response": response,
		})
	}

	return answer.SetDataParts(forms.Object{"adk_type": "function_response"}, responses...)
}
