// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// This file has the rejections of untyped questions, which cancel the task instead of being sent, and their checks.

// cancelsTask reports whether a reply is such a rejection. In every seventh schedule, all questions are untyped.
func (s *sim) cancelsTask(id int) bool {
	return s.seed%7 == 3 && s.facts[id].rejects
}

func hasCancelingRejection(d *v1alpha1.Delegation) bool {
	return slices.ContainsFunc(d.Status.Questions, func(q v1alpha1.Question) bool { return q.Reply != nil && q.Reply.CancelsTask })
}

// checkRejectionIsWithheld runs right before an attempt is sent.
func (s *sim) checkRejectionIsWithheld(attempt *sendAttempt, d *v1alpha1.Delegation) {
	if s.cancelsTask(attempt.id) {
		s.violate(promiseWithheld, "%s rejects an untyped question, and is sent", d.Name)
	}
}

// checkEndAfterRejection runs when a status is written. The rejection stays until a retry. It decides the outcome,
// unless the task has completed all the same or is lost, or a user has resolved the job.
func (s *sim) checkEndAfterRejection(old, next *v1alpha1.Delegation) {
	if !hasCancelingRejection(old) || next.Status.Delivery.Retry > old.Status.Delivery.Retry {
		return
	}
	if !hasCancelingRejection(next) {
		s.violate(promiseWithheld, "%s forgets its rejection; it is %s", next.Name, formatStatus(next))
	}

	reason := next.Status.Reason()
	task := s.taskOf(next) // status.state lags if the outcome comes from the journal
	hasCompleted := task != nil && task.current().state == v1alpha1.TaskStateCompleted
	hasOtherCause := hasCompleted || reason == v1alpha1.ReasonTaskNotFound
	endsOtherwise := next.Status.Phase.Finished() && reason != v1alpha1.ReasonApprovalRejected
	if endsOtherwise && !hasOtherCause && next.Spec.Resolution == nil {
		s.violate(promiseWithheld, "%s was rejected, and ends as %s", next.Name, formatStatus(next))
	}
}
