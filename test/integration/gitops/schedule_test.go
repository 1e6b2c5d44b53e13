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
	const generation = 2
	tests := map[v1alpha1.Reason]struct {
		suspend     bool
		wantArgo    string
		wantKstatus status.Status
	}{
		v1alpha1.ReasonScheduled:         {wantArgo: healthy, wantKstatus: status.CurrentStatus},
		v1alpha1.ReasonRunAsks:           {wantArgo: healthy, wantKstatus: status.CurrentStatus},
		v1alpha1.ReasonScheduleSuspended: {suspend: true, wantArgo: suspended, wantKstatus: status.CurrentStatus},
		v1alpha1.ReasonWriteRefused:      {wantArgo: progressing, wantKstatus: status.InProgressStatus},
		v1alpha1.ReasonRunBlocked:        {wantArgo: degraded, wantKstatus: status.FailedStatus},
	}
	for reason, tc := range tests {
		t.Run(string(reason), func(t *testing.T) {
			schedule := &v1alpha1.DelegationSchedule{ObjectMeta: metav1.ObjectMeta{Namespace: "books", Name: "s", Generation: generation}}
			schedule.Spec.Suspend = tc.suspend
			schedule.Status.ObservedGeneration = generation
			conditions.Writer{Conditions: &schedule.Status.Conditions, Generation: generation}.Report(reason, "the details")

			requireHealth(t, "DelegationSchedule", schedule, tc.wantArgo, tc.wantKstatus)

			// An edit makes the status stale.
			schedule.Generation++
			requireHealth(t, "DelegationSchedule", schedule, progressing, status.InProgressStatus)
		})
	}
}
