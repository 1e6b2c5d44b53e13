// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package frameworks

import (
	"cmp"
	"encoding/json/jsontext"
	"regexp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
)

// This file reads a user's intent from a message, without knowing the question. A reply may be neither a rejection nor
// a consent: a plain no also answers "Gift wrap?".

var (
	// plainYes matches a yes without a condition. A word that it lacks errs on the safe side.
	plainYes = regexp.MustCompile(`(?i)^"?(approved?|accept|yes|y|ok|okay|true)[.!]*"?$`)
	// plainNo is its opposite.
	plainNo = regexp.MustCompile(`(?i)^"?(no|n|cancel|decline|deny)[.!]*"?$`)
)

// Reply is a client's message, as the frameworks read it.
type Reply struct {
	dialect.Reply
	text string
}

// ReadReply reads the texts and the other parts of a message.
func ReadReply(texts []string, parts ...forms.Part) Reply {
	reply := Reply{text: forms.JoinLines(texts)}
	for _, part := range parts {
		for _, d := range dialects {
			d.ReadReply(part, &reply.Reply)
		}
	}
	return reply
}

// ReadMessage is like [ReadReply], for the message in a spec.
func ReadMessage(message v1alpha1.MessageTemplate) Reply {
	parts := make([]forms.Part, len(message.Parts))
	for i, part := range message.Parts {
		if part.Data != nil {
			parts[i].Data = gjson.ParseBytes(part.Data.Raw)
		}
		if part.Metadata != nil {
			parts[i].Metadata = gjson.ParseBytes(part.Metadata.Raw)
		}
	}
	return ReadReply(forms.InlineTexts(message.Parts), parts...)
}

// Rejects reports whether the reply has the word reject, or a form's answer of false or "reject".
func (r Reply) Rejects() bool {
	isNegative := func(answer gjson.Result) bool {
		return answer.Type == gjson.False || forms.BeginsWithReject(answer.Str)
	}
	return forms.BeginsWithReject(r.text) || slices.ContainsFunc(r.Answers, isNegative)
}

// Consents reports whether the reply is an approval, a plain yes or a sign-in.
func (r Reply) Consents() bool {
	if r.SignsIn {
		return true
	}
	if len(r.Answers) == 0 {
		return plainYes.MatchString(r.text)
	}

	isNoYes := func(answer gjson.Result) bool { return !plainYes.MatchString(strings.TrimSpace(answer.String())) }
	return !slices.ContainsFunc(r.Answers, isNoYes)
}

// SaysNo reports whether the reply is a plain no, as a text or as a form's answer, or has a call skipped.
func (r Reply) SaysNo() bool {
	isNo := func(answer gjson.Result) bool { return plainNo.MatchString(strings.TrimSpace(answer.Str)) }
	return r.SkipsCall || plainNo.MatchString(r.text) || slices.ContainsFunc(r.Answers, isNo)
}

// IsRejection is [Reply.Rejects] for the message in a spec.
func IsRejection(message v1alpha1.MessageTemplate) bool {
	return ReadMessage(message).Rejects()
}

// HasAnswer reports whether a message has what a framework takes for the answer to its form. Only a reply may send
// that: ADK 2.17 and Strands 1.72 act on it in any message of the context, even after the asking task was canceled.
func HasAnswer(message v1alpha1.MessageTemplate) bool {
	return hasAnswerInMetadata(message) || ReadMessage(message).ActsInAnyMessage
}

// HasPayload reports whether a reply has a data part, or the metadata in which a form expects its answer. Such a reply
// is sent as written, whatever the question is.
func HasPayload(reply v1alpha1.MessageTemplate) bool {
	return hasAnswerInMetadata(reply) || slices.ContainsFunc(reply.Parts, forms.HasData)
}

func hasAnswerInMetadata(message v1alpha1.MessageTemplate) bool {
	hasKey := func(key string) bool { return forms.HasMember(message.Metadata, key) }
	return slices.ContainsFunc(Vocabulary.AnswerKeys, hasKey)
}

// ConfirmationSummary summarizes a reply as "approved", "rejected" or "rejected: REASON". data holds the reply's data
// parts, separated by spaces. It returns "" if the parts contain anything else, or if their decisions differ.
func ConfirmationSummary(data string) string {
	var summary string

	for decoder := jsontext.NewDecoder(strings.NewReader(data)); decoder.InputOffset() < int64(len(data)); {
		value, err := decoder.ReadValue()
		decision := ReadReply(nil, forms.Part{Data: gjson.ParseBytes(value)}).Summary
		if err != nil || decision == "" || decision != cmp.Or(summary, decision) {
			return ""
		}
		summary = decision
	}

	return summary
}

// EnteredValue returns the data of a reply without the envelope of its framework.
func EnteredValue(data gjson.Result) gjson.Result {
	if entered := ReadReply(nil, forms.Part{Data: data}).Entered; entered.Exists() {
		return entered
	}
	return data
}
