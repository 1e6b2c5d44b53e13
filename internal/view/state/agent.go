// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// Health describes whether a RemoteAgent currently accepts work.
type Health struct {
	// Label is one word, such as Ready or Unreachable.
	Label string
	// Detail explains the problem. It is empty if the agent is healthy.
	Detail string
	// Healthy is true if the agent accepts work.
	Healthy bool
}

// healthChecks holds the label to display when a condition is False, with the most fundamental condition first.
var healthChecks = []struct{ conditionType, label string }{
	{v1alpha1.ConditionConfigured, "NotReady"},
	{v1alpha1.ConditionReachable, "Unreachable"},
	{v1alpha1.ConditionAuthenticated, "Unauthorized"},
	{v1alpha1.ConditionReady, "NotReady"},
	{v1alpha1.ConditionContractHonored, "DuplicateTasks"},
}

// AgentHealth summarizes a RemoteAgent's conditions.
func AgentHealth(ra *v1alpha1.RemoteAgent) Health {
	conditions := ra.Status.Conditions
	if ra.DeletionTimestamp != nil {
		return Health{Label: "Deleting", Detail: condition(conditions, v1alpha1.ConditionReconciling).Message}
	}
	if ra.Status.ObservedGeneration != ra.Generation {
		return Health{Label: "Pending", Detail: "the operator hasn't checked this version yet"}
	}

	for _, check := range healthChecks {
		if c := condition(conditions, check.conditionType); c.Status == metav1.ConditionFalse {
			return Health{Label: check.label, Detail: c.Message}
		}
	}

	if ra.Spec.Suspend {
		return Health{Label: "Suspended", Detail: "no new task starts until the agent is resumed"}
	}
	return Health{Label: "Ready", Healthy: true}
}
