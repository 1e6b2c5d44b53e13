// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms

import (
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// This file decides what the words of a reply mean.
//
//	the question               the words
//	asks for an approval       approve alone, or reject with a reason in further parts
//	has one field with a type  are that field's value
//	has only unknown data      are sent as written, unless they are approve or reject
//	is untyped                 are approve, reject or a JSON value; see untyped.go
//	takes text                 are sent as written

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

	errUnknownForm = errors.New("the question is data of an unknown form, so its agent may ignore approve and reject; " +
		"reply with the data that it expects, or have the agent add a text to its question")
)

// ParseDecision returns the Decision that a word names, in any case. It returns "" for any other text.
func ParseDecision(word string) Decision {
	decision := Decision(strings.ToLower(strings.TrimSpace(word)))
	if decision != Approve && decision != Reject {
		return ""
	}
	return decision
}

// rejectWord matches "reject", "Rejected." and "reject, too much", but not the order "reject the late claims".
var rejectWord = regexp.MustCompile(`(?i)^"?reject(ed)?\s*(\pP|$)`)

// RejectsInWords reports whether a reply's text begins with the word reject, as opposed to the JSON value "reject".
func RejectsInWords(reply v1alpha1.MessageTemplate) bool {
	return isRejectWord(JoinLines(InlineTexts(reply.Parts)))
}

func isRejectWord(text string) bool {
	return BeginsWithReject(text) && !json.Valid([]byte(text))
}

// BeginsWithReject reports whether the first line of a text rejects.
func BeginsWithReject(text string) bool {
	decoded := textutil.Decode([]byte(text)) // a reply from a ConfigMap is sent with its byte order mark
	firstLine, _, _ := strings.Cut(strings.TrimSpace(string(decoded)), "\n")
	return rejectWord.MatchString(firstLine)
}

// hasPayload reports whether a reply has a data part, or the metadata of the form's extension.
func (r *Request) hasPayload(reply v1alpha1.MessageTemplate) bool {
	return slices.ContainsFunc(reply.Parts, HasData) || (r.Extension != "" && HasMember(reply.Metadata, r.Extension))
}

// EncodeWords returns the message to send for a manifest's reply that has no payload. author is its spec.author. If the
// reply doesn't fit the request, the error gives the cause and the remedy. Check [Request.CancelsTask] first.
func (r *Request) EncodeWords(reply v1alpha1.MessageTemplate, author string) (v1alpha1.MessageTemplate, error) {
	if r.Empty && r.Untyped() {
		return encodeForEmptyQuestion(reply)
	}

	answer, err := r.parseWords(reply.Parts)
	if err != nil && r.takesAsWritten() {
		return reply, r.checkTexts(reply)
	}
	if err != nil {
		return reply, err
	}
	if r.NeedsPerson && author == "" {
		return reply, errNoPerson
	}

	answer.Author = author
	answer.Message = *reply.DeepCopy()
	answer.Message.Parts = nil
	// Encode would take the form's extension for the sign of a handwritten reply.
	answer.Message.Extensions = slices.DeleteFunc(answer.Message.Extensions, func(uri string) bool {
		return uri == r.Extension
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

	texts := InlineTexts(parts)
	if len(texts) == 0 || len(texts) < len(parts) {
		return Answer{}, errNotInline
	}

	if r.Approval {
		return parseApproval(texts[0], texts[1:])
	}

	if len(r.Fields) == 1 || r.TakesAnyValue {
		return Answer{Text: JoinLines(texts)}, nil
	}
	return Answer{}, errNeedsData
}

// parseApproval allows further texts only after a rejection, because the agent would ignore an approval's conditions.
func parseApproval(word string, further []string) (Answer, error) {
	decision := ParseDecision(word)
	if decision == "" || (decision == Approve && len(further) > 0) {
		return Answer{}, errNotADecision
	}

	return Answer{Decision: decision, Text: JoinLines(further)}, nil
}

// takesAsWritten reports whether the agent reads a reply without a payload itself.
func (r *Request) takesAsWritten() bool {
	return r.Encoder == nil || r.CheckText != nil
}

// checkTexts returns an error if the agent may misread the words of a message that is about to be sent.
func (r *Request) checkTexts(message v1alpha1.MessageTemplate) error {
	switch {
	case r.hasPayload(message):
		return nil
	case r.TakesAnyValue:
		return r.checkUntypedText(message)
	case r.CheckText != nil:
		return r.CheckText(JoinLines(InlineTexts(message.Parts)))
	default:
		return nil
	}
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

// InlineTexts returns the texts of the parts that are neither files nor references.
func InlineTexts(parts []v1alpha1.Part) []string {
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

// JoinLines joins texts as the lines of one, without white space around it.
func JoinLines(texts []string) string {
	return strings.TrimSpace(strings.Join(texts, "\n"))
}
