// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package structuredinput reads the questions of any agent that uses A2A's Structured Input extension.
package structuredinput

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
)

// Dialect is that of the extension.
type Dialect struct{ dialect.Plain }

// Vocabulary implements [dialect.Dialect].
func (Dialect) Vocabulary() dialect.Vocabulary {
	return dialect.Vocabulary{Forms: []forms.Form{form{}}, Extensions: []string{Extension}}
}

// Extension is the URI of the A2A project's extension for input described by a JSON Schema.
const Extension = "https://github.com/a2aproject/experimental-ext-structured-input/tree/main/v1"

// form implements Extension. The schema arrives in a data part whose metadata has a tag with the request ID. The
// stored request is that tag, with the schema added under "schema".
type form struct{}

func (form) Filename() string { return "structured-input-v1.json" }

func (form) Find(q *forms.Question) string {
	for _, part := range q.Parts {
		tag := part.Metadata.Get(gjson.Escape(Extension))
		if tag.Get("type").Str == "input_schema" {
			return strings.TrimSuffix(tag.Raw, "}") + `,"schema":` + q.Consume(part) + "}"
		}
	}
	return ""
}

func (form) Read(stored gjson.Result) forms.Request {
	request := forms.ParseSchema(stored.Get("schema"))
	request.Extension = Extension
	request.NeedsPerson = stored.Get("answer_from").Str != ""

	request.Encoder = func(answer *forms.Answer) error {
		tag, err := responseTag(stored, answer.Author)
		if err != nil {
			return err
		}
		return encodeResponse(answer, request, tag)
	}
	return request.Request
}

// responseTag returns the metadata that marks a part as the response to the stored request. It fails if the
// agent requires a human to answer and the author is a ServiceAccount.
func responseTag(stored gjson.Result, author string) (forms.Object, error) {
	tag := forms.Object{"type": "structured_input"}
	if id := stored.Get("id"); id.Exists() {
		tag["id"] = json.RawMessage(id.Raw)
	}

	if stored.Get("answer_from").Str == "" {
		return tag, nil
	}

	if strings.HasPrefix(author, "system:serviceaccount:") {
		return nil, forms.AnswerError("author", "the agent requires a human reply, but "+author+" is a ServiceAccount",
			"reply with your own credentials")
	}

	tag["answered_by"] = "person"
	return tag, nil
}

// encodeResponse merges the decision and the values into the message's first data part, and tags that part.
func encodeResponse(answer *forms.Answer, request *forms.SchemaRequest, tag forms.Object) error {
	index := slices.IndexFunc(answer.Message.Parts, forms.HasData)
	if index < 0 {
		index = len(answer.Message.Parts)
		answer.Message.Parts = append(answer.Message.Parts, v1alpha1.Part{})
	}
	part := &answer.Message.Parts[index]

	originalText := answer.Text
	input, err := request.PropertyValues(answer, part.Data)
	if err != nil {
		return err
	}

	if err := forms.MergeIntoPart(part, input, forms.Object{Extension: tag}); err != nil {
		return err
	}

	// The agent reads only the tagged part, so the text is included even if it also became a property.
	answer.Text = originalText
	return answer.PrependTextParts()
}
