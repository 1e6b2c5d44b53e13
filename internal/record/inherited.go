// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// HasInheritedQuestion reports whether a job's latest question may date from a deleted job. Nothing kept other jobs out
// of the context in between, so the agent may have a newer question there. job must not be trimmed.
func HasInheritedQuestion(job *v1alpha1.Delegation) bool {
	attempt := Read(job).Attempt
	startedTask := attempt != nil && attempt.Predecessor == nil
	questions := job.Status.Questions
	if startedTask || len(questions) == 0 {
		return false
	}

	earlier := questions[:len(questions)-1]
	return !slices.ContainsFunc(earlier, func(q v1alpha1.Question) bool { return q.IsReplied() })
}
