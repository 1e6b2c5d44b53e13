// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"
)

// HITLExtension is the URI of kagent's human-in-the-loop extension for approvals and questions.
const HITLExtension = "https://kagent.dev/extensions/hitl/v1"

// kagent implements HITLExtension, which carries both the request and the reply in message metadata. If a subagent
// asks, the reply uses the IDs of the subagent's tools, which are listed under "nested".
type kagent struct{}

func (kagent) Filename() string { return "kagent-hitl-v1.json" }

func (kagent) Find(q *Question) string {
	request := q.Metadata.Get(gjson.Escape(HITLExtension))
	if !request.IsObject() {
		return ""
	}
	return request.Raw
}

func (kagent) Read(stored gjson.Result) Request {
	var request Request
	switch stored.Get("type").Str {
	case "tool_approval_request":
		request = parseToolApproval(stored)
	case "url_elicitation_request":
		request = parseURLElicitation(stored)
	case "ask_user_request":
		request = parseAskUser(stored)
	}

	request.extension = HITLExtension
	request.addNote(firstMember(stored, "hint", "message"))
	return request
}

func parseToolApproval(stored gjson.Result) Request {
	tools := stored.Get("nested.tools").Array()
	if len(tools) == 0 {
		tools = stored.Get("tools").Array()
	}

	request := Request{Approval: true}
	for _, tool := range tools {
		request.addCall(tool.Get("name").Str, tool.Get("args"))
	}

	request.encode = func(answer *Answer) error { return encodeToolApproval(answer, tools) }
	return request
}

func encodeToolApproval(answer *Answer, tools []gjson.Result) error {
	if answer.Decision == "" {
		return errNoDecision
	}

	var approvals []object
	for _, tool := range tools {
		approval := object{"id": tool.Get("id").Str, "approved": answer.Decision == Approve}
		if answer.Decision == Reject && answer.Text != "" {
			approval["rejection_reason"] = answer.Text
		}
		approvals = append(approvals, approval)
	}

	return setHITLPayload(answer, object{"type": "tool_approval_response", "approvals": approvals})
}

func parseURLElicitation(stored gjson.Result) Request {
	request := Request{Approval: true}
	request.addCall(stored.Get("server").Str, stored.Get("{message,url}"))

	request.encode = func(answer *Answer) error { return encodeURLElicitation(answer, stored.Get("id").Str) }
	return request
}

func encodeURLElicitation(answer *Answer, id string) error {
	if answer.Decision == "" {
		return errNoDecision
	}

	action := "decline"
	if answer.Decision == Approve {
		action = "accept"
	}

	return setHITLPayload(answer, object{"type": "url_elicitation_response", "id": id, "action": action})
}

func parseAskUser(stored gjson.Result) Request {
	request := Request{Fields: askUserFields(stored.Get("questions"))}

	id := cmp.Or(stored.Get("nested.tools.0.id").Str, stored.Get("id").Str)
	request.encode = func(answer *Answer) error { return encodeAskUser(answer, &request, id) }
	return request
}

// askUserFields returns a field for each question of kagent's ask_user tool.
func askUserFields(questions gjson.Result) []Field {
	var fields []Field
	for i, question := range questions.Array() {
		fields = append(fields, Field{
			Name:     strconv.Itoa(i + 1),
			Label:    question.Get("question").Str,
			Type:     "string",
			Choices:  nonEmptyStrings(question.Get("choices")),
			Multiple: question.Get("multiple").Bool(),
			Required: true,
		})
	}
	return fields
}

func encodeAskUser(answer *Answer, request *Request, id string) error {
	responses, err := request.askUserResponses(answer)
	if err != nil {
		return err
	}

	// A message must have at least one part.
	var summaries []string
	for _, field := range request.Fields {
		summaries = append(summaries, strings.Join(answer.Values[field.Name], ", "))
	}
	answer.Text = cmp.Or(answer.Text, strings.Join(summaries, "; "))

	return setHITLPayload(answer, object{"type": "ask_user_response", "id": id, "answers": responses})
}

// askUserResponses returns the response to each field of askUserFields. If the answer's text is the value, it moves to
// answer.Values.
func (r *Request) askUserResponses(answer *Answer) ([]object, error) {
	// The text is not validated, because kagent also accepts an answer that isn't among the choices.
	if r.textIsValue(answer) {
		answer.Values[r.Fields[0].Name] = []string{answer.Text}
		answer.Text = ""
	}

	var responses []object
	for _, field := range r.Fields {
		values := answer.Values[field.Name]
		if len(values) == 0 {
			return nil, missingFieldError(field.Name)
		}
		responses = append(responses, object{"answer": values})
	}

	return responses, nil
}

// setHITLPayload puts the payload into the message metadata, and adds the decision and the text as parts.
func setHITLPayload(answer *Answer, payload object) error {
	if err := answer.setMetadata(HITLExtension, payload); err != nil {
		return err
	}
	return answer.prependTextParts()
}
