// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"strings"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/outbox/text"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file explains a verdict that fails a job.

// explainVerdict builds the report for a verdict that fails the job, or returns nil for any other.
func (dec jobDecision) explainVerdict(draft *statusDraft) *record.Report {
	verdict := draft.Verdict

	switch verdict.Outcome {
	case v1alpha1.VerdictFailedAfterWork:
		if draft.State == v1alpha1.TaskStateCompleted {
			return dec.explain(text.DecisionNotFollowed, "cause", verdict.Message)
		}

		state := strings.TrimSuffix(explainState(draft).Message, ".")
		return dec.explain(text.FailedAfterWork, "work", verdict.Message, "state", state)
	case v1alpha1.VerdictApprovalRejected:
		return dec.explainRejectedJob(draft)
	case v1alpha1.VerdictExpectationNotMet:
		return dec.explainUnmet(draft)
	default:
		return nil
	}
}

// explainRejectedJob builds the report for a job that has ended after a rejection. A graph's plain node may have taken
// that rejection as a yes, and no call would show it.
func (dec jobDecision) explainRejectedJob(draft *statusDraft) *record.Report {
	template := text.ApprovalRejected
	if draft.State == v1alpha1.TaskStateCompleted && !dec.Agent.ReportsAllWork {
		template = text.RejectionLeftToAgent
	} else if len(draft.Tools) > 0 && !draft.evidence.OnlyReads {
		template = text.RejectedAfterCalls
	}
	return dec.explain(template, "reply", draft.describeRejectingReply())
}

// explainUnmet builds the report for a job whose agent has reported success without the evidence.
func (dec jobDecision) explainUnmet(draft *statusDraft) *record.Report {
	tool := dec.calledExpectedTool(draft)
	report := dec.explain(dec.unmetTemplate(draft, tool), "tool", tool, "cause", draft.Verdict.Message)

	if draft.evidence.EndsWithFailureByData {
		report.Message = text.AppendSentence(report.Message, text.ReadOnlyAdvice)
	}

	isRebuilt := dec.hasEndedBeforeAttempt(draft) && !dec.hasRecordedOutcome(draft)
	if dec.isJudgedAnew(draft) || isRebuilt {
		report.Message = text.AppendSentence(report.Message, text.JudgedAnew)
	}
	return report
}

// unmetTemplate suggests a spec.expect, unless the task has left a question, for which no evidence makes up. calledTool
// is an expected tool that the task has called, or empty.
func (dec jobDecision) unmetTemplate(draft *statusDraft, calledTool string) text.Template {
	expects := dec.spec.Expect != nil
	question := draft.LatestQuestion()

	switch {
	case expects && draft.hasDoneNoWork():
		return text.ExpectationNotMetWithoutWork
	case expects && draft.Verdict.AfterRejection && calledTool != "":
		return text.RejectedAfterWork
	case expects:
		return text.ExpectationNotMet
	case draft.hasDoneNoWork():
		return text.ContradictedWithoutWork
	case question != nil && !question.HasFinalReply():
		return text.ContradictedAfterQuestion
	default:
		return text.Contradicted
	}
}
