// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package kagent

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
)

// HITLExtension is the URI of kagent's human-in-the-loop extension for approvals and questions.
const HITLExtension = "https://kagent.dev/extensions/hitl/v1"

// hitlForm implements HITLExtension, which carries both the request and the reply in message metadata. If a subagent
// asks, the reply uses the IDs of the subagent's tools, which are listed under "nested".
type hitlForm struct{}

func (hitlForm) Filename() string { return "kagent-hitl-v1.json" }

func (hitlForm) Find(q *forms.Question) string {
	request := q.Metadata.Get(gjson.Escape(HITLExtension))
	if !request.IsObject() {
		return ""
	}
	return request.Raw
}

func (hitlForm) Read(stored gjson.Result) forms.Request {
	var request forms.Request
	switch stored.Get("type").Str {
	case "tool_approval_request":
		request = parseToolApproval(stored)
	case "url_elicitation_request":
		request = parseURLElicitation(stored)
	case "ask_user_request":
		request = parseAskUser(stored)
	}

	request.Extension = HITLExtension
	request.AddNote(forms.FirstMember(stored, "hint", "message"))
	return request
}

func parseToolApproval(stored gjson.Result) forms.Request {
	tools := stored.Get("nested.tools").Array()
	if len(tools) == 0 {
		tools = stored.Get("tools").Array()
	}

	request := forms.Request{Approval: true}
	for _, tool := range tools {
		request.AddCall(tool.Get("name").Str, tool.Get("args"))
	}

	request.Encoder = func(answer *forms.Answer) error { return encodeToolApproval(answer, tools) }
	return request
}

func encodeToolApproval(answer *forms.Answer, tools []gjson.Result) error {
	if answer.Decision == "" {
		return forms.ErrNoDecision
	}

	var approvals []forms.Object
	for _, tool := range tools {
		approval := forms.Object{"id": tool.Get("id").Str, "approved": answer.Decision == forms.Approve}
		if answer.Decision == forms.Reject && answer.Text != "" {
			approval["rejection_reason"] = answer.Text
		}
		approvals = append(approvals, approval)
	}

	return setHITLPayload(answer, forms.Object{"type": "tool_approval_response", "approvals": approvals})
}

func parseURLElicitation(stored gjson.Result) forms.Request {
	request := forms.Request{Approval: true}
	request.AddCall(stored.Get("server").Str, stored.Get("{message,url}"))

	request.Encoder = func(answer *forms.Answer) error { return encodeURLElicitation(answer, stored.Get("id").Str) }
	return request
}

func encodeURLElicitation(answer *forms.Answer, id string) error {
	if answer.Decision == "" {
		return forms.ErrNoDecision
	}

	action := "decline"
	if answer.Decision == forms.Approve {
		action = "accept"
	}

	return setHITLPayload(answer, forms.Object{"type": "url_elicitation_response", "id": id, "action": action})
}

func parseAskUser(stored gjson.Result) forms.Request {
	request := forms.Request{Fields: askUserFields(stored.Get("questions"))}

	id := cmp.Or(stored.Get("nested.tools.0.id").Str, stored.Get("id").Str)
	request.Encoder = func(answer *forms.Answer) error { return encodeAskUser(answer, &request, id) }
	return request
}

// askUserFields returns a field for each question of kagent's ask_user tool.
func askUserFields(questions gjson.Result) []forms.Field {
	var fields []forms.Field
	for i, question := range questions.Array() {
		fields = append(fields, forms.Field{
			Name:     strconv.Itoa(i + 1),
			Label:    question.Get("question").Str,
			Type:     "string",
			Choices:  forms.NonEmptyStrings(question.Get("choices")),
			Multiple: question.Get("multiple").Bool(),
			Required: true,
		})
	}
	return fields
}

func encodeAskUser(answer *forms.Answer, request *forms.Request, id string) error {
	responses, err := askUserResponses(request, answer)
	if err != nil {
		return err
	}

	// A message must have at least one part.
	var summaries []string
	for _, field := range request.Fields {
		summaries = append(summaries, strings.Join(answer.Values[field.Name], ", "))
	}
	answer.Text = cmp.Or(answer.Text, strings.Join(summaries, "; "))

	return setHITLPayload(answer, forms.Object{"type": "ask_user_response", "id": id, "answers": responses})
}

// askUserResponses returns the response to each field of askUserFields. If the answer's text is the value, it moves to
// answer.Values.
func askUserResponses(r *forms.Request, answer *forms.Answer) ([]forms.Object, error) {
	// The text is not validated, because kagent also accepts an answer that isn't among the choices.
	if r.TextIsValue(answer) {
		answer.Values[r.Fields[0].Name] = []string{answer.Text}
		answer.Text = ""
	}

	var responses []forms.Object
	for _, field := range r.Fields {
		values := answer.Values[field.Name]
		if len(values) == 0 {
			return nil, forms.MissingFieldError(field.Name)
		}
		responses = append(responses, forms.Object{"answer": values})
	}

	return responses, nil
}

// setHITLPayload puts the payload into the message metadata, and adds the decision and the text as parts.
func setHITLPayload(answer *forms.Answer, payload forms.Object) error {
	if err := answer.SetMetadata(HITLExtension, payload); err != nil {
		return err
	}
	return answer.PrependTextParts()
}
