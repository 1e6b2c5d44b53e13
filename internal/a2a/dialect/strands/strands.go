// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package strands reads the questions of Strands Agents, and recognizes their answers.
package strands

import (
	"regexp"
	"strconv"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
)

// Dialect is that of Strands Agents.
type Dialect struct{ dialect.Plain }

// Vocabulary implements [dialect.Dialect].
func (Dialect) Vocabulary() dialect.Vocabulary {
	return dialect.Vocabulary{Forms: []forms.Form{form{}}}
}

// ReadReply implements [dialect.Dialect].
func (Dialect) ReadReply(part forms.Part, reply *dialect.Reply) {
	response := part.Data.Get("interruptResponse")

	reply.ActsInAnyMessage = reply.ActsInAnyMessage || response.Exists()
	reply.AddAnswer(response.Get("response"))
}

// approvalName is the name of the interrupts that the HumanInTheLoop handler raises.
const approvalName = "strands:human-in-the-loop"

// prompt captures the tool name and the arguments from the reason of a HumanInTheLoop interrupt. The text in
// between may come from a model, so the arguments are always taken from the last line.
var prompt = regexp.MustCompile(`^Approve "([^"\n]*)"(?s:.*)\?\n  Input: (.*)$`)

// form implements the interrupts of Strands Agents 1.72 for Python and 1.30 for TypeScript.
// See https://github.com/strands-agents/harness-sdk/pull/3486.
//
// HumanInTheLoop interrupts are approvals. The response to any other interrupt is interpreted by the agent's own code,
// so the user has to enter its value.
type form struct{}

func (form) Filename() string { return "strands-interrupts.json" }

func (form) Find(q *forms.Question) string {
	for _, part := range q.Parts {
		if part.Data.Get("interrupts.0.interruptId").Exists() {
			return q.Consume(part)
		}
	}
	return ""
}

func (form) Read(stored gjson.Result) forms.Request {
	interrupts := stored.Get("interrupts").Array()

	var request forms.Request
	for i, interrupt := range interrupts {
		name := interrupt.Get("name").Str
		reason := interrupt.Get("reason")

		match := prompt.FindStringSubmatch(reason.Str)
		if name == approvalName && match != nil {
			request.AddCall(match[1], gjson.Result{Raw: match[2]})
		}

		request.Fields = append(request.Fields, forms.Field{
			Name:     strconv.Itoa(i + 1),
			Label:    name + ": " + forms.FormatValue(reason),
			Required: true,
		})
	}

	// If every interrupt is an approval, a single decision replaces the fields.
	if len(request.Calls) == len(interrupts) {
		request.Approval = true
		request.Fields = nil
	}

	request.Encoder = func(answer *forms.Answer) error { return encodeResponses(answer, &request, interrupts) }
	return request
}

func encodeResponses(answer *forms.Answer, request *forms.Request, interrupts []gjson.Result) error {
	if request.Approval && answer.Decision == "" {
		return forms.ErrNoDecision
	}

	values, err := request.FieldValues(answer, nil)
	if err != nil {
		return err
	}

	var responses []forms.Object
	for i, interrupt := range interrupts {
		value := values[strconv.Itoa(i+1)]
		if request.Approval {
			value = answer.Decision == forms.Approve
		}

		response := forms.Object{"interruptId": interrupt.Get("interruptId").Str, "response": value}
		responses = append(responses, forms.Object{"interruptResponse": response})
	}

	return answer.SetDataParts(nil, responses...)
}
