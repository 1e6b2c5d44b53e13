// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file weighs the evidence of a job's work once its task has ended. The response is gone after the reconcile, so
// later decisions read the conclusion from status.verdict. After a restore without the status, it is reached again.
//
//	the task              the evidence                                    the verdict
//	completes             meets spec.expect                               ExpectationMet
//	completes             doesn't, after a rejection, and proves no call  ApprovalRejected
//	completes             doesn't                                         ExpectationNotMet
//	fails                 proves no work, and has no rejection            NoCall, which permits spec.retry
//	fails                 may have worked, was rejected, or expects tools FailedAfterWork
//	expires its question  proves no work                                  NoCall
//
// task_verdict_default.go judges a completed task if the job has no spec.expect, and
// task_verdict_decisions.go one that hasn't followed a decision.

// evidenceOf returns the evidence in a response. result is nil if the response is lost. In that case, or if it was read
// for an earlier spec, the evidence meets no expectation and rules out no work.
func (dec jobDecision) evidenceOf(result *CallResult) *Evidence {
	if result != nil && result.Evidence.IsFor(dec.Delegation) {
		return result.Evidence
	}
	return &Evidence{Unmet: "its results couldn't be read"}
}

// applyTools lists the tools of a task that has ended, and judges the task unless it has completed. It keeps what an
// earlier response has shown, because the agent may since have dropped the task's history.
func (dec jobDecision) applyTools(draft *statusDraft, evidence *Evidence) {
	if len(evidence.Tools) > 0 || dec.hasLeftQuestion(draft) {
		draft.Tools = evidence.Tools
	}

	outcome := draft.Verdict.Outcome
	showsWork := evidence.HasCalls && !evidence.OnlyReads
	isSettled := outcome == v1alpha1.VerdictFailedAfterWork || (outcome == v1alpha1.VerdictNoCall && !showsWork)
	if !draft.reportsSuccess() && !isSettled {
		draft.Verdict = dec.judgeFailure(draft, evidence)
	}
}

// judgeFailure returns the verdict on a task that has failed or was canceled, or the zero value if there is none.
//
// Any call but a read counts, whatever it has returned: a tool can pay and then report an error, and a job can misspell
// its tool, omit one, or name one that runs inside a sub-agent.
func (dec jobDecision) judgeFailure(draft *statusDraft, evidence *Evidence) v1alpha1.Verdict {
	replies := dec.replyIntent(draft, evidence)
	verdict := v1alpha1.Verdict{AfterRejection: replies == wire.Rejects}

	hasCalls := evidence.HasCalls || len(draft.Tools) > 0
	hasUnrepeatableCalls := hasCalls && !dec.spec.SafeToRepeat
	mayHaveWorked := hasUnrepeatableCalls || dec.expectsTools() || dec.inheritsWork(draft)
	needsCheck := mayHaveWorked || verdict.AfterRejection
	hasNoWork := dec.provesNoWork(draft, evidence)

	switch {
	case hasNoWork && verdict.AfterRejection && draft.hasFailed():
		// The task may have failed because the agent no longer asks. A retry would then do what was rejected.
		verdict.Outcome = v1alpha1.VerdictFailedAfterWork
		verdict.Message = "a request was rejected"
	case hasNoWork && (draft.hasFailed() || dec.hasQuestionTimedOut()):
		verdict.Outcome = v1alpha1.VerdictNoCall
	case needsCheck && draft.hasFailed():
		verdict.Outcome = v1alpha1.VerdictFailedAfterWork
		verdict.Message = shorten(dec.describeWork(draft, evidence, replies))
	default:
		return v1alpha1.Verdict{}
	}
	return verdict
}

// provesNoWork reports whether the task has called no tool, or has only read.
func (dec jobDecision) provesNoWork(draft *statusDraft, evidence *Evidence) bool {
	showsAllWork := dec.Agent.ReportsAllWork && evidence.ShowsAllCalls
	hasCalls := evidence.HasCalls || len(draft.Tools) > 0
	showsNoWork := !hasCalls || evidence.OnlyReads

	return showsAllWork && showsNoWork && !dec.inheritsWork(draft)
}

// inheritsWork reports whether a job has already found that the task may have done its work before it failed.
func (dec jobDecision) inheritsWork(draft *statusDraft) bool {
	recorded := cmp.Or(dec.record.RecordedOutcome(draft.TaskID).Reason, dec.record.Predecessor().Reason)
	return recorded == v1alpha1.ReasonFailedAfterWork
}

// applyExpectation sets the verdict on a report of success, for a job with spec.expect.
func (dec jobDecision) applyExpectation(draft *statusDraft, evidence *Evidence) {
	draft.Verdict = dec.judgeSuccess(draft, evidence)

	// After a restore without the status, the model's words would meet the expectation.
	hidesRejection := draft.Verdict.AfterRejection && evidence.Replies != wire.Rejects
	if hidesRejection && evidence.Unmet == "" && !dec.expectsTools() {
		draft.endedLocally = true
	}
}

func (dec jobDecision) judgeSuccess(draft *statusDraft, evidence *Evidence) v1alpha1.Verdict {
	replies := dec.replyIntent(draft, evidence)
	unmet := cmp.Or(evidence.Unmet, dec.checkEvidenceAfter(replies))

	verdict := v1alpha1.Verdict{
		Message:        shorten(unmet),
		AfterRejection: replies == wire.Rejects,
	}

	// If only the rejection voids the model's words, a later reply may have had the work done after all.
	mayBeDone := evidence.Unmet == "" && (evidence.ProceedsAfterRejection || draft.proceedsAfterRejection())
	if dec.expectsTools() {
		mayBeDone = !evidence.ShowsAllCalls || dec.calledExpectedTool(draft) != ""
	}

	switch {
	case unmet == "":
		verdict.Outcome = v1alpha1.VerdictExpectationMet
	case verdict.AfterRejection && !mayBeDone:
		verdict.Outcome = v1alpha1.VerdictApprovalRejected
	default:
		verdict.Outcome = v1alpha1.VerdictExpectationNotMet
	}
	return verdict
}

// describeWork names a tool of a failed task. It has succeeded only if that would have counted as evidence.
func (dec jobDecision) describeWork(draft *statusDraft, evidence *Evidence, replies wire.Intent) string {
	tool := evidence.Succeeded
	if tool != nil && (!tool.IsNameOnly() || replies == wire.Proceeds) {
		return tool.Name + " has succeeded"
	}

	if called := dec.describeCalledTools(draft); called != "" {
		return called
	}
	if dec.expectsTools() {
		return dec.expectedTools()[0].Name + " may have run"
	}
	return "a tool may have run"
}

// checkEvidenceAfter returns why the expected evidence doesn't count after the given replies, or "" if it does. A tool
// that asks for its own approval reports a rejection like any other result, and a later approval may be for another
// call.
func (dec jobDecision) checkEvidenceAfter(replies wire.Intent) string {
	if replies == wire.Rejects && !dec.expectsTools() {
		return "the model's words are no evidence after a rejection"
	}
	if replies == wire.Proceeds || !slices.ContainsFunc(dec.expectedTools(), v1alpha1.ExpectedTool.IsNameOnly) {
		return ""
	}

	if replies == wire.Rejects {
		return "a tool's name alone is no evidence after a rejection"
	}
	return "a tool's name alone is no evidence, because the task may have had a rejection that its history doesn't show"
}

// replyIntent returns Rejects if any of the task's questions was rejected, Proceeds if none was, and "" if that isn't
// known.
func (dec jobDecision) replyIntent(draft *statusDraft, evidence *Evidence) wire.Intent {
	if draft.rejectingReply() != nil || evidence.Replies == wire.Rejects {
		return wire.Rejects
	}

	// A deleted job that has met the same expectation has seen the replies that this one can't read.
	inherited := dec.record.Predecessor()
	wasChecked := inherited.Phase == v1alpha1.PhaseCompleted && !inherited.Unchecked
	if wasChecked || dec.hasAllReplies(draft) {
		return wire.Proceeds
	}
	return evidence.Replies
}

// hasAllReplies reports whether the draft has the reply to each of the task's questions. It lacks those from before a
// receipt, a restore or a rebuild, and keeps only the last questions.
func (dec jobDecision) hasAllReplies(draft *statusDraft) bool {
	for i, question := range draft.Questions {
		if !question.IsReplied() || int(question.Number) != i+1 {
			return false
		}
	}
	return !dec.record.HasMissedTaskStart()
}

// describeRepeatedTool names the first expected tool that the job's tasks have called more often than spec.expect lists
// it. It returns "" if there is none.
func (dec jobDecision) describeRepeatedTool(draft *statusDraft) string {
	for _, tool := range record.AllTools(&draft.DelegationStatus) {
		expected := dec.timesExpected(tool.Name)
		if expected == 0 || tool.Calls() <= expected {
			continue
		}

		if tool.Succeeded == tool.Calls() {
			return fmt.Sprintf("%s ran %d times", tool.Name, tool.Calls())
		}
		return fmt.Sprintf("%s may have run %d times", tool.Name, tool.Calls())
	}
	return ""
}
