// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// This file reads what a status records about a job's work.

// HasSucceeded reports whether a Delegation is Completed, and doesn't wait for a user to accept a missing result.
func HasSucceeded(status *v1alpha1.DelegationStatus) bool {
	return status.Phase == v1alpha1.PhaseCompleted && !awaitsResultDecision(status)
}

func awaitsResultDecision(status *v1alpha1.DelegationStatus) bool {
	isMissing := status.Reason() == v1alpha1.ReasonResultMissing
	return isMissing && meta.IsStatusConditionFalse(status.Conditions, v1alpha1.ConditionSucceeded)
}

// HasRejection reports whether any question of the job's latest task was rejected.
func HasRejection(status *v1alpha1.DelegationStatus) bool {
	isRejected := func(question v1alpha1.Question) bool { return question.IsRejected() }
	return status.Verdict.AfterRejection || slices.ContainsFunc(status.Questions, isRejected)
}

// IsCanceledByRejection reports whether a reply has rejected an untyped question of the job's latest task, so that the
// task is canceled.
func IsCanceledByRejection(status *v1alpha1.DelegationStatus) bool {
	return slices.ContainsFunc(status.Questions, func(question v1alpha1.Question) bool { return question.CancelsTask() })
}

// IsDeclined reports whether a job has failed by an approver's decision. That is no accident, so there is nothing to
// fix, and nothing should suggest a retry.
func IsDeclined(d *v1alpha1.Delegation) bool {
	return d.Status.Reason().Class() == v1alpha1.ClassDeclined && IsFinished(d)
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
