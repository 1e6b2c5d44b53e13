// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"slices"

	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
)

// FindQuestion returns a job's latest question with the digest, or nil.
func FindQuestion(job *v1alpha1.Delegation, digest string) *v1alpha1.Question {
	for i, question := range slices.Backward(job.Status.Questions) {
		if question.Digest == digest {
			return &job.Status.Questions[i]
		}
	}
	return nil
}

// FailedReplyFate tells whether the agent has a reply that has ended unaccepted. The words follow "The reply".
func FailedReplyFate(reply *v1alpha1.Delegation) string {
	delivery := reply.Status.Delivery

	switch {
	case delivery.State == v1alpha1.DeliveryAccepted:
		return "reached the agent, so another reply may repeat the work"
	case delivery.State == v1alpha1.DeliveryInDoubt, delivery.Resolution != nil:
		return "may have reached the agent, so another reply may repeat the work"
	case delivery.State == v1alpha1.DeliveryNotAccepted:
		return "wasn't accepted by the agent"
	default:
		return "didn't reach the agent"
	}
}

// FormData returns the JSON of a reply that has nothing else, and otherwise "". A generic form repeats it as a text.
func FormData(reply *v1alpha1.Delegation) string {
	parts := reply.Spec.Message.Parts
	at := slices.IndexFunc(parts, forms.HasData)
	if at < 0 || reply.Spec.Continues == nil {
		return ""
	}

	data := string(parts[at].Data.Raw)
	for i, part := range parts {
		if i != at && ptr.Deref(part.Text, "") != data {
			return ""
		}
	}
	return data
}
