// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms

import (
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// This file decides what the words of a reply mean.
//
//	the question               the words
//	asks for an approval       approve alone, or reject with a reason in further parts
//	has one field with a type  are that field's value
//	has only unknown data      are sent as written, unless they are approve or reject
//	takes text                 are sent as written, unless the agent may take a no for a yes

var (
	errNotADecision = errors.New("the agent asks for approval; " +
		"write the text approve alone, or reject with the reason in a second part")
	errNotInline = errors.New("the agent asks with a form; " +
		"write the reply as inline text, or as the data part that the agent expects")
	errNeedsData = errors.New("words can't fill in the agent's form; " +
		"write the data part that it expects, or reply with the plugin or the web UI")
	errUnreadableForm = errors.New("the agent's form wasn't stored, or is of an unknown type; " +
		"write the data part that the agent expects")
	errNoPerson = errors.New("the agent requires a human reply; set spec.author to your user name")

	errUnsafeNo = errors.New("the question doesn't say how to refuse, and the agent may take any text as a yes; " +
		"cancel the job, or send the data that the agent's code expects")
	errBlindApproval = errors.New("the question is empty, so there is nothing to approve; " +
		"reply with the text or data that the agent expects")
	errUnknownForm = errors.New("the question is data of an unknown form, so its agent may ignore approve and reject; " +
		"reply with the data that it expects, or have the agent add a text to its question")
)

// evidentNo matches a text that begins with a refusal. It catches slips; no list of words can be complete.
var evidentNo = regexp.MustCompile(
	`(?i)^[^\pL\pN]*(no?|nope|false|reject(ed)?|den(y|ied)|declined?|cancel|stop|don['’]?t|do not)([^\pL\pN]|$)`)

// ParseDecision returns the Decision that a word names, in any case. It returns "" for any other text.
func ParseDecision(word string) Decision {
	decision := Decision(strings.ToLower(strings.TrimSpace(word)))
	if decision != Approve && decision != Reject {
		return ""
	}
	return decision
}

// HasPayload reports whether a reply has a data part, or the metadata in which kagent expects its answer. Such a reply
// is sent as written, whatever the question is.
func HasPayload(reply v1alpha1.MessageTemplate) bool {
	return slices.ContainsFunc(reply.Parts, hasData) || hasMember(reply.Metadata, HITLExtension)
}

// EncodeWords returns the message to send for a manifest's reply that has no payload. author is its spec.author. If the
// reply doesn't fit the request, the error gives the cause and the remedy.
func (r *Request) EncodeWords(reply v1alpha1.MessageTemplate, author string) (v1alpha1.MessageTemplate, error) {
	answer, err := r.parseWords(reply.Parts)
	if err != nil && r.takesAsWritten(reply) {
		return reply, r.checkTexts(reply)
	}
	if err != nil {
		return reply, err
	}
	if r.needsPerson && author == "" {
		return reply, errNoPerson
	}

	answer.Author = author
	answer.Message = *reply.DeepCopy()
	answer.Message.Parts = nil
	// Encode would take the form's extension for the sign of a handwritten reply.
	answer.Message.Extensions = slices.DeleteFunc(answer.Message.Extensions, func(uri string) bool {
		return uri == r.extension
	})

	encoded, err := r.Encode(answer)
	if err != nil {
		return reply, err
	}

	// If the form sends text too, keep the user's spelling, by which a task's history may be compared with the manifest.
	if slices.ContainsFunc(encoded.Parts, isInlineText) {
		encoded.Parts = slices.Concat(reply.Parts, slices.DeleteFunc(encoded.Parts, isInlineText))
	}
	return encoded, nil
}

// parseWords returns the answer that the parts of a reply give, if the form leaves no doubt about it.
func (r *Request) parseWords(parts []v1alpha1.Part) (Answer, error) {
	if r.HandwrittenOnly {
		return Answer{}, errUnreadableForm
	}

	texts := inlineTexts(parts)
	if len(texts) == 0 || len(texts) < len(parts) {
		return Answer{}, errNotInline
	}

	if r.Approval {
		return parseApproval(texts[0], texts[1:])
	}

	hasOneTypedField := len(r.Fields) == 1 && !r.Fields[0].isUntyped()
	if hasOneTypedField {
		return Answer{Text: joinLines(texts)}, nil
	}
	return Answer{}, errNeedsData
}

// parseApproval allows further texts only after a rejection, because the agent would ignore an approval's conditions.
func parseApproval(word string, further []string) (Answer, error) {
	decision := ParseDecision(word)
	if decision == "" || (decision == Approve && len(further) > 0) {
		return Answer{}, errNotADecision
	}

	return Answer{Decision: decision, Text: joinLines(further)}, nil
}

// takesAsWritten reports whether the agent reads a reply without a payload itself.
func (r *Request) takesAsWritten(reply v1alpha1.MessageTemplate) bool {
	if r.SendsBoolean {
		return len(inlineTexts(reply.Parts)) == len(reply.Parts) // any other part could hide a no
	}
	return r.encode == nil || r.checkText != nil
}

// checkTexts returns an error if the agent may misread the words of a message that is about to be sent.
func (r *Request) checkTexts(message v1alpha1.MessageTemplate) error {
	if r.checkText == nil || HasPayload(message) {
		return nil
	}
	return r.checkText(joinLines(inlineTexts(message.Parts)))
}

func acceptAnyText(string) error { return nil }

// refuseNo is for code that may test a text for truth, so that even "reject" counts as a yes.
func refuseNo(text string) error {
	if evidentNo.MatchString(text) {
		return errUnsafeNo
	}
	return nil
}

// refuseNoUnlessJSON is like refuseNo, for code that gets a text such as false as the JSON value.
func refuseNoUnlessJSON(text string) error {
	if json.Valid([]byte(text)) && gjson.Parse(text).Type != gjson.String {
		return nil
	}
	return refuseNo(text)
}

// refuseBlindDecision is for an empty question, which may be a form whose only copy was in a lost response.
func refuseBlindDecision(text string) error {
	if ParseDecision(text) == Approve {
		return errBlindApproval
	}
	return refuseNo(text)
}

// refuseDecision is for a form that this package doesn't know. kagent 0.10 takes the word approve for a new request,
// and completes the task without the tool.
func refuseDecision(text string) error {
	firstLine, _, _ := strings.Cut(text, "\n")
	if ParseDecision(firstLine) != "" {
		return errUnknownForm
	}
	return nil
}

func inlineTexts(parts []v1alpha1.Part) []string {
	var texts []string
	for _, part := range parts {
		if isInlineText(part) {
			texts = append(texts, *part.Text)
		}
	}
	return texts
}

func isInlineText(part v1alpha1.Part) bool {
	return part.Text != nil && part.Filename == ""
}

func joinLines(texts []string) string {
	return strings.TrimSpace(strings.Join(texts, "\n"))
}
