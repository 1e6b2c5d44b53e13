// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// StructuredInputExtension is the A2A project's extension for input that a JSON Schema describes.
const StructuredInputExtension = "https://github.com/a2aproject/experimental-ext-structured-input/tree/main/v1"

// structuredInput has a JSON Schema in a data part, and the request's id in that part's metadata. The stored request is
// this metadata, with the schema as the member "schema".
type structuredInput struct{}

func (structuredInput) Filename() string { return "structured-input-v1.json" }

func (structuredInput) Find(q *Question) string {
	for _, part := range q.Parts {
		if tag := part.Metadata.Get(gjson.Escape(StructuredInputExtension)); tag.Get("type").Str == "input_schema" {
			return strings.TrimSuffix(tag.Raw, "}") + `,"schema":` + q.consume(part) + "}"
		}
	}
	return ""
}

func (structuredInput) Read(request gjson.Result) Request {
	s := readSchema(request.Get("schema"))
	s.extension = StructuredInputExtension
	s.encode = func(a *Answer) error {
		tag := object{"type": "structured_input"}
		if id := request.Get("id"); id.Exists() {
			tag["id"] = json.RawMessage(id.Raw)
		}
		if request.Get("answer_from").Str != "" {
			if strings.HasPrefix(a.Author, "system:serviceaccount:") {
				return refuse("author", "the agent requires a person's reply, and "+a.Author+" is a ServiceAccount",
					"reply with your own credentials")
			}
			tag["answered_by"] = "person"
		}
		return encodeInput(s, a, tag)
	}
	return s.Request
}

// encodeInput puts the decision and the values into the message's first data part, and tags that part as the input.
func encodeInput(s *schema, a *Answer, tag object) error {
	at := slices.IndexFunc(a.Message.Parts, hasData)
	if at < 0 {
		at, a.Message.Parts = len(a.Message.Parts), append(a.Message.Parts, v1alpha1.Part{})
	}
	part, text := &a.Message.Parts[at], a.Text
	input, err := s.readObject(a, part.Data)
	if err != nil {
		return err
	}
	if part.Data, err = addMembers(part.Data, input); err != nil {
		return err
	}
	if part.Metadata, err = addMembers(part.Metadata, object{StructuredInputExtension: tag}); err != nil {
		return err
	}
	a.Text = text // the agent reads only the tagged part, so the words are sent in any case
	return a.addWords()
}
