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

// StoredRequest returns the entry of a question that holds its form's request, or nil if it has none.
func StoredRequest(question *v1alpha1.Question) *v1alpha1.ArtifactStatus {
	for i, entry := range question.Artifacts {
		if entry.ArtifactID == "" && ByFilename(entry.Name) != nil {
			return &question.Artifacts[i]
		}
	}
	return nil
}

// ReadQuestion returns what a question asks for. content is that of its [StoredRequest], and nil if there is none or if
// it is unreadable. state is that of the task.
func ReadQuestion(question *v1alpha1.Question, state v1alpha1.TaskState, content []byte) Request {
	if entry := StoredRequest(question); entry != nil {
		request := Read(ByFilename(entry.Name), content)
		if question.RejectOnly {
			request.allowOnlyRejection()
		}
		return request
	}

	mayHaveLostForm := question.OmittedArtifacts != nil && len(question.Artifacts) == 0
	if mayHaveLostForm {
		return unreadableRequest("question", "")
	}

	if strings.TrimSpace(question.Preview) == "" && !slices.ContainsFunc(question.Output(), hasContent) {
		// A request for credentials decides nothing, so it takes any text, such as that the user has signed in.
		return Request{Empty: true, takesAnyValue: state != v1alpha1.TaskStateAuthRequired}
	}
	if question.DataOnly {
		return Request{DataOnly: true, checkText: refuseDecision}
	}
	return Request{}
}

// allowOnlyRejection also drops the fields, because kagent takes their answers for an approval of every pending call.
func (r *Request) allowOnlyRejection() {
	r.RejectOnly = true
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
	if request.encode == nil || len(content) == 0 {
		return unreadableRequest(form.Filename(), request.extension)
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
		extension:       extension,
		encode: func(*Answer) error {
			return answerError(name,
				"the reply needs the ids in this request, which is unreadable or of an unknown type",
				"get access to it, or "+remedy)
		},
	}
}
