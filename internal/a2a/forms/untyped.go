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

// This file handles untyped questions. The agent's own code reads their answer, and no value is a no to all code: one
// graph tests the answer for truth, and another compares it with "reject".
//
//	the reply      what happens
//	reject         nothing is sent, and the manager cancels the task
//	approve        the word is sent, which is a yes to both kinds of code
//	a JSON value   the value is sent. false and "reject" count as rejections
//	other words    the reply is refused

var (
	// errImplicitValue doesn't quote the reply, because a user would copy a quoted "no", which may count as a yes.
	errImplicitValue = errors.New("the question has no type, so the agent may take any words as a yes; " +
		`reply with reject to refuse, or write a value as JSON, such as true or "TEXT" with its quotes`)
	errBareNo = errors.New("the question has no type, so the agent may take that word as a yes; " +
		"to refuse, reject the question")
	errBlindApproval = errors.New("the question is empty, so there is nothing to approve; " +
		"reply with the value or data that the agent expects")
	errBlindValue = errors.New("the question is empty, so only a string can be sent as its value; " +
		"reply with reject to refuse, or with the data that the agent expects")
)

// bareNo matches a no that isn't JSON. A user who writes it means to refuse.
var bareNo = regexp.MustCompile(`(?i)^\s*(no|n)[.!]*\s*$`)

// Untyped reports whether the agent's code may take any answer as a yes. A rejection then cancels the task instead of
// being sent, and any other value has to be explicit.
func (r *Request) Untyped() bool {
	return r.TakesAnyValue || (!r.Approval && slices.ContainsFunc(r.Fields, Field.IsUntyped))
}

// CancelsTask reports whether a reply rejects an untyped question in words. Such a reply must not be sent.
func (r *Request) CancelsTask(reply v1alpha1.MessageTemplate) bool {
	return r.Untyped() && RejectsInWords(reply)
}

// SendsFalse reports whether a reply gives an untyped question the value false. The reply alone doesn't show that if
// the form sends its values as text.
func (r *Request) SendsFalse(reply v1alpha1.MessageTemplate) bool {
	return r.Untyped() && JoinLines(InlineTexts(reply.Parts)) == "false"
}

// rejectionInWords returns the answer as the words from which the manager recognizes a rejection. It returns nil unless
// the answer rejects an untyped question.
func (r *Request) rejectionInWords(answer Answer) *Answer {
	if !r.Untyped() {
		return nil
	}
	if answer.Decision == Reject {
		return &answer
	}
	if answer.Decision != "" || answer.Explicit {
		return nil
	}

	texts := []string{answer.Text}
	for _, field := range r.Fields {
		if field.IsUntyped() {
			texts = append(texts, answer.Values[field.Name]...)
		}
	}

	index := slices.IndexFunc(texts, isRejectWord)
	if index < 0 {
		return nil
	}
	return &Answer{Text: texts[index], Message: answer.Message}
}

// resolveUntypedValues turns each value without a type into JSON, or returns an error if it isn't explicit. The answer
// must be normalized.
func (r *Request) resolveUntypedValues(answer *Answer) error {
	var values []*string
	wantsOneUntypedValue := r.Untyped() && len(r.Fields) <= 1
	if wantsOneUntypedValue && answer.IsTextOnly() && !r.isHandwritten(answer) {
		values = append(values, &answer.Text)
	}
	for _, field := range r.Fields {
		for i := range answer.Values[field.Name] {
			if field.IsUntyped() {
				values = append(values, &answer.Values[field.Name][i])
			}
		}
	}

	for _, value := range values {
		if answer.Explicit && bareNo.MatchString(*value) {
			return errBareNo
		}
		if answer.Explicit {
			*value = toJSON(*value)
		}
		if err := requireExplicit(*value); err != nil {
			return err
		}
	}
	return nil
}

// toJSON returns JSON as it is, and any other text as a string. A boolean may be in any case, because the string
// "False" would count as true.
func toJSON(text string) string {
	if word := strings.ToLower(strings.TrimSpace(text)); word == "true" || word == "false" {
		return word
	}
	if json.Valid([]byte(text)) {
		return text
	}

	var quoted strings.Builder
	encoder := json.NewEncoder(&quoted)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(text) // can't fail for a string
	return strings.TrimSpace(quoted.String())
}

func requireExplicit(text string) error {
	if json.Valid([]byte(text)) || ParseDecision(text) == Approve {
		return nil
	}
	return errImplicitValue
}

// checkUntypedText checks a message without a payload, whose text is the value of an untyped question.
func (r *Request) checkUntypedText(message v1alpha1.MessageTemplate) error {
	if r.Empty {
		_, err := encodeForEmptyQuestion(message)
		return err
	}

	texts := InlineTexts(message.Parts)
	if len(texts) < len(message.Parts) {
		return errNotInline // any other part could hide a no
	}
	return requireExplicit(JoinLines(texts))
}

// encodeForEmptyQuestion returns the reply with its first part, a JSON string, as plain text. The question may be a
// form whose only copy was in a lost response, so there is no known way to send any other value.
func encodeForEmptyQuestion(reply v1alpha1.MessageTemplate) (v1alpha1.MessageTemplate, error) {
	if len(reply.Parts) == 1 && isFromSecret(reply.Parts[0]) {
		return reply, nil
	}
	if len(reply.Parts) == 0 || !isInlineText(reply.Parts[0]) {
		return reply, errImplicitValue
	}

	text := *reply.Parts[0].Text
	if ParseDecision(text) == Approve {
		return reply, errBlindApproval
	}
	if err := requireExplicit(text); err != nil {
		return reply, err
	}

	value := gjson.Parse(text)
	if value.Type != gjson.String {
		return reply, errBlindValue
	}

	encoded := *reply.DeepCopy()
	encoded.Parts[0].Text = &value.Str
	return encoded, nil
}

func isFromSecret(part v1alpha1.Part) bool {
	return part.ValueFrom != nil && part.ValueFrom.SecretKeyRef != nil
}

// EncodeWordsAsInFormat3 returns what stored formats 1 to 3 sent for a reply in words to an untyped question: the words
// as written, or as the input of an ADK workflow. It is only for repeating an attempt that such a manager has made.
func (r *Request) EncodeWordsAsInFormat3(reply v1alpha1.MessageTemplate) v1alpha1.MessageTemplate {
	if len(r.Fields) != 1 || !r.Fields[0].SentAsText {
		return reply
	}

	typed := *r
	typed.Fields = []Field{{Name: r.Fields[0].Name, Type: "string"}}
	encoded, _ := typed.EncodeWords(reply, "") // with an error, this is the reply as written
	return encoded
}
