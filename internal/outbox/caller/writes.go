// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package caller

import (
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file applies steps to a copy of a Delegation, which the caller then writes, and tells what follows from a write.

// StartAttempt returns the attempt of a SendMessage call that starts now.
func StartAttempt(call outbox.Call, now time.Time) record.Attempt {
	attempt := call.Attempt
	attempt.Started = now.UTC()
	attempt.Deadline = attempt.Started.Add(call.Timeout)

	return attempt
}

// ApplyAttempt makes the changes that must be stored before a message is sent.
func ApplyAttempt(d *v1alpha1.Delegation, call outbox.Call, attempt record.Attempt) error {
	stored := record.Read(d)

	d.Spec.MessageID = record.SpecMessageID(d)
	d.Spec.Attempted = true
	addFinalizer(d)

	// After a restore, a replay may find a task that was already judged.
	return record.SetJournal(d, record.Journal{
		Attempt:       &attempt,
		Retry:         call.Retry,
		Resolution:    call.Resolution,
		Outcome:       stored.Outcome,
		Conversation:  stored.Conversation.With(call.EarlierSecrets),
		EarlierFormat: stored.EarlierFormat,
	})
}

// ChangesMetadata reports whether an update needs a write of the metadata before that of the status.
func ChangesMetadata(update outbox.Update) bool {
	return update.AddsFinalizer || update.Journal != nil
}

// ApplyMetadata sets the finalizer and the journal of an update, if it has them.
func ApplyMetadata(d *v1alpha1.Delegation, update outbox.Update) error {
	if update.AddsFinalizer {
		addFinalizer(d)
	}
	if update.Journal == nil {
		return nil
	}

	return record.SetJournal(d, *update.Journal)
}

// ApplyRetry makes the changes that begin a retry.
func ApplyRetry(d *v1alpha1.Delegation, step outbox.BeginRetry) error {
	delete(d.Annotations, v1alpha1.HintAnnotation) // it is about the previous task

	return record.SetJournal(d, step.Journal)
}

// ApplyEarlierAttempt makes the changes of a ResumeFromReceipt or a PresumeAttempt step.
func ApplyEarlierAttempt(d *v1alpha1.Delegation, journal record.Journal) error {
	d.Spec.MessageID = record.SpecMessageID(d)
	d.Spec.Attempted = true
	addFinalizer(d)

	return record.SetJournal(d, journal)
}

func addFinalizer(d *v1alpha1.Delegation) {
	if !slices.Contains(d.Finalizers, v1alpha1.DeliveryFinalizer) {
		d.Finalizers = append(d.Finalizers, v1alpha1.DeliveryFinalizer)
	}
}

// HasBegunRetry reports whether a status update has recorded a new retry. The caller then loads everything again,
// because a retry reads its inputs again.
func HasBegunRetry(old, updated *v1alpha1.Delegation) bool {
	return updated.Status.Delivery.Retry != old.Status.Delivery.Retry
}

// HasFoundTask reports whether a status update has recorded a task, or a duplicate task of a finished Delegation. The
// caller then loads the related Delegations again.
func HasFoundTask(old, updated *v1alpha1.Delegation) bool {
	return updated.Status.TaskID != old.Status.TaskID || record.IsDone(old)
}
