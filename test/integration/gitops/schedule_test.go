// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package gitops

import (
	"testing"

	"github.com/fluxcd/cli-utils/pkg/kstatus/status"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
)

// A schedule is healthy while it needs no user.
func TestHealthOfASchedule(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		reason  v1alpha1.Reason
		argo    string
		kstatus status.Status
	}{
		{v1alpha1.ReasonScheduled, healthy, status.CurrentStatus},
		{v1alpha1.ReasonRunAsks, healthy, status.CurrentStatus},
		{v1alpha1.ReasonScheduleSuspended, suspended, status.CurrentStatus},
		{v1alpha1.ReasonWriteRefused, progressing, status.InProgressStatus},
		{v1alpha1.ReasonRunBlocked, degraded, status.FailedStatus},
	} {
		t.Run(string(c.reason), func(t *testing.T) {
			s := &v1alpha1.DelegationSchedule{ObjectMeta: metav1.ObjectMeta{Namespace: "books", Name: "s", Generation: 2}}
			s.Spec.Suspend, s.Status.ObservedGeneration = c.reason == v1alpha1.ReasonScheduleSuspended, 2
			conditions.Writer{Conditions: &s.Status.Conditions, Generation: 2}.Report(c.reason, "the details")
			requireHealth(t, "DelegationSchedule", s, c.argo, c.kstatus)
			s.Generation++
			requireHealth(t, "DelegationSchedule", s, progressing, status.InProgressStatus)
		})
	}
}
