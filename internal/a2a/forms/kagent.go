// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"
)

// HITLExtension is kagent's extension for approvals and questions.
const HITLExtension = "https://kagent.dev/extensions/hitl/v1"

// kagent has the request and the reply in the metadata of the messages.
type kagent struct{}

func (kagent) Filename() string { return "kagent-hitl-v1.json" }

func (kagent) Find(q *Question) string {
	if request := q.Metadata.Get(gjson.Escape(HITLExtension)); request.IsObject() {
		return request.Raw
	}
	return ""
}

// Read uses the ids of a subagent's tools if a subagent asks.
func (kagent) Read(request gjson.Result) Request {
	r := Request{extension: HITLExtension}
	r.addNote(request.Get("[hint,message].0"))
	switch request.Get("type").Str {
	case "tool_approval_request":
		tools := request.Get("nested.tools").Array()
		if len(tools) == 0 {
			tools = request.Get("tools").Array()
		}
		r.IsApproval = true
		for _, tool := range tools {
			r.addCall(tool.Get("name").Str, tool.Get("args"))
		}
		r.encode = func(a *Answer) error { return r.encodeApprovals(a, tools) }
	case "url_elicitation_request":
		r.IsApproval = true
		r.addCall(request.Get("server").Str, request.Get("{message,url}"))
		r.encode = func(a *Answer) error {
			action := map[Decision]string{Approve: "accept", Reject: "decline"}[a.Decision]
			return r.attachHITL(a, object{"type": "url_elicitation_response", "id": request.Get("id").Str, "action": action})
		}
	case "ask_user_request":
		for i, question := range request.Get("questions").Array() {
			r.Fields = append(r.Fields, Field{
				Name: strconv.Itoa(i + 1), Label: question.Get("question").Str, Type: "string", IsRequired: true,
				Choices: listTexts(question.Get("choices")), IsMultiple: question.Get("multiple").Bool(),
			})
		}
		id := cmp.Or(request.Get("nested.tools.0.id").Str, request.Get("id").Str)
		r.encode = func(a *Answer) error { return r.encodeUserAnswers(a, id) }
	}
	return r
}

func (r *Request) encodeApprovals(a *Answer, tools []gjson.Result) error {
	var approvals []object
	for _, tool := range tools {
		approval := object{"id": tool.Get("id").Str, "approved": a.Decision == Approve}
		if a.Decision == Reject && a.Text != "" {
			approval["rejection_reason"] = a.Text
		}
		approvals = append(approvals, approval)
	}
	return r.attachHITL(a, object{"type": "tool_approval_response", "approvals": approvals})
}

func (r *Request) encodeUserAnswers(a *Answer, id string) error {
	r.useTextAsValue(a) // kagent also takes a text that isn't among the choices
	var answers []object
	var texts []string
	for _, field := range r.Fields {
		values := a.Values[field.Name]
		if len(values) == 0 {
			return refuseMissing(field.Name)
		}
		answers, texts = append(answers, object{"answer": values}), append(texts, strings.Join(values, ", "))
	}
	a.Text = cmp.Or(a.Text, strings.Join(texts, "; ")) // a message needs a part
	return r.attachHITL(a, object{"type": "ask_user_response", "id": id, "answers": answers})
}

func (r *Request) attachHITL(a *Answer, payload object) (err error) {
	if r.IsApproval && a.Decision == "" {
		return errNoDecision
	}
	if a.Message.Metadata, err = addMembers(a.Message.Metadata, object{HITLExtension: payload}); err != nil {
		return err
	}
	return a.addWords()
}
