// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package text

import (
	"cmp"
	"strings"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// Phrases that several messages share.
const (
	// TimeoutAdvice follows an attempt that has timed out.
	TimeoutAdvice = "The agent didn't respond within spec.delivery.attemptTimeout. Raise that if it needs longer"

	// SlowTimeoutAdvice replaces TimeoutAdvice if a higher attemptTimeout wouldn't have helped.
	SlowTimeoutAdvice = "The agent didn't respond within an hour, or before spec.deliveryDeadline"

	// checkAgentAdvice follows a call that didn't reach the agent.
	checkAgentAdvice = "Check that the agent is running and its URL is correct"

	// WithNewID is the advice for a messageId whose message was different, or whose task was canceled.
	WithNewID = "To send this message as new work, recreate this Delegation with a different messageId"

	// RepeatWarning replaces WithNewID if the messageId may have been used for the same message.
	RepeatWarning = "If the message is the same, sending it again repeats the work. " +
		"A different message needs a different messageId"

	// CredentialsAdvice follows a request for credentials, since anyone who can read a Delegation can read its text.
	CredentialsAdvice = "Take the credentials from a Secret, with valueFrom.secretKeyRef, " +
		"unless the question asks for the URL of a sign-in"

	// RateLimitAdvice ends each report that a 429 causes.
	RateLimitAdvice = "If this recurs, set the RemoteAgent's spec.delivery.requestsPerMinute to the agent's limit"

	// UnknownFormAdvice follows a question that has nothing but data.
	UnknownFormAdvice = "The question is data of an unknown form: reply with the data that the agent expects, " +
		"or have the agent add a text"

	// RejectOnlyAdvice follows a question that can't be approved.
	RejectOnlyAdvice = "The question can only be rejected, because the agent would approve the newest call of its " +
		"context, which may be another job's"

	// ApprovalAdvice follows any other question.
	ApprovalAdvice = "If it asks for an approval, the reply's text is approve or reject"

	// inOtherContext is the advice for a message whose context may never become free.
	inOtherContext = "A new Delegation can use a different context"
)

// stateWords has a phrase for each known task state.
var stateWords = map[v1alpha1.TaskState]string{
	"":                              "is at the agent",
	v1alpha1.TaskStateSubmitted:     "hasn't begun",
	v1alpha1.TaskStateWorking:       "is running",
	v1alpha1.TaskStateInputRequired: "is waiting for a reply",
	v1alpha1.TaskStateAuthRequired:  "is waiting for credentials",
	v1alpha1.TaskStateCompleted:     "has completed",
	v1alpha1.TaskStateCanceled:      "was canceled",
	v1alpha1.TaskStateFailed:        "has failed",
	v1alpha1.TaskStateRejected:      "was rejected",
}

// StatePhrase returns the phrase that completes the sentence "the task ..." for a state.
func StatePhrase(state v1alpha1.TaskState) string {
	return cmp.Or(stateWords[state], "is in the unknown state "+string(state))
}

// AppendSentence appends a sentence to a message that may or may not end with a period.
func AppendSentence(message, sentence string) string {
	return strings.TrimSuffix(message, ".") + ". " + sentence
}

// WithDetail appends a detail, which may be empty, to a text.
func WithDetail(text, detail string) string {
	if detail == "" {
		return text
	}
	return text + ": " + detail
}

// StoreReplaced explains why a message in doubt isn't replayed at an agent that deduplicates.
const StoreReplaced = "The agent's store was replaced, so it wouldn't recognize a replay"
