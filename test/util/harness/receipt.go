// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package harness

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// Receipt returns a valid DelegationReceipt of a completed job. No job finds it, because its name isn't a hash.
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
