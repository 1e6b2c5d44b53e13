// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms

import (
	"encoding/json"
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
	// adkCallPrefix begins the ID of a confirmation that ADK has requested. Those of kagent-langgraph lack it.
	adkCallPrefix = "adk-"
)

// kagentConfirmation implements the pauses of kagent 0.10 (kagent-adk, kagent-langgraph and the Go runtime), which
// doesn't use HITLExtension.
//
// All three ask with ADK's confirmations. A question for the user is a confirmation of kagentAskUser.
//
// kagent's own reply is a decision_type, which names no call: the Python runtimes apply it to the newest calls of the
// context, whichever task it is sent to. So only kagent-langgraph gets that, and the others get ADK's responses.
type kagentConfirmation struct{}

func (kagentConfirmation) Filename() string { return "kagent-confirmation.json" }

func (kagentConfirmation) Find(q *Question) string {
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

func (kagentConfirmation) Read(stored gjson.Result) Request {
	confirmations := stored.Array()

	var request Request
	for _, confirmation := range confirmations {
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

	request.ApprovesNewestCall = slices.ContainsFunc(confirmations, isFromKagentLangGraph)
	request.encode = func(answer *Answer) error { return encodeKagentReply(answer, &request, confirmations) }
	return request
}

func isFromKagentLangGraph(confirmation gjson.Result) bool {
	return !strings.HasPrefix(confirmation.Get("id").Str, adkCallPrefix)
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

// kagentReply is a validated answer to kagent's confirmations.
type kagentReply struct {
	// decision is Approve for an answer to kagentAskUser.
	decision Decision
	// reason is that of a rejection, if it has one.
	reason string
	// answers are those to kagentAskUser, and nil in a rejection.
	answers []object
}

func encodeKagentReply(answer *Answer, request *Request, confirmations []gjson.Result) error {
	reply, err := newKagentReply(answer, request)
	if err != nil {
		return err
	}

	if request.ApprovesNewestCall {
		return answer.setDataParts(nil, reply.asDecision())
	}

	var responses []object
	for _, confirmation := range confirmations {
		responses = append(responses, reply.asResponseTo(confirmation))
	}

	return answer.setDataParts(object{"kagent_type": "function_response"}, responses...)
}

// newKagentReply clears answer.Text if it becomes the reason or an answer.
func newKagentReply(answer *Answer, request *Request) (kagentReply, error) {
	// kagent takes answers for an approval of every pending call, so they can't stand in for a decision.
	if request.Approval && answer.Decision == "" {
		return kagentReply{}, errNoDecision
	}

	if answer.Decision == Reject {
		reply := kagentReply{decision: Reject, reason: answer.Text}
		answer.Text = ""
		return reply, nil
	}

	answers, err := request.askUserResponses(answer)
	return kagentReply{decision: Approve, answers: answers}, err
}

func (r kagentReply) asDecision() object {
	data := object{"decision_type": r.decision}
	if r.reason != "" {
		data["rejection_reason"] = r.reason
	}
	if r.answers != nil {
		data["ask_user_answers"] = r.answers
	}
	return data
}

// asResponseTo returns the function response into which kagent would translate the decision for one confirmation.
func (r kagentReply) asResponseTo(confirmation gjson.Result) object {
	// A tool resumes from the payload with which it has asked. That of a subagent needs only its task and context.
	payload := object{}
	for name, value := range confirmation.Get("args.toolConfirmation.payload").Map() {
		if name != "hitl_parts" && name != "subagent_name" {
			payload[name] = json.RawMessage(value.Raw)
		}
	}

	if r.reason != "" {
		payload["rejection_reason"] = r.reason
	}
	if r.answers != nil && slices.ContainsFunc(pendingKagentCalls(confirmation), isKagentQuestion) {
		payload["answers"] = r.answers
	}

	response := object{"confirmed": r.decision == Approve}
	if len(payload) > 0 {
		response["payload"] = payload
	}
	return object{"id": confirmation.Get("id").Str, "name": adkFunction, "response": response}
}
