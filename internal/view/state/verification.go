// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file tells whether the user has to check a failed job before a retry. record.WorkOf tells what the job has done.

func hasCallInDoubt(job *v1alpha1.Delegation) bool {
	return slices.ContainsFunc(job.Status.Tools, func(tool v1alpha1.ToolStatus) bool { return tool.InDoubt > 0 })
}

// CanMarkFailureDone reports whether the user can resolve a failed job as Done, which drops an unsent retry.
func CanMarkFailureDone(d *v1alpha1.Delegation) bool {
	return record.Read(d).CanOverrule()
}

// NeedsVerification reports whether a job has failed although its work may be done, so that the user has to check and
// then either mark it as done or retry it by force. Done is offered first for such a job.
func NeedsVerification(d *v1alpha1.Delegation) bool {
	if !record.CanRetry(d) || record.IsRetryPending(d) || record.IsDeclined(d) {
		return false
	}
	return record.WorkOf(d) == record.WorkDone && CanMarkFailureDone(d)
}

// AwaitsVerification reports whether a job that needs verification belongs in the inbox. It doesn't if a user has
// already decided about it, or if it can be retried without a check. Nor does each old job of a rebuilt cluster.
func AwaitsVerification(d *v1alpha1.Delegation) bool {
	if !NeedsVerification(d) || d.Spec.SafeToRepeat || d.Status.Phase == v1alpha1.PhaseUndelivered {
		return false
	}
	return d.Status.Reason() != v1alpha1.ReasonAbandoned && !hasPendingResolution(d)
}
