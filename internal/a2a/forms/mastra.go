// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"
)

// mastra is a suspended run of Mastra: a tool that requires approval, or one that has called suspend(). The run resumes
// on a data part that matches resumeSchema.
type mastra struct{}

func (mastra) Filename() string { return "mastra-suspension.json" }

// Find leaves out the bookkeeping of a tool call, which changes while the question stays the same. If the part has
// members besides suspendPayload and resumeSchema, Find doesn't consume it, so that the operator stores the part too.
func (mastra) Find(q *Question) string {
	for _, part := range q.Parts {
		payload, resumeSchema := part.Data.Get("suspendPayload"), cmp.Or(part.Data.Get("resumeSchema").Raw, "null")
		if !payload.IsObject() {
			continue
		}
		var members []string
		isToolCall := payload.Get("toolCallId").Exists()
		for name, value := range payload.ForEach {
			isBookkeeping := slices.Contains([]string{"updatedAt", "usage", "providerMetadata", "resumeSchema"}, name.Str)
			if !isBookkeeping || !isToolCall {
				members = append(members, name.Raw+":"+value.Raw)
			}
		}
		others := part.Data.Map()
		delete(others, "resumeSchema")
		if len(others) == 1 {
			q.consume(part)
		}
		return `{"suspendPayload":{` + strings.Join(members, ",") + `},"resumeSchema":` + resumeSchema + "}"
	}
	return ""
}

func (mastra) Read(request gjson.Result) Request {
	s := readSchema(gjson.Parse(request.Get("resumeSchema").String())) // Mastra sends the schema as a string
	if payload := request.Get("suspendPayload"); payload.Get("toolName").Exists() {
		s.addCall(payload.Get("toolName").Str, payload.Get("args"))
		s.addNote(payload.Get("suspendPayload"))
	} else {
		s.addNote(payload)
	}
	s.encode = func(a *Answer) error {
		if !s.IsApproval && len(s.Fields) == 0 {
			// Only an object can be data. Mastra reads a text as JSON, and a tool would take the word "reject" for true.
			if a.Decision != "" {
				return refuse("decision", "the agent doesn't say how to approve", "give the value as a text or as data")
			}
			return a.addWords()
		}
		input, err := s.readObject(a, nil)
		if err != nil {
			return err
		}
		return a.sendOnlyData(nil, input)
	}
	return s.withoutCommentField()
}
