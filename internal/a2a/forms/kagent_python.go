// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms

import (
	"slices"
	"strings"

	"github.com/tidwall/gjson"
)

const (
	// kagentAskUser is the built-in tool with which a model asks questions.
	kagentAskUser = "ask_user"
	// kagentDefaultHint is the suffix of kagent's default hint, which only repeats the tool's name.
	kagentDefaultHint = "' requires approval before execution."
	// kagentNamespaceSeparator joins the namespace and the name of an agent.
	kagentNamespaceSeparator = "__NS__"
)

// kagentPython implements the pauses of kagent 0.10 (kagent-adk, kagent-langgraph and the Go runtime), which doesn't
// use HITLExtension.
//
// They ask with ADK's confirmations, under a marker of their own, and resume if the reply has a decision_type. That one
// decision applies to every pending call. A question for the user is a confirmation of kagentAskUser.
type kagentPython struct{}

func (kagentPython) Filename() string { return "kagent-confirmation.json" }

func (kagentPython) Find(q *Question) string {
	// The Go runtime has ADK's mark, and shows itself only in how it names an agent.
	mark := "kagent_type"
	if strings.Contains(q.TaskMetadata.Get("adk_app_name").Str, kagentNamespaceSeparator) {
		mark = "adk_type"
	}

	var confirmations []string
	for _, part := range q.Parts {
		if part.Metadata.Get(mark).Str == "function_call" && isADKConfirmation(part.Data) {
			confirmations = append(confirmations, q.consume(part))
		}
	}

	return joinJSON(confirmations)
}

func (kagentPython) Read(stored gjson.Result) Request {
	var request Request
	for _, confirmation := range stored.Array() {
		hint := confirmation.Get("args.toolConfirmation.hint")

		for _, call := range pendingKagentCalls(confirmation) {
			if !request.canAddKagentCall(call) {
				return Request{}
			}
			request.addKagentCall(call, hint)
		}
	}

	// If the agent also asks for an approval, a rejection needs no answers.
	for i := range request.Fields {
		request.Fields[i].Required = !request.Approval
	}

	request.encode = func(answer *Answer) error { return encodeKagentDecision(answer, &request) }
	return request
}

// pendingKagentCalls returns the calls that a confirmation lets run. If a subagent asks, these are the subagent's
// calls, and not the call of the subagent.
func pendingKagentCalls(confirmation gjson.Result) []gjson.Result {
	nested := confirmation.Get("args.toolConfirmation.payload.hitl_parts.#.originalFunctionCall").Array()
	if len(nested) > 0 {
		return nested
	}
	return []gjson.Result{confirmation.Get("args.originalFunctionCall")}
}

// canAddKagentCall is false for a malformed call. It is also false for a second call of kagentAskUser, because kagent
// would give the same answers to both.
func (r *Request) canAddKagentCall(call gjson.Result) bool {
	if isKagentQuestion(call) {
		return len(r.Fields) == 0
	}
	return call.IsObject()
}

func isKagentQuestion(call gjson.Result) bool {
	return call.Get("name").Str == kagentAskUser && call.Get("args.questions.0").Exists()
}

func (r *Request) addKagentCall(call, hint gjson.Result) {
	if isKagentQuestion(call) {
		r.Fields = askUserFields(call.Get("args.questions"))
		return
	}

	r.Approval = true
	r.addCall(call.Get("name").Str, call.Get("args"))

	isNewHint := !strings.HasSuffix(hint.Str, kagentDefaultHint) && !slices.Contains(r.Notes, hint.Str)
	if isNewHint {
		r.addNote(hint)
	}
}

func encodeKagentDecision(answer *Answer, request *Request) error {
	// kagent takes answers for an approval of every pending call, so they can't stand in for a decision.
	if request.Approval && answer.Decision == "" {
		return errNoDecision
	}
	if answer.Decision == Reject {
		return encodeKagentRejection(answer)
	}

	data := object{"decision_type": "approve"}
	if len(request.Fields) > 0 {
		responses, err := request.askUserResponses(answer)
		if err != nil {
			return err
		}
		data["ask_user_answers"] = responses
	}

	return answer.setDataParts(nil, data)
}

func encodeKagentRejection(answer *Answer) error {
	data := object{"decision_type": "reject"}
	if answer.Text != "" {
		data["rejection_reason"] = answer.Text
		answer.Text = ""
	}

	return answer.setDataParts(nil, data)
}
