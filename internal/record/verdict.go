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

// EarlierTools returns the calls of each tool, summed over the tasks before a job's latest one.
func EarlierTools(status *v1alpha1.DelegationStatus) []v1alpha1.ToolStatus {
	var tools []v1alpha1.ToolStatus
	for _, earlier := range status.RetryHistory {
		tools = addCalls(tools, earlier.Tools)
	}
	return tools
}

// AllTools returns the calls of each tool, summed over all of a job's tasks.
func AllTools(status *v1alpha1.DelegationStatus) []v1alpha1.ToolStatus {
	return addCalls(EarlierTools(status), status.Tools)
}

// FindTool returns the entry with the given name, or nil if there is none.
func FindTool(tools []v1alpha1.ToolStatus, name string) *v1alpha1.ToolStatus {
	for i := range tools {
		if tools[i].Name == name {
			return &tools[i]
		}
	}
	return nil
}

func addCalls(sums, tools []v1alpha1.ToolStatus) []v1alpha1.ToolStatus {
	for _, tool := range tools {
		sum := FindTool(sums, tool.Name)
		if sum == nil {
			sums = append(sums, tool)
			continue
		}

		sum.Succeeded += tool.Succeeded
		sum.Failed += tool.Failed
		sum.InDoubt += tool.InDoubt
	}
	return sums
}
