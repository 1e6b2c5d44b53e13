// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestAJobWhoseMessageIDIsInUseOffersNoRetry(t *testing.T) {
	job := &v1alpha1.Delegation{}
	job.Status.Phase = v1alpha1.PhaseRejected
	job.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Reason: string(v1alpha1.ReasonMessageIDInUse)}}

	if got := Actions(job); len(got) != 0 {
		t.Errorf("the actions are %+v, want none", got)
	}
}
