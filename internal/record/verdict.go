// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// This file reads what a status records about a job's work.

// HasRejection reports whether any question of the job's latest task was rejected.
func HasRejection(status *v1alpha1.DelegationStatus) bool {
	isRejected := func(question v1alpha1.Question) bool { return question.IsRejected() }
	return status.Verdict.AfterRejection || slices.ContainsFunc(status.Questions, isRejected)
}

// IsDeclined reports whether a job has failed by an approver's decision. That is no accident, so there is nothing to
// fix, and nothing should suggest a retry.
func IsDeclined(d *v1alpha1.Delegation) bool {
	return d.Status.Reason().Class() == v1alpha1.ClassDeclined && IsFinished(d)
}

// ShowsNoWork reports whether a job has ended at an expired question, and its task's whole history shows no call.
func ShowsNoWork(d *v1alpha1.Delegation) bool {
	return d.Status.Reason() == v1alpha1.ReasonDeadlineExceeded && d.Status.Verdict.Outcome == v1alpha1.VerdictNoCall
}

// CountCalls adds up the calls of a tool over all tasks of a job.
func CountCalls(status *v1alpha1.DelegationStatus, name string) v1alpha1.ToolStatus {
	tools := slices.Clone(status.Tools)
	for _, earlier := range status.RetryHistory {
		tools = append(tools, earlier.Tools...)
	}

	total := v1alpha1.ToolStatus{Name: name}
	for _, tool := range tools {
		if tool.Name == name {
			total.Succeeded += tool.Succeeded
			total.Failed += tool.Failed
			total.InDoubt += tool.InDoubt
		}
	}
	return total
}
