// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package compose

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/tidwall/gjson"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent"
)

// Form is what a structured question asks for. It is empty for a plain question, whose reply is a text.
type Form struct {
	// IsApproval says that the reply needs a Decision.
	IsApproval bool
	// Calls are what the decision approves or rejects, all together.
	Calls []Call
	// Fields are the values that the agent asks for.
	Fields []Field

	// extension is the URI of the extension that the agent asks through.
	extension string
	// encode adds the extension's payload to a.Message.
	encode func(a *Answer, author string) error
}

// Call is a tool call that waits for approval.
type Call struct {
	Name string
	// Arguments are JSON.
	Arguments string
}

// Field is a value that the agent asks for.
type Field struct {
	// Name is the key in Answer.Values: a property's name, or a question's position from 1.
	Name string
	// Label is the agent's question or description. It may be empty.
	Label string
	// Type is a JSON Schema type. Values of other types than string are written as JSON.
	Type string
	// Choices are the allowed values. Without choices, any value is allowed.
	Choices []string
	// IsMultiple says that the field takes several values.
	IsMultiple bool
	IsRequired bool
}

// Decision is the reply to a request for approval. The reply to a plain question has it as its text.
type Decision string

// The decisions.
const (
	Approve Decision = "approve"
	Reject  Decision = "reject"
)

// Answer is what a person entered.
type Answer struct {
	Decision Decision
	// Values are those of the form's fields, by name. Empty strings don't count.
	Values map[string][]string
	// Text is the reply to a plain question or to a form's only field. Otherwise it is a comment.
	Text string
	// Message has further parts and metadata. If it lists the question's extension, it may bring its own payload.
	Message v1alpha1.MessageTemplate
	// Draft has the name, the labels and the rest of the spec.
	Draft v1alpha1.Delegation
}

// readForm reads the request of an extension, which the operator has stored as a part of the question.
func (q *Question) readForm() {
	for _, p := range q.Parts {
		switch {
		case p.ArtifactID != "":
			continue
		case p.Name == agent.HITLFile:
			q.extension = agent.HITLExtension
			q.readHITL(gjson.ParseBytes(p.Content))
		case p.Name == agent.StructuredInputFile:
			q.extension = agent.StructuredInputExtension
			q.readStructuredInput(gjson.ParseBytes(p.Content))
		default:
			continue
		}
		if q.encode == nil {
			q.encode = func(*Answer, string) error {
				return refuse(p.Name, "the reply needs the ids in this request, which is unreadable or of an unknown type",
					"get access to it, or write the payload yourself and give --extension "+q.extension)
			}
		}
		return
	}
}

// encodeAnswer returns the message that the agent needs.
func (f *Form) encodeAnswer(a Answer, author string) (v1alpha1.MessageTemplate, error) {
	a.Message = *a.Message.DeepCopy()
	if err := f.checkAnswer(&a); err != nil {
		return a.Message, err
	}
	isListed := slices.Contains(a.Message.Extensions, f.extension)
	isHandwritten := isListed && a.Decision == "" && len(a.Values) == 0
	if f.encode != nil && !isHandwritten {
		if err := f.encode(&a, author); err != nil {
			return a.Message, err
		}
		if !isListed {
			a.Message.Extensions = append(a.Message.Extensions, f.extension)
		}
	}
	for _, text := range []string{a.Text, string(a.Decision)} {
		if text != "" {
			a.Message.Parts = slices.Insert(a.Message.Parts, 0, v1alpha1.Part{Text: &text})
		}
	}
	if len(a.Message.Parts) == 0 {
		return a.Message, errors.New("reply: there is nothing to send")
	}
	return a.Message, nil
}

// checkAnswer checks an answer against the form, and drops its empty values.
func (f *Form) checkAnswer(a *Answer) error {
	switch {
	case !utf8.ValidString(a.Text):
		return refuse("text", "it isn't UTF-8", "attach it as a file")
	case a.Decision != "" && a.Decision != Approve && a.Decision != Reject:
		return refuse("decision", fmt.Sprintf("there is no %q", a.Decision), "approve or reject")
	case a.Decision != "" && !f.IsApproval && len(f.Fields) > 0:
		return refuse("decision", "the agent doesn't ask for approval", "give the values that it asks for")
	}
	given := a.Values
	a.Values = map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		at := slices.IndexFunc(f.Fields, func(field Field) bool { return field.Name == name })
		if at < 0 {
			return refuse("field "+name, "the agent doesn't ask for it", "leave it out")
		}
		for _, value := range given[name] {
			switch field := f.Fields[at]; {
			case value == "":
				continue
			case len(field.Choices) > 0 && !slices.Contains(field.Choices, value):
				return refuse("field "+name, fmt.Sprintf("there is no choice %q", value),
					"give one of "+strings.Join(field.Choices, ", "))
			case len(a.Values[name]) > 0 && !field.IsMultiple:
				return refuse("field "+name, "it has several values", "give one")
			}
			a.Values[name] = append(a.Values[name], value)
		}
	}
	return nil
}

// useTextAsValue makes a lone text the value of a form's only field.
func (f *Form) useTextAsValue(a *Answer) {
	if len(f.Fields) == 1 && len(a.Values) == 0 && a.Text != "" {
		a.Values[f.Fields[0].Name] = []string{a.Text}
	}
}

// readHITL reads a request of kagent's hitl/v1. If a subagent asks, the reply has the ids of the subagent's tools.
func (f *Form) readHITL(request gjson.Result) {
	switch request.Get("type").Str {
	case "tool_approval_request":
		tools := request.Get("nested.tools").Array()
		if len(tools) == 0 {
			tools = request.Get("tools").Array()
		}
		f.IsApproval = true
		for _, tool := range tools {
			f.Calls = append(f.Calls, Call{Name: tool.Get("name").Str, Arguments: tool.Get("args").Raw})
		}
		f.encode = func(a *Answer, _ string) error { return f.encodeApprovals(a, tools) }
	case "url_elicitation_request":
		f.IsApproval = true
		f.Calls = []Call{{Name: request.Get("server").Str, Arguments: request.Get("{message,url}").Raw}}
		f.encode = func(a *Answer, _ string) error {
			action := map[Decision]string{Approve: "accept", Reject: "decline"}[a.Decision]
			return f.attachHITL(a, object{"type": "url_elicitation_response", "id": request.Get("id").Str, "action": action})
		}
	case "ask_user_request":
		for i, question := range request.Get("questions").Array() {
			f.Fields = append(f.Fields, Field{
				Name: strconv.Itoa(i + 1), Label: question.Get("question").Str, Type: "string", IsRequired: true,
				Choices: listTexts(question.Get("choices")), IsMultiple: question.Get("multiple").Bool(),
			})
		}
		id := cmp.Or(request.Get("nested.tools.0.id").Str, request.Get("id").Str)
		f.encode = func(a *Answer, _ string) error { return f.encodeUserAnswers(a, id) }
	}
}

func (f *Form) encodeApprovals(a *Answer, tools []gjson.Result) error {
	var approvals []object
	for _, tool := range tools {
		approval := object{"id": tool.Get("id").Str, "approved": a.Decision == Approve}
		if a.Decision == Reject && a.Text != "" {
			approval["rejection_reason"] = a.Text
		}
		approvals = append(approvals, approval)
	}
	return f.attachHITL(a, object{"type": "tool_approval_response", "approvals": approvals})
}

func (f *Form) encodeUserAnswers(a *Answer, id string) error {
	f.useTextAsValue(a) // kagent also takes a text that isn't among the choices
	var answers []object
	var texts []string
	for _, field := range f.Fields {
		values := a.Values[field.Name]
		if len(values) == 0 {
			return refuseMissing(field.Name)
		}
		answers, texts = append(answers, object{"answer": values}), append(texts, strings.Join(values, ", "))
	}
	a.Text = cmp.Or(a.Text, strings.Join(texts, "; ")) // a message needs a part
	return f.attachHITL(a, object{"type": "ask_user_response", "id": id, "answers": answers})
}

func (f *Form) attachHITL(a *Answer, payload object) (err error) {
	if f.IsApproval && a.Decision == "" {
		return errNoDecision
	}
	a.Message.Metadata, err = addMembers(a.Message.Metadata, object{agent.HITLExtension: payload})
	return err
}

// approvalName matches the boolean properties that a Decision sets. For others, such as "cancel", true may mean no.
var approvalName = regexp.MustCompile(`(?i)^(approved?|confirm(ed)?|accept(ed)?)$`)

// readStructuredInput makes a field of each property of the request's JSON Schema. Only required properties, types and
// choices are checked here. The agent validates the rest, and asks again if the input is invalid.
func (f *Form) readStructuredInput(request gjson.Result) {
	if !request.IsObject() {
		return
	}
	approval, required := "", sets.New(listTexts(request.Get("schema.required"))...)
	for name, property := range request.Get("schema.properties").ForEach {
		field := Field{
			Name: name.Str, Label: cmp.Or(property.Get("description").Str, property.Get("title").Str),
			IsRequired: required.Has(name.Str), IsMultiple: property.Get("type").Str == "array",
		}
		if field.IsMultiple {
			property = property.Get("items")
		}
		field.Choices = listTexts(property.Get("enum"))
		// An optional value has a list of types, such as string and null.
		field.Type = cmp.Or(property.Get("type").Str, property.Get(`type.#(!="null")`).Str,
			property.Get(`anyOf.#(type!="null").type`).Str)
		if field.Type == "" && property.Get("enum.0").Type == gjson.String {
			field.Type = "string"
		}
		if field.Type == "boolean" {
			field.Choices = []string{"true", "false"}
			if !f.IsApproval && !field.IsMultiple && approvalName.MatchString(field.Name) {
				f.IsApproval, approval = true, field.Name
				continue
			}
		}
		f.Fields = append(f.Fields, field)
	}
	f.encode = func(a *Answer, author string) error {
		tag := object{"type": "structured_input"}
		if id := request.Get("id"); id.Exists() {
			tag["id"] = json.RawMessage(id.Raw)
		}
		if request.Get("answer_from").Str != "" {
			if strings.HasPrefix(author, "system:serviceaccount:") {
				return refuse("author", "the agent requires a person's reply, and "+author+" is a ServiceAccount",
					"reply with your own credentials")
			}
			tag["answered_by"] = "person"
		}
		return f.encodeInput(a, approval, tag)
	}
}

// encodeInput puts the decision and the values into the message's first data part, and tags that part as the input.
func (f *Form) encodeInput(a *Answer, approval string, tag object) (err error) {
	at := slices.IndexFunc(a.Message.Parts, func(p v1alpha1.Part) bool { return p.Data != nil })
	if at < 0 {
		f.useTextAsValue(a)
		if err := f.checkAnswer(a); err != nil {
			return err
		}
		if !f.IsApproval && len(a.Values) == 0 {
			return refuse("reply", "the agent asks for structured input", "give the fields' values, or a data part")
		}
		at, a.Message.Parts = len(a.Message.Parts), append(a.Message.Parts, v1alpha1.Part{})
	}
	part, input := &a.Message.Parts[at], object{}
	has := func(name string) bool {
		return part.Data != nil && gjson.GetBytes(part.Data.Raw, gjson.Escape(name)).Exists()
	}
	if f.IsApproval && a.Decision != "" {
		input[approval] = a.Decision == Approve
	} else if f.IsApproval && !has(approval) {
		return errNoDecision
	}
	for _, field := range f.Fields {
		switch values, err := field.parseValues(a.Values[field.Name]); {
		case err != nil:
			return err
		case len(values) > 0 && field.IsMultiple:
			input[field.Name] = values
		case len(values) > 0:
			input[field.Name] = values[0]
		case field.IsRequired && !has(field.Name):
			return refuseMissing(field.Name)
		}
	}
	if part.Data, err = addMembers(part.Data, input); err != nil {
		return err
	}
	part.Metadata, err = addMembers(part.Metadata, object{agent.StructuredInputExtension: tag})
	return err
}

// parseValues gives texts the field's type. Without a type, a text that is JSON counts as JSON.
func (f Field) parseValues(texts []string) ([]any, error) {
	var values []any
	for _, text := range texts {
		isJSON, isNumeric := json.Valid([]byte(text)), f.Type == "number" || f.Type == "integer"
		switch {
		case f.Type == "string", f.Type == "" && !isJSON:
			values = append(values, text)
		case !isJSON, isNumeric && gjson.Parse(text).Type != gjson.Number:
			return nil, refuse("field "+f.Name, fmt.Sprintf("%q isn't of type %s", text, f.Type), "write it as in JSON")
		default:
			values = append(values, json.RawMessage(text))
		}
	}
	return values, nil
}

// object is a JSON object.
type object = map[string]any

// addMembers returns a JSON object with the members added. Its other members stay as they were written.
func addMembers(to *apiextensionsv1.JSON, members object) (*apiextensionsv1.JSON, error) {
	all := object{}
	if to != nil {
		for name, value := range gjson.ParseBytes(to.Raw).Map() {
			all[name] = json.RawMessage(value.Raw)
		}
	}
	maps.Copy(all, members)
	raw, err := json.Marshal(all)
	return &apiextensionsv1.JSON{Raw: raw}, err
}

func listTexts(list gjson.Result) []string {
	var texts []string
	for _, element := range list.Array() {
		if text := element.String(); text != "" {
			texts = append(texts, text)
		}
	}
	return texts
}

var errNoDecision = refuse("decision", "the agent asks for approval", "approve or reject")

func refuseMissing(name string) error { return refuse("field "+name, "it is required", "give a value") }

func refuse(field, problem, remedy string) error {
	return errors.New(field + ": " + problem + "; " + remedy)
}
