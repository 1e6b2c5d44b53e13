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

// Decision is the answer to an approval request. For a question without a form, it is sent as plain text.
type Decision string

const (
	// Approve allows all pending calls.
	Approve Decision = "approve"
	// Reject denies all pending calls.
	Reject Decision = "reject"
)

// Answer is the user's input for a Request.
type Answer struct {
	// Decision is empty if the user neither approved nor rejected.
	Decision Decision
	// Values maps field names to their values. Empty strings are ignored.
	Values map[string][]string
	// Text answers a plain question or a form's only field. Otherwise it is the reason for a rejection.
	Text string
	// Explicit is true if the user has stated that Text and Values are values. An untyped question then takes text that
	// isn't JSON as a string, and a form of optional fields can be sent empty.
	Explicit bool
	// Message holds additional parts and metadata. Without a Decision or Values, it may be a handwritten reply.
	Message v1alpha1.MessageTemplate
	// Author is the replying user. It may be empty in a manifest that is generated for Git.
	Author string
}

// Object is a JSON object.
type Object = map[string]any

var (
	// ErrRejectOnly refuses a reply that approves without naming a call, if another task may be in its job's
	// context.
	ErrRejectOnly = errors.New("the question can only be rejected, because the agent would approve " +
		"the newest call of its context, which may be another job's")
	// ErrNoDecision refuses an answer to an approval request that neither approves nor rejects.
	ErrNoDecision       = AnswerError("decision", "the agent asks for approval", "approve or reject")
	errApprovalWithText = AnswerError("text", "an approval takes no text, value or file, which the agent may ignore",
		"approve without it, or reject and give the reason")
)

// Encode converts an answer to the message that the agent expects. If the answer doesn't fit the request, it returns
// an error that is suitable for display to the user.
func (r *Request) Encode(answer Answer) (v1alpha1.MessageTemplate, error) {
	answer.Message = *answer.Message.DeepCopy()
	if r.RejectOnly && !r.rejects(answer) {
		return answer.Message, ErrRejectOnly
	}
	if rejection := r.rejectionInWords(answer); rejection != nil {
		err := rejection.PrependTextParts()
		return rejection.Message, err
	}

	if err := r.normalizeAnswer(&answer); err != nil {
		return answer.Message, err
	}
	if err := r.resolveUntypedValues(&answer); err != nil {
		return answer.Message, err
	}

	if err := r.encodeAnswer(&answer); err != nil {
		return answer.Message, err
	}

	return answer.Message, r.checkTexts(answer.Message)
}

func (r *Request) encodeAnswer(answer *Answer) error {
	if r.Encoder == nil || r.isHandwritten(answer) {
		return answer.PrependTextParts()
	}

	if r.Extension != "" && !slices.Contains(answer.Message.Extensions, r.Extension) {
		answer.Message.Extensions = append(answer.Message.Extensions, r.Extension)
	}
	return r.Encoder(answer)
}

// normalizeAnswer validates an answer against the request, and replaces its Values with a copy without empty strings.
func (r *Request) normalizeAnswer(answer *Answer) error {
	if !utf8.ValidString(answer.Text) {
		return AnswerError("text", "it isn't UTF-8", "attach it as a file")
	}
	if err := r.validateDecision(answer.Decision); err != nil {
		return err
	}
	if r.isApprovalWithText(answer) {
		return errApprovalWithText
	}

	normalized := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(answer.Values)) {
		index := slices.IndexFunc(r.Fields, func(field Field) bool { return field.Name == name })
		if index < 0 {
			return AnswerError("field "+name, "the agent doesn't ask for it", "leave it out")
		}

		values, err := r.Fields[index].normalizeValues(answer.Values[name])
		if err != nil {
			return err
		}
		if len(values) > 0 {
			normalized[name] = values
		}
	}

	answer.Values = normalized
	return nil
}

func (r *Request) validateDecision(decision Decision) error {
	if decision == "" {
		return nil
	}

	if decision != Approve && decision != Reject {
		return AnswerError("decision", fmt.Sprintf("there is no %q", decision), "approve or reject")
	}
	if r.Untyped() && len(r.Fields) == 1 {
		return AnswerError("decision", "the agent doesn't ask for approval",
			"reply with the text approve if it expects that word, or provide the value that it asks for")
	}
	if !r.Approval && len(r.Fields) > 0 {
		return AnswerError("decision", "the agent doesn't ask for approval", "provide the values that it asks for")
	}
	return nil
}

// isApprovalWithText reports whether an answer approves, and has any further text or file. ADK 2.17 ignores such a
// condition and runs the tool in full, and an agent that compares words takes it for a no.
func (r *Request) isApprovalWithText(answer *Answer) bool {
	firstLine, further, _ := strings.Cut(strings.TrimSpace(answer.Text), "\n")

	typedApproval := answer.Decision == "" && len(r.Fields) == 0 && ParseDecision(firstLine) == Approve
	if !typedApproval {
		further = firstLine
	}

	hasOtherPart := slices.ContainsFunc(answer.Message.Parts, func(part v1alpha1.Part) bool { return !HasData(part) })
	return (answer.Decision == Approve || typedApproval) && (further != "" || hasOtherPart)
}

// normalizeValues returns the non-empty values, or an error if the field doesn't accept them.
func (f Field) normalizeValues(values []string) ([]string, error) {
	var accepted []string
	for _, value := range values {
		if value == "" {
			continue
		}

		if len(f.Choices) > 0 && !slices.Contains(f.Choices, value) {
			return nil, AnswerError("field "+f.Name, fmt.Sprintf("there is no choice %q", value),
				"use one of "+strings.Join(f.Choices, ", "))
		}
		if len(accepted) > 0 && !f.Multiple {
			return nil, AnswerError("field "+f.Name, "it has several values", "choose one")
		}

		accepted = append(accepted, value)
	}

	return accepted, nil
}

// isHandwritten reports whether the user supplied the payload directly: through the form's extension if it has one,
// and as a data part otherwise.
func (r *Request) isHandwritten(answer *Answer) bool {
	if answer.isStructured() {
		return false
	}

	if r.Extension != "" {
		return slices.Contains(answer.Message.Extensions, r.Extension)
	}
	return slices.ContainsFunc(answer.Message.Parts, HasData)
}

// isStructured reports whether the answer has a decision or field values.
func (a *Answer) isStructured() bool {
	return a.Decision != "" || len(a.Values) > 0
}

// rejects reports whether the answer is a rejection, which may be handwritten.
func (r *Request) rejects(answer Answer) bool {
	return answer.Decision == Reject || (answer.Decision == "" && r.isRejection(answer.Message))
}

// IsTextOnly reports whether the answer has text, but neither a decision nor field values.
func (a *Answer) IsTextOnly() bool {
	return a.Text != "" && !a.isStructured()
}

// PrependTextParts inserts the decision and the text before the message's other parts.
func (a *Answer) PrependTextParts() error {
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

// SetDataParts makes the values the message's only parts. Each part gets the metadata, which may be nil.
//
// A framework may treat any other part as a new request, or reject it. LangGraph, for example, accepts only one part.
// a.Text is therefore stored under "comment" in the message metadata. A form that has already put the text into the
// values must clear it first.
func (a *Answer) SetDataParts(metadata Object, values ...Object) error {
	if len(a.Message.Parts) > 0 {
		return AnswerError("reply", "the agent accepts no additional parts",
			"leave them out, or write all with --part")
	}

	for _, value := range values {
		var part v1alpha1.Part
		if err := MergeIntoPart(&part, value, metadata); err != nil {
			return err
		}
		a.Message.Parts = append(a.Message.Parts, part)
	}

	if a.Text == "" {
		return nil
	}
	return a.SetMetadata("comment", a.Text)
}

// SetMetadata sets one key of the message metadata.
func (a *Answer) SetMetadata(key string, value any) error {
	var err error
	a.Message.Metadata, err = withMembers(a.Message.Metadata, Object{key: value})
	return err
}

// TextIsValue reports whether the answer's text is the value of the form's only field. Text that accompanies a
// rejection is its reason instead.
func (r *Request) TextIsValue(answer *Answer) bool {
	return len(r.Fields) == 1 && answer.IsTextOnly()
}

// FieldValues returns the answer's typed values by field name. It clears answer.Text if it uses the text as a value.
// handwritten is an optional JSON object from the user, whose members also satisfy required fields.
func (r *Request) FieldValues(answer *Answer, handwritten *apiextensionsv1.JSON) (Object, error) {
	if handwritten == nil && r.TextIsValue(answer) {
		answer.Values[r.Fields[0].Name] = []string{answer.Text}
		answer.Text = ""
		if err := r.normalizeAnswer(answer); err != nil {
			return nil, err
		}
	}

	input := Object{}
	for _, field := range r.Fields {
		values, err := field.ParseValues(answer.Values[field.Name])
		if err != nil {
			return nil, err
		}

		if len(values) == 0 {
			if field.IsRequiredFor(answer.Decision) && !HasMember(handwritten, field.Name) {
				return nil, MissingFieldError(field.Name)
			}
			continue
		}

		if field.Multiple {
			input[field.Name] = values
		} else {
			input[field.Name] = values[0]
		}
	}

	return input, nil
}

// ParseValues converts texts to the field's type. An untyped field takes valid JSON as is, and other text as a string.
func (f Field) ParseValues(texts []string) ([]any, error) {
	var values []any
	for _, text := range texts {
		validJSON := json.Valid([]byte(text))
		takesText := f.Type == "string" || f.SentAsText
		if takesText || (f.Type == "" && !validJSON) {
			values = append(values, text)
			continue
		}

		if !validJSON || !f.accepts(gjson.Parse(text)) {
			problem := fmt.Sprintf("%q isn't of type %s", text, f.Type)
			return nil, AnswerError("field "+f.Name, problem, "write it as in JSON")
		}
		values = append(values, json.RawMessage(text))
	}

	return values, nil
}

// accepts reports whether a JSON value has the field's type.
func (f Field) accepts(value gjson.Result) bool {
	switch f.Type {
	case "number", "integer":
		return value.Type == gjson.Number
	case "boolean":
		return value.IsBool()
	case "object":
		return value.IsObject()
	default:
		return true
	}
}

// MergeIntoPart adds members to a part's data and, unless metadata is nil, to its metadata.
func MergeIntoPart(part *v1alpha1.Part, data, metadata Object) error {
	var err error
	part.Data, err = withMembers(part.Data, data)
	if err != nil {
		return err
	}

	if metadata != nil {
		part.Metadata, err = withMembers(part.Metadata, metadata)
	}
	return err
}

// withMembers returns a copy of a JSON object, which may be nil, with the members set. Other values are preserved.
func withMembers(base *apiextensionsv1.JSON, members Object) (*apiextensionsv1.JSON, error) {
	merged := Object{}
	if base != nil {
		for name, value := range gjson.ParseBytes(base.Raw).Map() {
			merged[name] = json.RawMessage(value.Raw)
		}
	}
	maps.Copy(merged, members)

	raw, err := json.Marshal(merged)
	return &apiextensionsv1.JSON{Raw: raw}, err
}

// HasMember reports whether a JSON object, which may be nil, has a member.
func HasMember(value *apiextensionsv1.JSON, name string) bool {
	return value != nil && gjson.GetBytes(value.Raw, gjson.Escape(name)).Exists()
}

// HasData reports whether a part is a data part.
func HasData(part v1alpha1.Part) bool {
	return part.Data != nil
}

// MissingFieldError refuses an answer that lacks a required value.
func MissingFieldError(name string) error {
	return AnswerError("field "+name, "it is required", "provide a value")
}

// AnswerError returns a user-facing error that names the invalid input, the problem and the fix.
func AnswerError(input, problem, remedy string) error {
	return errors.New(input + ": " + problem + "; " + remedy)
}
