// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// These helpers read and change a Delegation without regard to the simulated world.

func isReply(d *v1alpha1.Delegation) bool {
	return d.Spec.Continues != nil
}

// journaledAttempt returns the attempt in the journal. It is nil if there is none, also if the record can infer one from the status.
func journaledAttempt(d *v1alpha1.Delegation) *record.Attempt {
	rec := record.Read(d)
	if rec.JournalInferred {
		return nil
	}
	return rec.Attempt
}

// wasAttempted reports whether a Delegation has one of the fields that are written together with the first attempt.
func wasAttempted(d *v1alpha1.Delegation) bool {
	return d.Spec.Attempted || slices.Contains(d.Finalizers, v1alpha1.DeliveryFinalizer) || d.Status.Attempts > 0
}

func entersDoubt(old, next *v1alpha1.Delegation) bool {
	return next.Status.Delivery.State == v1alpha1.DeliveryInDoubt && old.Status.Delivery.State != v1alpha1.DeliveryInDoubt
}

// isWithdrawn reports whether a user has canceled or deleted a Delegation, or the job that it replies to.
func isWithdrawn(d, job *v1alpha1.Delegation) bool {
	if record.Read(d).IsStopped() {
		return true
	}
	return isReply(d) && (job == nil || record.Read(job).IsStopped())
}

// deadlineStart returns when a deadline that first began at some time has last restarted.
func deadlineStart(began time.Time, status *v1alpha1.DelegationStatus) time.Time {
	if status.Delivery.Internal.ResumeTime == nil {
		return began
	}
	return latest(began, status.Delivery.Internal.ResumeTime.Time)
}

// withUpdate returns a copy of a Delegation with the status of an update and the artifacts that the agent returned. As in package
// results, a response without artifacts removes none.
func withUpdate(old *v1alpha1.Delegation, update outbox.Update) *v1alpha1.Delegation {
	updated := *old
	updated.Status = update.Status

	result := update.ResultToStore
	if result != nil && result.Task != nil && len(result.Task.Artifacts) > 0 {
		updated.Status.Artifacts = []v1alpha1.ArtifactStatus{{ArtifactID: result.Task.Artifacts[0].ID}}
	}
	return &updated
}
