// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestOnlyAnUncomparedTaskGetsAWarning(t *testing.T) {
	for reason, want := range map[string]bool{"Uncompared": true, "Accepted": false} {
		d := &v1alpha1.Delegation{Status: v1alpha1.DelegationStatus{
			RecoveredBy: v1alpha1.RecoveredByLookup,
			Conditions:  []metav1.Condition{{Type: v1alpha1.ConditionDelivered, Reason: reason}},
		}}

		if got := HasUncomparedTask(d); got != want {
			t.Errorf("%q: %t, want %t", reason, got, want)
		}
	}
}
