// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file implements spec.inputTimeout. A job and its replies compute the same deadline, and each enforces its own
// half: a reply starts no attempt after it, and the job's task becomes overdue (task_deadline.go) unless a reply has
// claimed the question in time.

// urgentReplyWindow is how long before its question times out a reply becomes urgent.
const urgentReplyWindow = time.Minute

// questionDeadline returns when the wait for a reply to one of a job's questions times out. It returns the zero time if
// the question is nil or has been answered, or if the job has no timeout.
func questionDeadline(job *v1alpha1.Delegation, question *v1alpha1.Question) time.Time {
	timeout := job.Spec.InputTimeout.Duration
	if timeout <= 0 || question == nil || question.IsReplied() {
		return time.Time{}
	}
	return question.Time.Add(timeout)
}

// inputDeadline returns when the task becomes overdue for lack of input, or the zero time if no timeout is running.
func (dec jobDecision) inputDeadline() time.Time {
	question := dec.status.OpenQuestion()
	if dec.isCancelingOverdueTask() {
		// The task may leave its question before it stops, and has to stay overdue.
		question = dec.status.LatestQuestion()
	}

	if question == nil || dec.isReplyUnderway(question) {
		return time.Time{}
	}
	return questionDeadline(dec.Delegation, question)
}

// isReplyUnderway reports whether the reply that has claimed a question may still be delivered without a user's help.
// That includes a reply that looks unsent, because its attempt may not have reached the cache yet. If it is really
// unsent, requireInputTimeLeft ends it.
func (dec jobDecision) isReplyUnderway(question *v1alpha1.Question) bool {
	if !dec.hasPendingReply(question) {
		return false
	}

	reply := dec.Related.ClaimingReply.Record
	return reply.IsUnsent() || reply.Delivery == record.InDoubt || reply.Delivery == record.Resending
}

// hasQuestionTimedOut reports whether the task is overdue because of the question that it is still asking.
func (dec jobDecision) hasQuestionTimedOut() bool {
	return dec.status.OpenQuestion() != nil && dec.hasPassed(dec.inputDeadline())
}

// explainOverdue builds a report about an overdue task, whose {cause} and {limit} name the limit that has passed.
func (dec jobDecision) explainOverdue(template reportTemplate, keysAndValues ...string) *record.Report {
	cause := "timed out"
	limit := "the job has passed its deadline"
	if dec.hasQuestionTimedOut() {
		cause = "question timed out"
		limit = "no reply came within spec.inputTimeout"
	}

	return dec.explain(template, append(keysAndValues, "cause", cause, "limit", limit)...)
}

// answerDeadline returns when the question that a reply answers times out. It returns the zero time for a job, and if
// that question isn't open.
func (dec *decision) answerDeadline() time.Time {
	return answerDeadline(dec.Delegation, dec.Related.Job)
}

func answerDeadline(reply *v1alpha1.Delegation, job *record.Summary) time.Time {
	if job == nil || job.OpenQuestion() == nil {
		return time.Time{}
	}

	question := record.QuestionOf(reply, job.Record.Delegation)
	if question != job.OpenQuestion() {
		return time.Time{}
	}
	return questionDeadline(job.Record.Delegation, question)
}

// UrgentFrom returns from when a reply risks missing its question's timeout if it keeps waiting for other replies. It
// returns the zero time for a job, and if no timeout is running.
func UrgentFrom(d *v1alpha1.Delegation, related Related) time.Time {
	deadline := answerDeadline(d, related.Job)
	if deadline.IsZero() {
		return time.Time{}
	}
	return deadline.Add(-urgentReplyWindow)
}

// requireInputTimeLeft rejects an unsent reply to a question that has timed out, and refuses to resend one. It doesn't
// rely on the job's status to show the timeout, because the job may not have been reconciled yet.
func (dec replyDecision) requireInputTimeLeft() Step {
	if !dec.hasPassed(dec.answerDeadline()) {
		return nil
	}
	if !dec.record.IsUnsent() {
		return dec.planUnknownReply()
	}

	return dec.planEndAfterLookup(dec.explain(textReplyTooLate, "target", dec.Related.Job.Name))
}
