// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms

import (
	"regexp"
	"slices"

	"github.com/tidwall/gjson"
)

// langGraph implements the interrupts of LangGraph's Agent Server 0.16, which arrive in an artifact rather than in a
// status message.
//
// The graph's own code interprets the resume value, and may treat the string "reject" as true. A decision is therefore
// sent in the shape that the interrupt specifies. For an interrupt that specifies none, see untyped.go.
type langGraph struct{}

// resumeFunc converts an answer to the value that resumes the graph.
type resumeFunc func(*Answer) (any, error)

func (langGraph) Filename() string { return "langgraph-interrupts.json" }

func (langGraph) Find(q *Question) string {
	if q.ArtifactName != "Interrupt" {
		return ""
	}

	var interrupts []string
	for _, part := range q.Artifact {
		if part.Data.Get("value").Exists() {
			interrupts = append(interrupts, q.consume(part))
		}
	}

	return joinJSON(interrupts)
}

func (langGraph) Read(stored gjson.Result) Request {
	request, resumeValue := parseInterrupts(stored.Array())

	request.encode = func(answer *Answer) error {
		value, err := resumeValue(answer)
		if err != nil {
			return err
		}
		return answer.setDataParts(nil, object{"resume": value})
	}
	return request
}

func parseInterrupts(interrupts []gjson.Result) (Request, resumeFunc) {
	if len(interrupts) > 0 && !slices.ContainsFunc(interrupts, isNoToolApproval) {
		return parseToolApprovals(interrupts)
	}
	if len(interrupts) == 1 {
		request, resumeValue := parseInterrupt(interrupts[0])
		return request, resumeValue.addressedTo(interrupts[0].Get("id").Str)
	}

	// The server accepts only one part, which maps interrupt IDs to values. Each interrupt becomes a field.
	var request Request
	for _, interrupt := range interrupts {
		field := parseValueField(interrupt.Get("id").Str, interrupt.Get("response_schema"))
		field.Label = formatValue(interrupt.Get("value"))
		field.Required = true
		request.Fields = append(request.Fields, field)
	}

	return request, func(answer *Answer) (any, error) {
		return request.fieldValues(answer, nil)
	}
}

// interruptID matches the keys by which LangGraph tells a map of answers from a single answer.
var interruptID = regexp.MustCompile(`^[0-9a-f]{32}$`)

// addressedTo makes the value resume only one interrupt. A poll doesn't show which one is open, so a bare value could
// answer a question that the user hasn't seen. The interrupts of one node share their ID.
func (resumeValue resumeFunc) addressedTo(id string) resumeFunc {
	if !interruptID.MatchString(id) {
		return resumeValue
	}

	return func(answer *Answer) (any, error) {
		value, err := resumeValue(answer)
		return object{id: value}, err
	}
}

// parseInterrupt parses an interrupt that asks for tool approvals, for an object or for a single value.
func parseInterrupt(interrupt gjson.Result) (Request, resumeFunc) {
	prompt := interrupt.Get("value")
	if actions := firstMember(prompt, "action_requests", "actionRequests"); actions.IsArray() {
		return parseActionRequests(actions.Array())
	}

	schema := interrupt.Get("response_schema")
	request := parseSchema(schema)
	if !request.hasProperties() {
		return parseValueInterrupt(prompt, schema)
	}

	request.addNote(prompt)
	return request.withoutCommentField(), func(answer *Answer) (any, error) {
		return request.propertyValues(answer, nil)
	}
}

// parseValueInterrupt parses an interrupt whose schema is missing or describes a single value.
func parseValueInterrupt(prompt, schema gjson.Result) (Request, resumeFunc) {
	field := parseValueField("value", schema)
	field.Required = true
	valueRequest := Request{Fields: []Field{field}}

	var request Request
	switch {
	case field.isSingleBoolean():
		request.Approval = true
	case field.isUntyped():
		// The value is not presented as a field, so that the user can give either a decision or text.
		request.takesAnyValue = true
		request.ApprovesWithTrue = true
	default:
		request.Fields = valueRequest.Fields
	}
	request.addNote(prompt)

	return request, func(answer *Answer) (any, error) {
		if answer.Decision != "" {
			return answer.Decision == Approve, nil
		}

		values, err := valueRequest.fieldValues(answer, nil)
		return values[field.Name], err
	}
}

// parseActionRequests parses the tool calls of LangChain's HumanInTheLoopMiddleware, which expects a decision for each.
func parseActionRequests(actions []gjson.Result) (Request, resumeFunc) {
	request := Request{Approval: true}
	for _, action := range actions {
		request.addCall(action.Get("name").Str, firstMember(action, "args", "arguments"))
		request.addNote(action.Get("description"))
	}

	return request, func(answer *Answer) (any, error) {
		if answer.Decision == "" {
			return nil, errNoDecision
		}

		return object{"decisions": slices.Repeat([]object{takeDecision(answer)}, len(actions))}, nil
	}
}

func isNoToolApproval(interrupt gjson.Result) bool {
	return interrupt.Get("value.type").Str != "tool_approval"
}

// parseToolApprovals parses the interrupts of that middleware's per_call mode at LangChain 1.7. Each is about one call,
// and expects a single decision.
func parseToolApprovals(interrupts []gjson.Result) (Request, resumeFunc) {
	request := Request{Approval: true}
	for _, interrupt := range interrupts {
		request.addCall(interrupt.Get("value.name").Str, interrupt.Get("value.args"))
		request.addNote(interrupt.Get("value.description"))
	}

	return request, func(answer *Answer) (any, error) {
		if answer.Decision == "" {
			return nil, errNoDecision
		}

		decision := takeDecision(answer)
		decisions := object{}
		for _, interrupt := range interrupts {
			decisions[interrupt.Get("id").Str] = decision
		}
		return decisions, nil
	}
}

// takeDecision returns the middleware's decision about one call. It clears answer.Text if that becomes the reason.
func takeDecision(answer *Answer) object {
	decision := object{"type": answer.Decision}
	if answer.Decision == Reject && answer.Text != "" {
		decision["message"] = answer.Text
		answer.Text = ""
	}
	return decision
}
