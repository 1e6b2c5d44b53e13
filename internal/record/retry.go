// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"fmt"
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// MaxRetries is the limit of spec.retryRequest.number. It also keeps the number in an edited journal from overflowing.
const MaxRetries = 1_000_000

// CanRetry reports whether a person may request a retry of d.
func CanRetry(d *v1alpha1.Delegation) bool {
	return d.Status.Phase.Retryable() && d.Spec.Continues == nil && !d.Spec.Cancel && d.DeletionTimestamp == nil
}

// IsRetryPending reports whether a job is about to run again, although its phase says that it has failed.
func IsRetryPending(d *v1alpha1.Delegation) bool {
	return d.Status.Phase.Retryable() && !IsFinished(d)
}

// NeedsForce reports whether the work of a failed job may have been done, so that a retry could repeat it. That is so
// if the agent never reported the end of the task, if a duplicate task has completed, or if the job's end says so.
func NeedsForce(d *v1alpha1.Delegation) bool {
	s := &d.Status
	return s.Delivery.WaitsFor == v1alpha1.WaitsForForce || s.Delivery.State == v1alpha1.DeliveryOpen ||
		(s.Delivery.State == v1alpha1.DeliveryAccepted && (!s.State.Terminal() || HasCompletedDuplicate(s)))
}

// HasCompletedDuplicate reports whether a duplicate task has done the work.
func HasCompletedDuplicate(s *v1alpha1.DelegationStatus) bool {
	return slices.ContainsFunc(s.Delivery.Duplicates, func(t v1alpha1.DuplicateTask) bool {
		return t.State == v1alpha1.TaskStateCompleted
	})
}

// NextRetryRequest returns the request that runs the job once more. The caller adds Force and Author.
func (r *Record) NextRetryRequest() v1alpha1.RetryRequest {
	last := r.Retry.Request
	if r.HasNewRetryRequest() {
		last = r.Spec.RetryRequest.Number
	}
	return v1alpha1.RetryRequest{Number: last + 1, MessageID: r.SentMessageID()}
}

// HasNewRetryRequest reports whether the spec has a request that the operator hasn't carried out.
func (r *Record) HasNewRetryRequest() bool {
	return r.Spec.RetryRequest != nil && r.Spec.RetryRequest.Number > r.Retry.Request
}

// ExplainRefusedRetry says why the operator doesn't carry out spec.retryRequest, which must be set; empty if it does.
func (r *Record) ExplainRefusedRetry() string {
	switch request := r.Spec.RetryRequest; {
	case r.IsStopped():
		return "the job was canceled"
	case !CanRetry(r.Delegation):
		return fmt.Sprintf("the job is %s", r.Status.Phase)
	case r.Retry.Number >= MaxRetries:
		return "the job has had too many retries"
	case request.MessageID != r.SentMessageID():
		return fmt.Sprintf("it is about message %s, and the latest one is %s", request.MessageID, r.SentMessageID())
	case NeedsForce(r.Delegation) && !request.Force:
		return "the work may have been done, and the request lacks force"
	}
	return ""
}

// ListTasks returns the ids of a job's earlier tasks and of its latest one.
func ListTasks(job *v1alpha1.Delegation) []string {
	var tasks []string
	for _, earlier := range job.Status.RetryHistory {
		tasks = append(tasks, earlier.TaskID)
	}
	return slices.DeleteFunc(append(tasks, job.Status.TaskID), func(task string) bool { return task == "" })
}
