// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// RepeatedQuestionWarning is shown with a repeated question.
const RepeatedQuestionWarning = "the agent has accepted a reply to this question, and may be slow or have started " +
	"another task. Another reply may repeat the work"

// IsAsking reports whether the task is waiting for input or credentials.
func IsAsking(d *v1alpha1.Delegation) bool {
	return d.Status.Phase == v1alpha1.PhaseInputRequired || d.Status.Phase == v1alpha1.PhaseAuthRequired
}

// HasOpenQuestion reports whether the agent has a question that no reply has claimed.
func HasOpenQuestion(d *v1alpha1.Delegation) bool {
	return IsAsking(d) && !d.Spec.Cancel && Claim(d) == nil
}

// HasRepeatedQuestion reports whether a task still shows a question after accepting a reply to it.
func HasRepeatedQuestion(d *v1alpha1.Delegation) bool {
	question := d.Status.LatestQuestion()
	return question != nil && question.Repeated && HasOpenQuestion(d)
}

// Claim returns the reply that has claimed a job's current question, or nil.
func Claim(job *v1alpha1.Delegation) *v1alpha1.Reply {
	question := job.Status.LatestQuestion()
	if question == nil || !IsAsking(job) {
		return nil
	}
	return question.Reply
}

// HasClaim reports whether a claim is still valid. holder is the Delegation that the claim names, or nil if it is gone.
func HasClaim(holder *v1alpha1.Delegation, claim *v1alpha1.Reply) bool {
	if holder == nil || holder.UID != claim.UID {
		return false
	}
	return !HasEndedUnaccepted(holder)
}

// IsReplyTo reports whether d is a reply to a job's latest question, and hasn't failed.
func IsReplyTo(d, job *v1alpha1.Delegation) bool {
	target := d.Spec.Continues
	question := job.Status.LatestQuestion()
	if target == nil || question == nil {
		return false
	}

	sameQuestion := target.Name == job.Name && target.Digest == question.Digest
	return sameQuestion && !HasEndedUnaccepted(d)
}

// IsForOtherJob reports whether a reply is for a task that the job never had. This happens when a job reuses the name
// of a deleted one, and it must not be shown as approved.
func IsForOtherJob(reply, job *v1alpha1.Delegation) bool {
	if job == nil || reply.Spec.Continues == nil {
		return false
	}

	taskID := cmp.Or(reply.Status.TaskID, reply.Status.Delivery.RepliesTo.TaskID)
	return taskID != "" && !slices.Contains(record.TaskIDs(job), taskID)
}

// HasEndedUnaccepted reports whether a reply has finished without evidence that the agent accepted it.
func HasEndedUnaccepted(reply *v1alpha1.Delegation) bool {
	return record.IsFinished(reply) && reply.Status.Phase != v1alpha1.PhaseCompleted
}

// HasStartedTask reports whether the agent started a new task for a reply instead of continuing the job's task.
func HasStartedTask(reply *v1alpha1.Delegation) bool {
	return reply.Status.Reason() == v1alpha1.ReasonOtherTaskStarted
}
