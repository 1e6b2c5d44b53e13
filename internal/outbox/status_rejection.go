// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/outbox/text"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file names the reply that has rejected a question of the job's task.

// mentionRejection returns the message of a report. If the job has failed after a rejection, the message says so,
// because a user who marks the job as done or retries it may be overruling an approver.
func (s *statusDraft) mentionRejection(report record.Report) string {
	isOtherFailure := s.Phase == v1alpha1.PhaseFailed && report.Reason != v1alpha1.ReasonApprovalRejected
	if !isOtherFailure || !record.HasRejection(&s.DelegationStatus) {
		return report.Message
	}

	return text.AppendSentence(report.Message, "A question was rejected by "+s.describeRejectingReply())
}

// rejectingReply returns the last reply that has rejected one of the task's questions, or nil.
func (s *statusDraft) rejectingReply() *v1alpha1.Reply {
	for _, question := range slices.Backward(s.Questions) {
		if question.IsRejected() {
			return question.Reply
		}
	}
	return nil
}

// describeRejectingReply returns the words for that reply. It has no name if only the task's history shows it.
func (s *statusDraft) describeRejectingReply() string {
	if reply := s.rejectingReply(); reply != nil {
		return "reply " + reply.Name
	}
	return "a reply"
}
