// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/message"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file tells what each job of a valueFrom.resultsOf contributes to the job that joins their results.

// Member is what a job can contribute.
type Member int

const (
	// MemberUnfinished may still get a result.
	MemberUnfinished Member = iota
	// MemberJoinable has a result that the operator joins.
	MemberJoinable
	// MemberFailed has ended without completing.
	MemberFailed
	// MemberWithoutText has completed, but its main result is missing or isn't a text.
	MemberWithoutText
)

// MemberOf returns what a job contributes now.
func MemberOf(job *v1alpha1.Delegation) Member {
	switch {
	case !record.IsFinished(job):
		return MemberUnfinished
	case message.JoinableResult(&job.Status) != nil:
		return MemberJoinable
	case job.Status.Phase == v1alpha1.PhaseCompleted:
		return MemberWithoutText
	default:
		return MemberFailed
	}
}

// IsJoinableIfDone reports whether a job would contribute a result if a user marked it as done.
func IsJoinableIfDone(job *v1alpha1.Delegation) bool {
	status := job.Status
	status.Phase = v1alpha1.PhaseCompleted
	return CanMarkFailureDone(job) && message.JoinableResult(&status) != nil
}

// isBatchBeyondRetry reports whether d has stalled on more jobs of its resultsOf than it allows, even if the retries of
// all others succeed.
func isBatchBeyondRetry(d *v1alpha1.Delegation, all []*v1alpha1.Delegation) bool {
	batch := d.Spec.Message.ResultsOf()
	if batch == nil || d.Status.Reason() != v1alpha1.ReasonDependencyFailed || isStopping(d) {
		return false
	}

	byName := MapByName(all)
	lost := 0
	for _, name := range batch.Delegations {
		if job := byName[name]; job != nil && staysWithoutResult(job) {
			lost++
		}
	}
	return lost > int(batch.MaxFailed)
}

// staysWithoutResult reports whether a job has ended without a result for a batch, and no retry should be suggested.
func staysWithoutResult(job *v1alpha1.Delegation) bool {
	member := MemberOf(job)
	isFinal := !record.CanRetry(job) || record.IsDeclined(job)

	return member == MemberWithoutText || (member == MemberFailed && isFinal)
}

// joinsResultOf reports whether a job is among the resultsOf of d.
func joinsResultOf(d, job *v1alpha1.Delegation) bool {
	batch := d.Spec.Message.ResultsOf()
	return batch != nil && slices.Contains(batch.Delegations, job.Name)
}

// WouldLackResult reports whether d waits to join the result of a job that has none once it is marked as done.
func WouldLackResult(d, job *v1alpha1.Delegation) bool {
	return WaitsForJobs(d) && d.Namespace == job.Namespace && joinsResultOf(d, job) && !IsJoinableIfDone(job)
}
