// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// Work is how much of a failed job's work its tasks have done, as far as the operator can tell.
type Work int

const (
	// WorkNone means that a retry repeats nothing.
	WorkNone Work = iota
	// WorkPossible means that a task may have done a part of the work.
	WorkPossible
	// WorkDone means that a task may have done all of it, or may still do it. The operator presumes so until a user has
	// checked, and a retry needs force.
	WorkDone
)

// WorkOf returns the work of a job that has failed.
func WorkOf(d *v1alpha1.Delegation) Work {
	return Read(d).Work(CurrentStatus(d))
}

// Work is like [WorkOf], for a status that the job has or is about to get.
func (r *Record) Work(status *v1alpha1.DelegationStatus) Work {
	delivery := status.Delivery
	mayHaveArrived := delivery.State == v1alpha1.DeliveryAccepted || delivery.State == v1alpha1.DeliveryInDoubt
	hasProof := ProvesNoWork(status.Verdict)

	wasResent := delivery.Resolution != nil && delivery.Resolution.Action == v1alpha1.ResolutionResend
	mayHaveOtherWork := wasResent || len(delivery.Duplicates) > 0 || r.MayHaveEarlierWork()

	switch {
	case hasProof && !mayHaveOtherWork && !HasRejection(status):
		return WorkNone
	case status.RetryNeedsForce:
		return WorkDone
	case mayHaveOtherWork:
		return WorkPossible
	case hasProof, !mayHaveArrived && status.TaskID == "":
		return WorkNone
	default:
		return WorkPossible
	}
}

// HasEarlierMessage reports whether the agent may have had the job's message before the latest retry. It also reads the
// journal, because a restore may have dropped status.retryHistory.
func (r *Record) HasEarlierMessage() bool {
	hasTask := func(earlier v1alpha1.RetryRecord) bool { return earlier.TaskID != "" }
	return r.Retry.EarlierTasks > 0 || r.Retry.Forced || slices.ContainsFunc(r.Status.RetryHistory, hasTask)
}

// MayHaveEarlierWork reports whether a task before the latest retry may have done any of the work.
func (r *Record) MayHaveEarlierWork() bool {
	return r.HasEarlierMessage() && !r.Retry.NoWork
}

// ProvesNoWork reports whether a verdict shows that its task has called no tool, or has only read.
func ProvesNoWork(verdict v1alpha1.Verdict) bool {
	return verdict.Outcome == v1alpha1.VerdictNoCall || verdict.NoWork
}
