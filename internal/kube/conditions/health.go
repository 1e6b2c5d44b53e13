// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package conditions

import (
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// RemoveHealth removes the conditions that report the outcome of recent calls to an agent.
func RemoveHealth(s *v1alpha1.RemoteAgentStatus) {
	meta.RemoveStatusCondition(&s.Conditions, v1alpha1.ConditionReachable)
	meta.RemoveStatusCondition(&s.Conditions, v1alpha1.ConditionAuthenticated)
}
