// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// This file defines what "finished" means. The predicates answer different questions:
//
//	Phase.Finished     Is the phase terminal, such as Completed or Failed?
//	Status.IsFinished  Is the phase terminal, or has a person abandoned an Unknown message? Users see this as the end.
//	StaysFinished      Is the status finished, with no retry about to reopen it? Most code needs this predicate.
//	HasNoCallsLeft     Does it stay finished, with no duplicate task left to cancel at the agent?
//
// HasNoCallsLeft implies StaysFinished, which implies Status.IsFinished. The end of a task is something else: a job
// whose task has failed isn't finished while it waits for an automatic retry.

// StaysFinished reports whether d is finished and no retry is pending. Nothing more happens to the work of such a
// Delegation, unless a person requests a retry.
func StaysFinished(d *v1alpha1.Delegation) bool { return d.Status.IsFinished() && !IsRetryPending(d) }

// HasNoCallsLeft reports whether d stays finished and has no duplicate task left to cancel, so that the operator has no
// reason to call the agent for it.
func HasNoCallsLeft(d *v1alpha1.Delegation) bool {
	return StaysFinished(d) && !hasUncanceledDuplicates(&d.Status)
}

// IsRetryPending reports whether a job is unfinished although its phase says that it has failed. Either the operator
// has yet to carry out a request, or the journal has a retry that the status doesn't show yet.
func IsRetryPending(d *v1alpha1.Delegation) bool {
	if !d.Status.Phase.Retryable() {
		return false
	}
	retry := readRetry(d)
	return retry.Number > d.Status.Delivery.Retry || (hasNewRequest(d, retry) && explainRefusedRequest(d, retry) == "")
}

func hasUncanceledDuplicates(s *v1alpha1.DelegationStatus) bool {
	return slices.ContainsFunc(s.Delivery.Duplicates, func(t v1alpha1.DuplicateTask) bool { return t.Cancellation == "" })
}

// hasTaskEnded reports whether the job's latest task takes no more replies.
func hasTaskEnded(job *v1alpha1.Delegation) bool {
	return job.Status.State.Terminal() || job.Status.Phase.Finished()
}

// isCanceledOrDeleted reports whether a person has canceled or deleted d.
func isCanceledOrDeleted(d *v1alpha1.Delegation) bool {
	return d.Spec.Cancel || d.DeletionTimestamp != nil
}

// cleanUpFinished returns the step for a finished Delegation. It removes the finalizer after a deletion, applies the
// times to live, and keeps observedGeneration current.
func (dec *decision) cleanUpFinished() Step {
	if dec.Delegation.DeletionTimestamp != nil {
		switch {
		case !slices.Contains(dec.Delegation.Finalizers, v1alpha1.DeliveryFinalizer):
			return Wait{}
		case dec.status.Delivery.State == v1alpha1.DeliveryOpen:
			return dec.releaseAsOrphan("its outcome isn't known")
		}
		return dec.releaseAfterDuplicates()
	}
	deletion := dec.ttlEnd(dec.spec.TTLSecondsAfterFinished)
	if dec.hasPassed(deletion) {
		return Delete{}
	}
	if step := dec.expireResults(); step != nil {
		return step
	}
	if dec.status.ObservedGeneration == dec.Delegation.Generation {
		return Wait{Until: earliest(deletion, dec.resultsExpiry())}
	}
	s := dec.newDraft()
	s.ObservedGeneration = dec.Delegation.Generation
	for i := range s.Conditions { // kubectl wait ignores a condition of an earlier generation
		s.Conditions[i].ObservedGeneration = s.ObservedGeneration
	}
	return Update{Status: s.DelegationStatus, Event: dec.describeRefusedRequest()}
}
