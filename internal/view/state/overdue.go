// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// OverdueAfter is how long after its time a job or a run may be without a sign of a manager. It covers a failover.
const OverdueAfter = time.Minute

// IsOverdue reports whether no manager has acted on a schedule's run that is due. A manager moves
// status.nextScheduleTime even if it can't start the run.
func IsOverdue(s *v1alpha1.DelegationSchedule, now time.Time) bool {
	next := s.Status.NextScheduleTime
	return next != nil && !s.Spec.Suspend && now.Sub(next.Time) > OverdueAfter
}

// CheckManagerStep returns the step for whatever a manager should have processed by now.
func CheckManagerStep(p Prompt, namespace string) Step {
	return Step{"Find out why no manager has responded", p.Kubectl("delegation check", namespace, "")}
}
