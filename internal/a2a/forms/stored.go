// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms

import (
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// This file derives a Request from a question in a job's status.

// ReadPlainQuestion returns what a question without a stored request asks for. state is that of the task.
func ReadPlainQuestion(question *v1alpha1.Question, state v1alpha1.TaskState) Request {
	mayHaveLostForm := question.OmittedArtifacts != nil && len(question.Artifacts) == 0
	if mayHaveLostForm {
		return unreadableRequest("question", "")
	}

	if strings.TrimSpace(question.Preview) == "" && !slices.ContainsFunc(question.Output(), hasContent) {
		// A request for credentials decides nothing, so it takes any text, such as that the user has signed in.
		return Request{Empty: true, TakesAnyValue: state != v1alpha1.TaskStateAuthRequired}
	}
	if question.DataOnly {
		return Request{DataOnly: true, CheckText: refuseDecision}
	}
	return Request{}
}

// AllowOnlyRejection also drops the fields, because the agent takes their answers for an approval of every pending
// call. isRejection recognizes a handwritten rejection.
func (r *Request) AllowOnlyRejection(isRejection func(v1alpha1.MessageTemplate) bool) {
	r.RejectOnly = true
	r.isRejection = isRejection
	r.Approval = true
	r.Fields = nil
}

func hasContent(entry v1alpha1.ArtifactStatus) bool {
	storedElsewhere := entry.URL != "" || entry.Size > int64(len(entry.Text))
	return storedElsewhere || strings.TrimSpace(entry.Text) != ""
}

// Read parses a stored request. If the content is unreadable, the returned Request accepts only a handwritten reply.
func Read(form Form, content []byte) Request {
	request := form.Read(gjson.ParseBytes(content))
	if request.Encoder == nil || len(content) == 0 {
		return unreadableRequest(form.Filename(), request.Extension)
	}

	return request
}

func unreadableRequest(name, extension string) Request {
	remedy := "write the reply yourself with --part"
	if extension != "" {
		remedy = "write the payload yourself and add --extension " + extension
	}

	return Request{
		HandwrittenOnly: true,
		Extension:       extension,
		Encoder: func(*Answer) error {
			return AnswerError(name,
				"the reply needs the ids in this request, which is unreadable or of an unknown type",
				"get access to it, or "+remedy)
		},
	}
}
