// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestAgentIsReadyOnlyIfItTakesWork(t *testing.T) {
	for want, c := range map[string]struct {
		falseCondition string
		suspended      bool
	}{
		"Ready":        {},
		"Suspended":    {suspended: true},
		"NotReady":     {falseCondition: v1alpha1.ConditionReady},
		"Unreachable":  {falseCondition: v1alpha1.ConditionReachable, suspended: true},
		"Unauthorized": {falseCondition: v1alpha1.ConditionAuthenticated},
	} {
		t.Run(want, func(t *testing.T) {
			ra := &v1alpha1.RemoteAgent{}
			ra.Spec.Suspend = c.suspended
			ra.Status.Conditions = []metav1.Condition{{Type: c.falseCondition, Status: metav1.ConditionFalse}}

			got := AgentHealth(ra)

			if got.Label != want {
				t.Errorf("Label = %s, want %s", got.Label, want)
			}
			if wantHealthy := want == "Ready"; got.Healthy != wantHealthy {
				t.Errorf("Healthy = %t, want %t", got.Healthy, wantHealthy)
			}
		})
	}
}
