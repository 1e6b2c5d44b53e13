// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package conditions

import (
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// ReportNotConfigured reports why the operator can't call an agent, in the Configured and the kstatus conditions.
func (w Writer) ReportNotConfigured(reason v1alpha1.Reason, message string) {
	reason = w.Report(reason, message)
	w.Set(v1alpha1.ConditionConfigured, metav1.ConditionFalse, reason, message)
}

// RemoveSummary removes the kstatus conditions, which summarize the other conditions of an agent.
func RemoveSummary(s *v1alpha1.RemoteAgentStatus) {
	meta.RemoveStatusCondition(&s.Conditions, v1alpha1.ConditionReady)
	meta.RemoveStatusCondition(&s.Conditions, v1alpha1.ConditionReconciling)
	meta.RemoveStatusCondition(&s.Conditions, v1alpha1.ConditionStalled)
}

// RemoveHealth removes the conditions that report the outcome of recent calls to an agent.
func RemoveHealth(s *v1alpha1.RemoteAgentStatus) {
	meta.RemoveStatusCondition(&s.Conditions, v1alpha1.ConditionReachable)
	meta.RemoveStatusCondition(&s.Conditions, v1alpha1.ConditionAuthenticated)
}
