// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package conditions

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestCause(t *testing.T) {
	tests := map[string]struct {
		reason  v1alpha1.Reason
		message string
		want    string
	}{
		"is the phrase before a colon": {
			reason:  v1alpha1.ReasonOutcomeUnknown,
			message: "response lost: the agent may have the message",
			want:    "response lost",
		},
		"is the phrase before a comma": {
			reason:  v1alpha1.ReasonQueued,
			message: "queued, because the agent is at its limit",
			want:    "queued",
		},
		"is the phrase before a parenthesis": {
			reason:  v1alpha1.ReasonQuestionClosed,
			message: "the question timed out (spec.inputTimeout)",
			want:    "the question timed out",
		},
		"is the reason if the phrase is too long": {
			reason:  v1alpha1.ReasonWriteRefused,
			message: "the journal can't be written: forbidden",
			want:    "WriteRefused",
		},
		"is the reason if the message begins with a field": {
			reason:  v1alpha1.ReasonInvalidSpec,
			message: "spec.message: the message is too large",
			want:    "InvalidSpec",
		},
		"is empty for a working object": {
			reason:  v1alpha1.ReasonWorking,
			message: "the agent has accepted the reply",
		},
		"is empty for a ready object": {
			reason:  v1alpha1.ReasonScheduled,
			message: "runs start on schedule",
		},
		"shows a warning about a ready object": {
			reason:  v1alpha1.ReasonResultMissing,
			message: "result incomplete: the quota is exhausted",
			want:    "result incomplete",
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			var all []metav1.Condition
			Writer{Conditions: &all, Now: start}.Report(test.reason, test.message)

			if got := Cause(all); got != test.want {
				t.Errorf("the cause is %q; want %q", got, test.want)
			}
		})
	}
}
