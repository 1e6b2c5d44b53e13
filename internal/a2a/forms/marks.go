// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package forms

import (
	"errors"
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
	if part.Metadata != nil && hasFrameworkMark(gjson.ParseBytes(part.Metadata.Raw)) {
		return true
	}
	return hasMember(part.Data, "interruptResponse") || slices.Contains(kagentDecisions, kagentDecision(part))
}

// hasFrameworkMark is true for any type of part, because ADK also accepts the call that it would have asked with.
func hasFrameworkMark(metadata gjson.Result) bool {
	return FunctionMark(metadata) != "" || metadata.Get("adk_type").Exists() || metadata.Get("kagent_type").Exists()
}

// FunctionMark returns "function_call" or "function_response" if a part's metadata has that value under any key, and
// otherwise "". Frameworks rename the key: kagent 0.10 has adk_type and kagent_type, and 1.0 kagent.dev/a2a/part-type.
func FunctionMark(metadata gjson.Result) string {
	for _, value := range metadata.ForEach {
		if value.Str == "function_call" || value.Str == "function_response" {
			return value.Str
		}
	}
	return ""
}

// kagentDecisions are the values of decision_type on which kagent 0.10 resumes.
var kagentDecisions = []string{"approve", "reject", "batch"}

func kagentDecision(part v1alpha1.Part) string {
	if part.Data == nil {
		return ""
	}
	return gjson.GetBytes(part.Data.Raw, "decision_type").Str
}

// ErrRejectOnly refuses a reply for which [ApprovesNewestCall] holds, if another task may be in its job's context.
var ErrRejectOnly = errors.New("the question can only be rejected, because the agent would approve " +
	"the newest call of its context, which may be another job's")

// ApprovesNewestCall reports whether a reply approves without naming a call, in a way that kagent's Python runtimes
// (0.10) apply to the newest call of the context. A batch also approves the calls that it doesn't name.
func ApprovesNewestCall(reply v1alpha1.MessageTemplate) bool {
	return slices.ContainsFunc(reply.Parts, func(part v1alpha1.Part) bool {
		decision := kagentDecision(part)
		return decision == "approve" || decision == "batch"
	})
}
