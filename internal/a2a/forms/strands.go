// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms

import (
	"regexp"
	"strconv"

	"github.com/tidwall/gjson"
)

// strandsPrompt matches the reason with which the handler HumanInTheLoop asks. A model may have written the middle. The
// arguments are the last line.
var strandsPrompt = regexp.MustCompile(`^Approve "([^"\n]*)"(?s:.*)\?\n  Input: (.*)$`)

// strands are the interrupts of Strands Agents. Those of HumanInTheLoop are approvals. The agent's own code reads the
// response to any other interrupt, so that a person has to give its value.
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

func (strands) Read(request gjson.Result) Request {
	r, interrupts := Request{IsApproval: true}, request.Get("interrupts").Array()
	for i, interrupt := range interrupts {
		name, reason := interrupt.Get("name").Str, interrupt.Get("reason")
		if match := strandsPrompt.FindStringSubmatch(reason.Str); match != nil && name == "strands:human-in-the-loop" {
			r.addCall(match[1], gjson.Result{Raw: match[2]})
		} else {
			r.IsApproval = false
		}
		label := name + ": " + formatValue(reason)
		r.Fields = append(r.Fields, Field{Name: strconv.Itoa(i + 1), Label: label, IsRequired: true})
	}
	if r.IsApproval {
		r.Fields = nil
	}
	r.encode = func(a *Answer) error {
		if r.IsApproval && a.Decision == "" {
			return errNoDecision
		}
		values, err := r.readValues(a, nil)
		if err != nil {
			return err
		}
		var responses []object
		for i, interrupt := range interrupts {
			response := object{"interruptId": interrupt.Get("interruptId").Str, "response": a.Decision == Approve}
			if !r.IsApproval {
				response["response"] = values[strconv.Itoa(i+1)]
			}
			responses = append(responses, object{"interruptResponse": response})
		}
		return a.sendOnlyData(nil, responses...)
	}
	return r
}
