// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// repairJournal infers the journal entries that a restore or a manual edit has dropped.
func (r *Record) repairJournal() {
	journalLost := r.Attempt == nil && r.Retry.Number == 0
	if r.Retry.Number < r.Status.Delivery.Retry {
		journalLost = true
		r.Journal = Journal{Retry: r.inferRetry()}
	}

	attemptLost := journalLost && (r.hasEvidenceOfAttempt() || r.JournalError != nil)
	foundTaskLost := r.Attempt == nil && r.FoundAt != "" && r.Status.TaskID == ""
	if attemptLost || foundTaskLost {
		r.Attempt = r.inferAttempt()
		r.JournalInferred = true
	}
}

// hasEvidenceOfAttempt checks the other fields that are written with the first attempt, so that removing the
// annotation doesn't make a message look new.
func (r *Record) hasEvidenceOfAttempt() bool {
	if r.Spec.Attempted || r.Status.Attempts > 0 {
		return true
	}

	// The finalizer is also added when a lookup finds the task, in which case it doesn't imply an attempt.
	return r.HasFinalizer() && r.FoundAt == ""
}

// inferRetry returns the retry that the status describes.
func (r *Record) inferRetry() Retry {
	status := &r.Status

	retry := Retry{Number: status.Delivery.Retry}
	_, retry.EarlierTasks = SplitMessageID(status.Delivery.MessageID)
	if n := len(status.RetryHistory); n > 0 {
		retry.Started = status.RetryHistory[n-1].Time.Time
	}

	request := r.Spec.RetryRequest
	if request == nil {
		return retry
	}
	retry.Author = request.Author

	// The request may have started this retry, so treat it as processed unless it was made after the job ended.
	// A restore resets the generation, so only a generation above observedGeneration indicates a later request.
	requestedAfterEnd := status.Phase.Finished() && r.Generation > status.ObservedGeneration
	if !requestedAfterEnd {
		retry.Request = request.Number
	}
	return retry
}

// inferAttempt returns the latest attempt that may have been made. Its deadline is in the past, on the assumption that
// no process is still sending it.
func (r *Record) inferAttempt() *Attempt {
	delivery := &r.Status.Delivery

	first := r.CreationTimestamp.Time
	if delivery.FirstAttemptTime != nil {
		first = delivery.FirstAttemptTime.Time
	}

	started := first
	if delivery.LastAttemptTime != nil {
		started = delivery.LastAttemptTime.Time
	}

	number := max(r.Status.Attempts, 1)
	if delivery.State == v1alpha1.DeliveryNotAccepted && delivery.LastError.Code != wire.CodeMessageNotFound {
		// Every attempt in the status has a known outcome, but the journal may have recorded one more.
		number++
	}

	return &Attempt{
		Number:   max(number, r.Retry.EarlierAttempts+1),
		First:    first,
		Started:  started,
		Deadline: started,
	}
}
