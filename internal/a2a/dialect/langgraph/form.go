// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package langgraph

import (
	"regexp"
	"slices"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
)

// form implements the interrupts of LangGraph's Agent Server 0.16, which arrive in an artifact rather than in a
// status message.
//
// The graph's own code interprets the resume value, and may treat the string "reject" as true. A decision is therefore
// sent in the shape that the interrupt specifies. For an interrupt that specifies none, see forms.Request.Untyped.
type form struct{}

// resumeFunc converts an answer to the value that resumes the graph.
type resumeFunc func(*forms.Answer) (any, error)

func (form) Filename() string { return "langgraph-interrupts.json" }

func (form) Find(q *forms.Question) string {
	if q.ArtifactName != "Interrupt" {
		return ""
	}

	var interrupts []string
	for _, part := range q.Artifact {
		if part.Data.Get("value").Exists() {
			interrupts = append(interrupts, q.Consume(part))
		}
	}

	return forms.JoinJSON(interrupts)
}

func (form) Read(stored gjson.Result) forms.Request {
	request, resumeValue := parseInterrupts(stored.Array())

	request.Encoder = func(answer *forms.Answer) error {
		value, err := resumeValue(answer)
		if err != nil {
			return err
		}
		return answer.SetDataParts(nil, forms.Object{"resume": value})
	}
	return request
}

func parseInterrupts(interrupts []gjson.Result) (forms.Request, resumeFunc) {
	if len(interrupts) > 0 && !slices.ContainsFunc(interrupts, isNoToolApproval) {
		return parseToolApprovals(interrupts)
	}
	if len(interrupts) == 1 {
		request, resumeValue := parseInterrupt(interrupts[0])
		return request, resumeValue.addressedTo(interrupts[0].Get("id").Str)
	}

	// The server accepts only one part, which maps interrupt IDs to values. Each interrupt becomes a field.
	var request forms.Request
	for _, interrupt := range interrupts {
		field := forms.ParseValueField(interrupt.Get("id").Str, interrupt.Get("response_schema"))
		field.Label = forms.FormatValue(interrupt.Get("value"))
		field.Required = true
		request.Fields = append(request.Fields, field)
	}

	return request, func(answer *forms.Answer) (any, error) {
		return request.FieldValues(answer, nil)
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

	return func(answer *forms.Answer) (any, error) {
		value, err := resumeValue(answer)
		return forms.Object{id: value}, err
	}
}

// parseInterrupt parses an interrupt that asks for tool approvals, for an object or for a single value.
func parseInterrupt(interrupt gjson.Result) (forms.Request, resumeFunc) {
	prompt := interrupt.Get("value")
	if actions := forms.FirstMember(prompt, "action_requests", "actionRequests"); actions.IsArray() {
		return parseActionRequests(actions.Array())
	}

	schema := interrupt.Get("response_schema")
	request := forms.ParseSchema(schema)
	if !request.HasProperties() {
		return parseValueInterrupt(prompt, schema)
	}

	request.AddNote(prompt)
	return request.WithoutCommentField(), func(answer *forms.Answer) (any, error) {
		return request.PropertyValues(answer, nil)
	}
}

// parseValueInterrupt parses an interrupt whose schema is missing or describes a single value.
func parseValueInterrupt(prompt, schema gjson.Result) (forms.Request, resumeFunc) {
	field := forms.ParseValueField("value", schema)
	field.Required = true
	valueRequest := forms.Request{Fields: []forms.Field{field}}

	var request forms.Request
	switch {
	case field.IsSingleBoolean():
		request.Approval = true
	case field.IsUntyped():
		// The value is not presented as a field, so that the user can give either a decision or text.
		request.TakesAnyValue = true
		request.ApprovesWithTrue = true
	default:
		request.Fields = valueRequest.Fields
	}
	request.AddNote(prompt)

	return request, func(answer *forms.Answer) (any, error) {
		if answer.Decision != "" {
			return answer.Decision == forms.Approve, nil
		}

		values, err := valueRequest.FieldValues(answer, nil)
		return values[field.Name], err
	}
}

// parseActionRequests parses the tool calls of LangChain's HumanInTheLoopMiddleware, which expects a decision for each.
func parseActionRequests(actions []gjson.Result) (forms.Request, resumeFunc) {
	request := forms.Request{Approval: true}
	for _, action := range actions {
		request.AddCall(action.Get("name").Str, forms.FirstMember(action, "args", "arguments"))
		request.AddNote(action.Get("description"))
	}

	return request, func(answer *forms.Answer) (any, error) {
		if answer.Decision == "" {
			return nil, forms.ErrNoDecision
		}

		return forms.Object{"decisions": slices.Repeat([]forms.Object{takeDecision(answer)}, len(actions))}, nil
	}
}

func isNoToolApproval(interrupt gjson.Result) bool {
	return interrupt.Get("value.type").Str != "tool_approval"
}

// parseToolApprovals parses the interrupts of that middleware's per_call mode at LangChain 1.7. Each is about one call,
// and expects a single decision.
func parseToolApprovals(interrupts []gjson.Result) (forms.Request, resumeFunc) {
	request := forms.Request{Approval: true}
	for _, interrupt := range interrupts {
		request.AddCall(interrupt.Get("value.name").Str, interrupt.Get("value.args"))
		request.AddNote(interrupt.Get("value.description"))
	}

	return request, func(answer *forms.Answer) (any, error) {
		if answer.Decision == "" {
			return nil, forms.ErrNoDecision
		}

		decision := takeDecision(answer)
		decisions := forms.Object{}
		for _, interrupt := range interrupts {
			decisions[interrupt.Get("id").Str] = decision
		}
		return decisions, nil
	}
}

// takeDecision returns the middleware's decision about one call. It clears answer.Text if that becomes the reason.
func takeDecision(answer *forms.Answer) forms.Object {
	decision := forms.Object{"type": answer.Decision}
	if answer.Decision == forms.Reject && answer.Text != "" {
		decision["message"] = answer.Text
		answer.Text = ""
	}
	return decision
}
