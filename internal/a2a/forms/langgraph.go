// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms

import (
	"slices"

	"github.com/tidwall/gjson"
)

// langGraph are the interrupts of LangGraph's Agent Server. They come as an artifact, and the state has no message. The
// graph's own code reads the value that resumes it, and would take the word "reject" for true. So a decision is a
// boolean unless the interrupt says otherwise.
type langGraph struct{}

func (langGraph) Filename() string { return "langgraph-interrupts.json" }

func (langGraph) Find(q *Question) string {
	var interrupts []string
	for _, part := range q.Artifact {
		if q.ArtifactName == "Interrupt" && part.Data.Get("value").Exists() {
			interrupts = append(interrupts, q.consume(part))
		}
	}
	return joinJSON(interrupts)
}

// Read makes a field of each interrupt if there are several. The server takes only one part, which maps their ids to
// values.
func (langGraph) Read(request gjson.Result) Request {
	interrupts := request.Array()
	if len(interrupts) == 1 {
		r, readValue := readInterrupt(interrupts[0])
		r.encode = func(a *Answer) error {
			value, err := readValue(a)
			if err != nil {
				return err
			}
			return a.sendOnlyData(nil, object{"resume": value})
		}
		return r
	}
	var r Request
	for _, interrupt := range interrupts {
		field := readField(interrupt.Get("id").Str, interrupt.Get("response_schema"), nil)
		field.Label, field.IsRequired = formatValue(interrupt.Get("value")), true
		r.Fields = append(r.Fields, field)
	}
	r.encode = func(a *Answer) error {
		values, err := r.readValues(a, nil)
		if err != nil {
			return err
		}
		return a.sendOnlyData(nil, object{"resume": values})
	}
	return r
}

// readInterrupt returns what an interrupt asks for, and a function that makes its value of an answer.
func readInterrupt(interrupt gjson.Result) (Request, func(*Answer) (any, error)) {
	value, responseSchema := interrupt.Get("value"), interrupt.Get("response_schema")
	if actions := value.Get("[action_requests,actionRequests].0"); actions.IsArray() {
		return readActions(actions.Array())
	}
	s := readSchema(responseSchema)
	s.addNote(value)
	if s.IsApproval || len(s.Fields) > 0 {
		return s.withoutCommentField(), func(a *Answer) (any, error) { return s.readObject(a, nil) }
	}
	r, field := s.Request, readField("value", responseSchema, nil)
	field.IsRequired = true
	only := Request{Fields: []Field{field}}
	if r.IsApproval = field.Type == "boolean" && !field.IsMultiple; !r.IsApproval && field.Type != "" {
		r.Fields = only.Fields
	}
	return r, func(a *Answer) (any, error) {
		if a.Decision != "" {
			return a.Decision == Approve, nil
		}
		values, err := only.readValues(a, nil)
		return values[field.Name], err
	}
}

// readActions reads the tool calls of LangChain's HumanInTheLoopMiddleware, which needs a decision for each.
func readActions(actions []gjson.Result) (Request, func(*Answer) (any, error)) {
	r := Request{IsApproval: true}
	for _, action := range actions {
		r.addCall(action.Get("name").Str, action.Get("[args,arguments].0"))
		r.addNote(action.Get("description"))
	}
	return r, func(a *Answer) (any, error) {
		if a.Decision == "" {
			return nil, errNoDecision
		}
		decision := object{"type": a.Decision}
		if a.Decision == Reject && a.Text != "" {
			decision["message"], a.Text = a.Text, ""
		}
		return object{"decisions": slices.Repeat([]object{decision}, len(actions))}, nil
	}
}
