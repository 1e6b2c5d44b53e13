// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms

import (
	"slices"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// This file recognizes the answer to a form in a message, without knowing the question.

// HasAnswer reports whether a message has what a framework takes for the answer to its form. Only a reply may send
// that: ADK 2.17 and Strands 1.72 act on it in any message of the context, even after the asking task was canceled.
//
// LangGraph's member "resume" doesn't count. It is an ordinary word, and resumes nothing in another task.
func HasAnswer(message v1alpha1.MessageTemplate) bool {
	return hasMember(message.Metadata, HITLExtension) || slices.ContainsFunc(message.Parts, isAnswer)
}

func isAnswer(part v1alpha1.Part) bool {
	// Any type counts, because ADK also accepts the call that it would have asked with.
	if hasMember(part.Metadata, "adk_type") || hasMember(part.Metadata, "kagent_type") {
		return true
	}
	if part.Data == nil {
		return false
	}

	kagentDecision := gjson.GetBytes(part.Data.Raw, "decision_type").Str
	return hasMember(part.Data, "interruptResponse") || slices.Contains(kagentDecisions, kagentDecision)
}

// kagentDecisions are the values of decision_type on which kagent 0.10 resumes.
var kagentDecisions = []string{"approve", "reject", "batch"}
