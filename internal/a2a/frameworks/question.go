// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package frameworks

import (
	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
)

// This file finds the form of a question in a job's status.

// FormByFilename returns the form that stores its request under the given name, or nil if there is none.
func FormByFilename(name string) forms.Form {
	for _, form := range Vocabulary.Forms {
		if form.Filename() == name {
			return form
		}
	}
	return nil
}

// StoredRequest returns the entry of a question that holds its form's request, or nil if it has none.
func StoredRequest(question *v1alpha1.Question) *v1alpha1.ArtifactStatus {
	for i, entry := range question.Artifacts {
		if entry.ArtifactID == "" && FormByFilename(entry.Name) != nil {
			return &question.Artifacts[i]
		}
	}
	return nil
}

// ReadQuestion returns what a question asks for. content is that of its [StoredRequest], and nil if there is none or if
// it is unreadable. state is that of the task.
func ReadQuestion(question *v1alpha1.Question, state v1alpha1.TaskState, content []byte) forms.Request {
	entry := StoredRequest(question)
	if entry == nil {
		return forms.ReadPlainQuestion(question, state)
	}

	request := forms.Read(FormByFilename(entry.Name), content)
	if question.RejectOnly {
		request.AllowOnlyRejection(IsRejection)
	}
	return request
}
