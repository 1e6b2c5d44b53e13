// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"fmt"
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// MaxRetries is the maximum of spec.retryRequest.number. It also prevents an overflow in a manually edited journal.
const MaxRetries = 1_000_000

// CanRetry reports whether the user can request a retry of d.
func CanRetry(d *v1alpha1.Delegation) bool {
	isJob := d.Spec.Continues == nil
	stopped := d.Spec.Cancel || d.DeletionTimestamp != nil
	return d.Status.Phase.Retryable() && isJob && !stopped
}

// IsRetryPending reports whether a job is about to run again, although its phase still shows the failure.
func IsRetryPending(d *v1alpha1.Delegation) bool {
	return d.Status.Phase.Retryable() && !IsFinished(d)
}

// NeedsForce reports whether a failed job may have a task that is still running or has completed. The operator decides
// by this function, and publishes its result for clients as status.retryNeedsForce.
func NeedsForce(status *v1alpha1.DelegationStatus) bool {
	if !status.Phase.Retryable() {
		return false
	}
	if status.Delivery.Internal.WaitsFor == v1alpha1.WaitsForForce {
		return true
	}

	switch status.Delivery.State {
	case v1alpha1.DeliveryInDoubt:
		return true
	case v1alpha1.DeliveryAccepted:
		// A task that has failed needs no force, although it may have done part of its work.
		return !status.State.Terminal() || MayBeDoneByDuplicate(status)
	default:
		return false
	}
}

// MayBeDoneByDuplicate reports whether a duplicate task has completed, or the agent hasn't reported its end. Even an
// accepted cancellation doesn't prove that the task stopped in time.
func MayBeDoneByDuplicate(status *v1alpha1.DelegationStatus) bool {
	return slices.ContainsFunc(status.Delivery.Duplicates, func(task v1alpha1.DuplicateTask) bool {
		return !task.State.Terminal() || task.State == v1alpha1.TaskStateCompleted
	})
}

// NextRetryRequest returns a request to run the job again. The caller sets Force and Author.
func (r *Record) NextRetryRequest() v1alpha1.RetryRequest {
	last := r.Retry.Request
	if r.HasNewRetryRequest() {
		last = r.Spec.RetryRequest.Number
	}

	return v1alpha1.RetryRequest{Number: last + 1, MessageID: r.SentMessageID()}
}

// HasNewRetryRequest reports whether spec.retryRequest is set and has not been processed yet.
func (r *Record) HasNewRetryRequest() bool {
	return r.Spec.RetryRequest != nil && r.Spec.RetryRequest.Number > r.Retry.Request
}

// ExplainRefusedRetry returns why the operator ignores spec.retryRequest, or an empty string if the request applies.
// The request must not be nil.
func (r *Record) ExplainRefusedRetry() string {
	if r.IsStopped() {
		return "the job was canceled"
	}
	if !CanRetry(r.Delegation) {
		return fmt.Sprintf("the job is %s", r.Status.Phase)
	}
	if r.HasPendingDone() {
		return "the job is marked as done"
	}
	if r.Retry.Number >= MaxRetries {
		return "the job has had too many retries"
	}

	request := r.Spec.RetryRequest
	if request.MessageID != r.SentMessageID() {
		return fmt.Sprintf("it refers to message %s, and the latest one is %s", request.MessageID, r.SentMessageID())
	}
	needsForce := NeedsForce(&r.Status) && r.Work(CurrentStatus(r.Delegation)) != WorkNone
	if needsForce && !request.Force {
		return "the work may have been done, and the request lacks force"
	}

	return ""
}

// TaskIDs returns the IDs of a job's earlier tasks, followed by the ID of its latest task.
func TaskIDs(job *v1alpha1.Delegation) []string {
	var ids []string
	for _, earlier := range job.Status.RetryHistory {
		ids = append(ids, earlier.TaskID)
	}
	ids = append(ids, job.Status.TaskID)

	return slices.DeleteFunc(ids, func(id string) bool { return id == "" })
}
