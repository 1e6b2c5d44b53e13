// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms

import (
	"regexp"
	"strconv"

	"github.com/tidwall/gjson"
)

// strandsApprovalName is the name of the interrupts that the HumanInTheLoop handler raises.
const strandsApprovalName = "strands:human-in-the-loop"

// strandsPrompt captures the tool name and the arguments from the reason of a HumanInTheLoop interrupt. The text in
// between may come from a model, so the arguments are always taken from the last line.
var strandsPrompt = regexp.MustCompile(`^Approve "([^"\n]*)"(?s:.*)\?\n  Input: (.*)$`)

// strands implements the interrupts of Strands Agents 1.72 for Python and 1.30 for TypeScript.
// See https://github.com/strands-agents/harness-sdk/pull/3486.
//
// HumanInTheLoop interrupts are approvals. The response to any other interrupt is interpreted by the agent's own code,
// so the user has to enter its value.
type strands struct{}

func (strands) Filename() string { return "strands-interrupts.json" }

func (strands) Find(q *Question) string {
	for _, part := range q.Parts {
		if part.Data.Get("interrupts.0.interruptId").Exists() {
			return q.consume(part)
		}
	}
	return ""
}

func (strands) Read(stored gjson.Result) Request {
	interrupts := stored.Get("interrupts").Array()

	var request Request
	for i, interrupt := range interrupts {
		name := interrupt.Get("name").Str
		reason := interrupt.Get("reason")

		match := strandsPrompt.FindStringSubmatch(reason.Str)
		if name == strandsApprovalName && match != nil {
			request.addCall(match[1], gjson.Result{Raw: match[2]})
		}

		request.Fields = append(request.Fields, Field{
			Name:     strconv.Itoa(i + 1),
			Label:    name + ": " + formatValue(reason),
			Required: true,
		})
	}

	// If every interrupt is an approval, a single decision replaces the fields.
	if len(request.Calls) == len(interrupts) {
		request.Approval = true
		request.Fields = nil
	}

	request.encode = func(answer *Answer) error { return encodeStrandsResponses(answer, &request, interrupts) }
	return request
}

func encodeStrandsResponses(answer *Answer, request *Request, interrupts []gjson.Result) error {
	if request.Approval && answer.Decision == "" {
		return errNoDecision
	}

	values, err := request.fieldValues(answer, nil)
	if err != nil {
		return err
	}

	var responses []object
	for i, interrupt := range interrupts {
		value := values[strconv.Itoa(i+1)]
		if request.Approval {
			value = answer.Decision == Approve
		}

		response := object{"interruptId": interrupt.Get("interruptId").Str, "response": value}
		responses = append(responses, object{"interruptResponse": response})
	}

	return answer.setDataParts(nil, responses...)
}
