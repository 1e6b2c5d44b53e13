// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package harness

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// Receipt returns a valid DelegationReceipt of a completed job.
func (s *Space) Receipt(name, messageID string) *v1alpha1.DelegationReceipt {
	return &v1alpha1.DelegationReceipt{
		ObjectMeta: metav1.ObjectMeta{Namespace: s.Namespace, Name: name},
		Spec: v1alpha1.DelegationReceiptSpec{
			AgentRef:      v1alpha1.AgentReference{Name: AgentName},
			MessageID:     messageID,
			MessageDigest: AnyDigest,
			Delegation:    "deleted",
			TaskID:        "t-1",
			Phase:         v1alpha1.PhaseCompleted,
			Journal:       "{}",
		},
	}
}

// DeleteWithoutTrace deletes a job, and then the namespace's receipts. As in a rebuilt cluster, only the agent then
// knows that the job's messageId was used.
func (s *Space) DeleteWithoutTrace(d *v1alpha1.Delegation) {
	s.t.Helper()

	s.Delete(d)
	s.AwaitGone(d)
	must(s.t, s.Client.DeleteAllOf(s.t.Context(), &v1alpha1.DelegationReceipt{}, client.InNamespace(s.Namespace)))
}
