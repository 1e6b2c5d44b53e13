// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file tells what a failed job may have done, which determines whether the user retries it or checks it first.

// MayBeDone reports whether a failed job's latest task may have done all of its work, or may still do it.
func MayBeDone(job *v1alpha1.Delegation) bool {
	return record.CurrentStatus(job).RetryNeedsForce && !record.ShowsNoWork(job)
}

// MayBePartlyDone reports whether a failed job has had a task whose side effects a retry would repeat.
func MayBePartlyDone(job *v1alpha1.Delegation) bool {
	if !record.CanRetry(job) {
		return false
	}

	return hasEarlierTask(job) || (job.Status.TaskID != "" && !record.ProvesNoCall(job))
}

// hasEarlierTask also reads the journal, because a restore may have dropped status.retryHistory.
func hasEarlierTask(job *v1alpha1.Delegation) bool {
	hasTask := func(earlier v1alpha1.RetryRecord) bool { return earlier.TaskID != "" }
	return slices.ContainsFunc(job.Status.RetryHistory, hasTask) || record.Read(job).Retry.EarlierTasks > 0
}

func hasCallInDoubt(job *v1alpha1.Delegation) bool {
	return slices.ContainsFunc(job.Status.Tools, func(tool v1alpha1.ToolStatus) bool { return tool.InDoubt > 0 })
}

// CanMarkFailureDone reports whether the user can resolve a finished job as Done.
func CanMarkFailureDone(d *v1alpha1.Delegation) bool {
	return record.Read(d).CanOverrule()
}

// NeedsVerification reports whether a job has failed although its work may be done, so that the user has to check and
// then either mark it as done or retry it by force. Done is offered first for such a job.
func NeedsVerification(d *v1alpha1.Delegation) bool {
	if !record.CanRetry(d) || record.IsDeclined(d) {
		return false
	}
	return MayBeDone(d) && CanMarkFailureDone(d)
}

// AwaitsVerification reports whether a job that needs verification belongs in the inbox. It doesn't if a user has
// already decided about it, or if it can be retried without a check. Nor does each old job of a rebuilt cluster.
func AwaitsVerification(d *v1alpha1.Delegation) bool {
	if !NeedsVerification(d) || d.Spec.SafeToRepeat || d.Status.Phase == v1alpha1.PhaseUndelivered {
		return false
	}
	return d.Status.Reason() != v1alpha1.ReasonAbandoned && !hasPendingResolution(d)
}

// IsSafeToRetry reports whether a retry of a failed job is known to repeat no work that must happen only once.
// The listed tools can't show that: a framework may report no calls, and spec.output.store can hide them.
func IsSafeToRetry(job *v1alpha1.Delegation) bool {
	status := record.CurrentStatus(job)

	switch {
	case record.HasRejection(status):
		return false
	case job.Spec.SafeToRepeat:
		return true
	default:
		return !status.RetryNeedsForce && (!MayBePartlyDone(job) || record.ProvesNoCall(job))
	}
}
