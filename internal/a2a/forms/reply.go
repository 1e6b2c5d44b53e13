// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/tidwall/gjson"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// Decision is the reply to a request for approval. If a question has no form, the decision is sent as
// the text "approve" or "reject".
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
	// Message has further parts and metadata. Without a decision and values, it may be a reply written by hand.
	Message v1alpha1.MessageTemplate
	// Author is the user who replies; may be empty in a manifest for Git.
	Author string
}

// Read interprets a stored request. If it is unreadable, only a reply written by hand can be sent.
func Read(form Form, content []byte) Request {
	r := form.Read(gjson.ParseBytes(content))
	if r.encode == nil || len(content) == 0 {
		r = Request{extension: r.extension}
		remedy := "write the reply yourself with --part"
		if r.extension != "" {
			remedy = "write the payload yourself and give --extension " + r.extension
		}
		r.encode = func(*Answer) error {
			return refuse(form.Filename(),
				"the reply needs the ids in this request, which is unreadable or of an unknown type",
				"get access to it, or "+remedy)
		}
	}
	return r
}

// Encode returns the message that the agent needs.
func (r *Request) Encode(a Answer) (v1alpha1.MessageTemplate, error) {
	a.Message = *a.Message.DeepCopy()
	err := r.checkAnswer(&a)
	switch {
	case err != nil:
	case r.encode == nil, r.isHandwritten(&a):
		err = a.addWords()
	default:
		err = r.encode(&a)
		if r.extension != "" && !slices.Contains(a.Message.Extensions, r.extension) {
			a.Message.Extensions = append(a.Message.Extensions, r.extension)
		}
	}
	return a.Message, err
}

// isHandwritten reports whether the person has written the payload: for the form's extension, or else as a data part.
func (r *Request) isHandwritten(a *Answer) bool {
	if a.Decision != "" || len(a.Values) > 0 {
		return false
	}
	if r.extension != "" {
		return slices.Contains(a.Message.Extensions, r.extension)
	}
	return slices.ContainsFunc(a.Message.Parts, hasData)
}

func hasData(p v1alpha1.Part) bool { return p.Data != nil }

// addWords puts the decision and the text in front of the message's parts.
func (a *Answer) addWords() error {
	for _, text := range []string{a.Text, string(a.Decision)} {
		if text != "" {
			a.Message.Parts = slices.Insert(a.Message.Parts, 0, v1alpha1.Part{Text: &text})
		}
	}
	if len(a.Message.Parts) == 0 {
		return errors.New("reply: there is nothing to send")
	}
	return nil
}

// sendOnlyData makes the values the message's only parts, each with the metadata unless that is nil. Some frameworks
// take any other part for a new request, or refuse it. So a.Text, unless it is empty, goes into the message's metadata
// as "comment". A form that has put a.Text into the values must clear it first.
func (a *Answer) sendOnlyData(metadata object, values ...object) (err error) {
	if len(a.Message.Parts) > 0 {
		return refuse("reply", "the agent takes no further parts with it", "leave them out, or write all with --part")
	}
	for _, value := range values {
		var part v1alpha1.Part
		if part.Data, err = addMembers(nil, value); err == nil && metadata != nil {
			part.Metadata, err = addMembers(nil, metadata)
		}
		if err != nil {
			return err
		}
		a.Message.Parts = append(a.Message.Parts, part)
	}
	if a.Text != "" {
		a.Message.Metadata, err = addMembers(a.Message.Metadata, object{"comment": a.Text})
	}
	return err
}

// checkAnswer checks an answer against the form, and drops its empty values.
func (r *Request) checkAnswer(a *Answer) error {
	switch {
	case !utf8.ValidString(a.Text):
		return refuse("text", "it isn't UTF-8", "attach it as a file")
	case a.Decision != "" && a.Decision != Approve && a.Decision != Reject:
		return refuse("decision", fmt.Sprintf("there is no %q", a.Decision), "approve or reject")
	case a.Decision != "" && !r.IsApproval && len(r.Fields) > 0:
		return refuse("decision", "the agent doesn't ask for approval", "give the values that it asks for")
	}
	given := a.Values
	a.Values = map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		at := slices.IndexFunc(r.Fields, func(field Field) bool { return field.Name == name })
		if at < 0 {
			return refuse("field "+name, "the agent doesn't ask for it", "leave it out")
		}
		for _, value := range given[name] {
			switch field := r.Fields[at]; {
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

// useTextAsValue makes a lone text the value of a form's only field, and reports whether it did. The text that comes
// with a decision is a comment.
func (r *Request) useTextAsValue(a *Answer) bool {
	if len(r.Fields) != 1 || len(a.Values) > 0 || a.Text == "" || a.Decision != "" {
		return false
	}
	a.Values[r.Fields[0].Name] = []string{a.Text}
	return true
}

// readValues returns the values of the fields by name. It clears a.Text if it uses that text as a value. given is a
// JSON object that the person has written by hand, or nil. A required field may be missing if given has it.
func (r *Request) readValues(a *Answer, given *apiextensionsv1.JSON) (object, error) {
	if given == nil && r.useTextAsValue(a) {
		a.Text = ""
		if err := r.checkAnswer(a); err != nil {
			return nil, err
		}
	}
	input := object{}
	for _, field := range r.Fields {
		switch values, err := field.parseValues(a.Values[field.Name]); {
		case err != nil:
			return nil, err
		case len(values) > 0 && field.IsMultiple:
			input[field.Name] = values
		case len(values) > 0:
			input[field.Name] = values[0]
		case field.IsRequired && !hasMember(given, field.Name):
			return nil, refuseMissing(field.Name)
		}
	}
	return input, nil
}

func hasMember(o *apiextensionsv1.JSON, name string) bool {
	return o != nil && gjson.GetBytes(o.Raw, gjson.Escape(name)).Exists()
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

var errNoDecision = refuse("decision", "the agent asks for approval", "approve or reject")

func refuseMissing(name string) error { return refuse("field "+name, "it is required", "give a value") }

func refuse(field, problem, remedy string) error {
	return errors.New(field + ": " + problem + "; " + remedy)
}
