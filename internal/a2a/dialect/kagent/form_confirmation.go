// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package kagent

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect/adk"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
)

const (
	// askUserTool is the built-in tool with which a model asks questions.
	askUserTool = "ask_user"
	// defaultHint is the suffix of kagent's default hint, which only repeats the tool's name.
	defaultHint = "' requires approval before execution."
	// namespaceSeparator joins the namespace and the name of an agent.
	namespaceSeparator = "__NS__"
	// adkCallPrefix begins the ID of a confirmation that ADK has requested. Those of kagent-langgraph lack it.
	adkCallPrefix = "adk-"
)

// confirmationForm implements the pauses of kagent 0.10 (kagent-adk, kagent-langgraph and the Go runtime), which
// doesn't use HITLExtension.
//
// All three ask with ADK's confirmations. A question for the user is a confirmation of askUserTool.
//
// kagent's own reply is a decision_type, which names no call: the Python runtimes apply it to the newest calls of the
// context, whichever task it is sent to. So only kagent-langgraph gets that, and the others get ADK's responses.
type confirmationForm struct{}

func (confirmationForm) Filename() string { return "kagent-confirmation.json" }

func (confirmationForm) Find(q *forms.Question) string {
	// The Go runtime has ADK's mark, and shows itself only in how it names an agent.
	mark := "kagent_type"
	if strings.Contains(q.TaskMetadata.Get("adk_app_name").Str, namespaceSeparator) {
		mark = "adk_type"
	}

	var confirmations []string
	for _, part := range q.Parts {
		if part.Metadata.Get(mark).Str == "function_call" && adk.IsConfirmation(part.Data) {
			confirmations = append(confirmations, q.Consume(part))
		}
	}

	return forms.JoinJSON(confirmations)
}

func (confirmationForm) Read(stored gjson.Result) forms.Request {
	confirmations := stored.Array()

	var request forms.Request
	for _, confirmation := range confirmations {
		hint := confirmation.Get("args.toolConfirmation.hint")

		for _, call := range pendingCalls(confirmation) {
			if !canAddCall(&request, call) {
				return forms.Request{}
			}
			addCall(&request, call, hint)
		}
	}

	// If the agent also asks for an approval, a rejection needs no answers.
	for i := range request.Fields {
		request.Fields[i].Required = !request.Approval
	}

	request.ApprovesNewestCall = slices.ContainsFunc(confirmations, isFromKagentLangGraph)
	request.Encoder = func(answer *forms.Answer) error { return encodeReply(answer, &request, confirmations) }
	return request
}

func isFromKagentLangGraph(confirmation gjson.Result) bool {
	return !strings.HasPrefix(confirmation.Get("id").Str, adkCallPrefix)
}

// pendingCalls returns the calls that a confirmation lets run. If a subagent asks, these are the subagent's
// calls, and not the call of the subagent.
func pendingCalls(confirmation gjson.Result) []gjson.Result {
	nested := confirmation.Get("args.toolConfirmation.payload.hitl_parts.#.originalFunctionCall").Array()
	if len(nested) > 0 {
		return nested
	}
	return []gjson.Result{confirmation.Get("args.originalFunctionCall")}
}

// canAddCall is false for a malformed call. It is also false for a second call of askUserTool, because kagent
// would give the same answers to both.
func canAddCall(r *forms.Request, call gjson.Result) bool {
	if isQuestion(call) {
		return len(r.Fields) == 0
	}
	return call.IsObject()
}

func isQuestion(call gjson.Result) bool {
	return call.Get("name").Str == askUserTool && call.Get("args.questions.0").Exists()
}

func addCall(r *forms.Request, call, hint gjson.Result) {
	if isQuestion(call) {
		r.Fields = askUserFields(call.Get("args.questions"))
		return
	}

	r.Approval = true
	r.AddCall(call.Get("name").Str, call.Get("args"))

	isNewHint := !strings.HasSuffix(hint.Str, defaultHint) && !slices.Contains(r.Notes, hint.Str)
	if isNewHint {
		r.AddNote(hint)
	}
}

// reply is a validated answer to kagent's confirmations.
type reply struct {
	// decision is Approve for an answer to askUserTool.
	decision forms.Decision
	// reason is that of a rejection, if it has one.
	reason string
	// answers are those to askUserTool, and nil in a rejection.
	answers []forms.Object
}

func encodeReply(answer *forms.Answer, request *forms.Request, confirmations []gjson.Result) error {
	validated, err := newReply(answer, request)
	if err != nil {
		return err
	}

	if request.ApprovesNewestCall {
		return answer.SetDataParts(nil, validated.asDecision())
	}

	var responses []forms.Object
	for _, confirmation := range confirmations {
		responses = append(responses, validated.asResponseTo(confirmation))
	}

	return answer.SetDataParts(forms.Object{"kagent_type": "function_response"}, responses...)
}

// newReply clears answer.Text if it becomes the reason or an answer.
func newReply(answer *forms.Answer, request *forms.Request) (reply, error) {
	// kagent takes answers for an approval of every pending call, so they can't stand in for a decision.
	if request.Approval && answer.Decision == "" {
		return reply{}, forms.ErrNoDecision
	}

	if answer.Decision == forms.Reject {
		rejection := reply{decision: forms.Reject, reason: answer.Text}
		answer.Text = ""
		return rejection, nil
	}

	answers, err := askUserResponses(request, answer)
	return reply{decision: forms.Approve, answers: answers}, err
}

func (r reply) asDecision() forms.Object {
	data := forms.Object{"decision_type": r.decision}
	if r.reason != "" {
		data["rejection_reason"] = r.reason
	}
	if r.answers != nil {
		data["ask_user_answers"] = r.answers
	}
	return data
}

// asResponseTo returns the function response into which kagent would translate the decision for one confirmation.
func (r reply) asResponseTo(confirmation gjson.Result) forms.Object {
	// A tool resumes from the payload with which it has asked. That of a subagent needs only its task and context.
	payload := forms.Object{}
	for name, value := range confirmation.Get("args.toolConfirmation.payload").Map() {
		if name != "hitl_parts" && name != "subagent_name" {
			payload[name] = json.RawMessage(value.Raw)
		}
	}

	if r.reason != "" {
		payload["rejection_reason"] = r.reason
	}
	if r.answers != nil && slices.ContainsFunc(pendingCalls(confirmation), isQuestion) {
		payload["answers"] = r.answers
	}

	response := forms.Object{"confirmed": r.decision == forms.Approve}
	if len(payload) > 0 {
		response["payload"] = payload
	}
	return forms.Object{"id": confirmation.Get("id").Str, "name": adk.ConfirmationFunction, "response": response}
}
