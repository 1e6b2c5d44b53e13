// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/outbox/text"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file is the only path from the end of a task to a job's outcome. task_verdict.go weighs the evidence.

// applyEnd applies the end of the task, or a direct message, to the draft. result is the response that has brought it,
// or nil if that is lost. A job that may still get a retry stays Pending.
func (dec jobDecision) applyEnd(draft *statusDraft, result *CallResult) {
	evidence := dec.evidenceOf(result)
	draft.evidence = *evidence

	// The tools of a lost response were applied together with the task's state; see planUnstoredTask.
	if result != nil {
		dec.applyTools(draft, evidence)
	}
	if draft.reportsSuccess() {
		dec.applySuccessVerdict(draft, evidence, result)
	}

	if dec.hasSucceeded(draft) {
		draft.applyReport(dec.explainCompletion(draft, result))
		return
	}
	if draft.wasOverruled() {
		dec.applyOverrule(draft)
		return
	}
	if record.IsCanceledByRejection(&draft.DelegationStatus) && !draft.reportsSuccess() {
		dec.applyCancelingRejection(draft)
		return
	}

	retryPending := dec.applyRetryPolicy(draft)
	if !retryPending {
		draft.applyReport(dec.explainEnd(draft))
	}
}

// applySuccessVerdict sets the verdict on a report of success, if there is one. result is nil if the response is lost.
func (dec jobDecision) applySuccessVerdict(draft *statusDraft, evidence *Evidence, result *CallResult) {
	if dec.hasJournaledVerdict() {
		draft.Verdict = dec.record.End.Verdict
		return
	}
	if dec.hasSkippedQuestion(result) {
		draft.Verdict = contradicted("its question was closed at the agent, without a reply from the operator")
		draft.endedLocally = true // the task doesn't show that it has asked
		return
	}

	if dec.spec.Expect != nil {
		dec.applyExpectation(draft, evidence)
	} else {
		dec.applyDefaultVerdict(draft, evidence, result)
	}
	dec.applyUnfollowedDecision(draft, evidence)

	// If a task claims success without any call, its answer may be the work, or its agent may have stopped reporting.
	isUnmet := draft.Verdict.Outcome == v1alpha1.VerdictExpectationNotMet
	hasOnlyRead := evidence.OnlyReads && evidence.HasWholeHistory
	draft.Verdict.NoWork = isUnmet && hasOnlyRead && dec.provesNoWork(draft, evidence)

	dec.applyRecordedOutcome(draft)
}

// applyRecordedOutcome overrides the verdict on a report of success, if a job has already finished with another one.
func (dec jobDecision) applyRecordedOutcome(draft *statusDraft) {
	recorded := dec.record.RecordedOutcome(draft.TaskID)
	verdict := &draft.Verdict

	switch recorded.Reason {
	case v1alpha1.ReasonCompleted, v1alpha1.ReasonResultMissing:
		draft.endedLocally = false
		if dec.spec.Expect == nil {
			*verdict = v1alpha1.Verdict{}
		} else {
			*verdict = v1alpha1.Verdict{Outcome: v1alpha1.VerdictExpectationMet, AfterRejection: verdict.AfterRejection}
		}
	case v1alpha1.ReasonApprovalRejected:
		verdict.Outcome = v1alpha1.VerdictApprovalRejected
		verdict.AfterRejection = true
		verdict.NoWork = false
	case v1alpha1.ReasonExpectationNotMet:
		if verdict.Outcome != v1alpha1.VerdictExpectationNotMet {
			verdict.Outcome = v1alpha1.VerdictExpectationNotMet
			verdict.Message = "it has already failed an earlier check"
		}
		verdict.NoWork = verdict.NoWork && recorded.NoWork
	}
}

// planResultsOfJournaledVerdict repeats the update that has ended a job, if only its journal was written, so that the
// job keeps its results. It returns nil if one poll doesn't bring them, or if they can't be stored.
func (dec *decision) planResultsOfJournaledVerdict() Step {
	job := jobDecision{dec}
	if !job.hasJournaledVerdict() || dec.Delegation.DeletionTimestamp != nil {
		return nil
	}

	update := job.pendingTaskUpdate()
	hasResults := update != nil && update.Task.State == v1alpha1.TaskStateCompleted
	if hasResults && update.StoreError == "" {
		return job.planTaskUpdate(dec.newDraft(), update)
	}

	poll := job.lastPoll()
	hasPolled := poll != nil && !poll.fromEarlierReconcile
	if hasPolled || dec.Agent.Problem != nil {
		return nil
	}
	return Call{Operation: wire.GetTask, TaskID: dec.status.TaskID}
}

// hasJournaledVerdict reports whether the journal has already failed the job although its bound task has completed.
func (dec jobDecision) hasJournaledVerdict() bool {
	if dec.record.Delivery != record.EndedLocally || dec.record.IsReply() || dec.status.TaskID == "" {
		return false
	}

	end := dec.record.End
	hasFailedVerdict := end.Phase == v1alpha1.PhaseFailed && end.Verdict.Outcome != ""
	mayHaveCompleted := record.IsReportedSuccess(end.Phase, end.Reason) || end.Reason == v1alpha1.ReasonFailedAfterWork

	return hasFailedVerdict && mayHaveCompleted
}

// reportsSuccess reports whether the agent has completed the task, or responded without one. The draft must describe a
// task that has ended, or a direct message.
func (s *statusDraft) reportsSuccess() bool {
	return s.State == v1alpha1.TaskStateCompleted || s.TaskID == ""
}

// hasSucceeded reports whether the agent has reported success, with the evidence that the job expects.
func (dec jobDecision) hasSucceeded(draft *statusDraft) bool {
	if dec.spec.Expect == nil {
		return draft.reportsSuccess() && draft.Verdict.Outcome == ""
	}
	return draft.Verdict.Outcome == v1alpha1.VerdictExpectationMet
}

// hasFailed reports whether the agent has failed or rejected the task.
func (s *statusDraft) hasFailed() bool {
	return s.State == v1alpha1.TaskStateFailed || s.State == v1alpha1.TaskStateRejected
}

// wasOverruled reports whether a user has found the work of this task done. An unfinished job has such a resolution
// from its journal, after a receipt or a restore without the status.
func (s *statusDraft) wasOverruled() bool {
	resolution := s.Delivery.Resolution
	return resolution != nil && resolution.Action == v1alpha1.ResolutionDone && resolution.TaskID == s.TaskID
}

// applyOverrule completes a job despite its failure. The draft must have the user's resolution.
func (dec jobDecision) applyOverrule(draft *statusDraft) {
	draft.applyReport(dec.explainResolution(text.Done, draft))
}

// explainCompletion builds the report for a job that completes. A tool that ran too often doesn't fail the job, since
// it may have a key that makes the repetition harmless. result may be nil.
func (dec jobDecision) explainCompletion(draft *statusDraft, result *CallResult) *record.Report {
	report := dec.explainSuccess(draft, result)

	if caveat := cmp.Or(dec.describeRepeatedTool(draft), dec.describeFailedTool(draft)); caveat != "" {
		addCaveat(report, caveat, "The tool "+caveat)
	}
	if result != nil && result.Task != nil && result.Task.HistoryTooLarge {
		addCaveat(report, "history too large to check", "Its history is too large, so its calls weren't checked")
	}
	if leftOut, _ := dec.record.LeftOut(); len(leftOut) > 0 {
		caveat := fmt.Sprintf("without the result of %d of its jobs", len(leftOut))
		addCaveat(report, caveat, "It was sent "+caveat+": "+shorten(strings.Join(leftOut, ", ")))
	}
	if dec.hasQuestionClosedElsewhere(draft, &draft.evidence) {
		addCaveat(report, text.ClosedElsewhere, "At the agent, "+text.ClosedElsewhere)
	}
	if dec.isJudgedAnew(draft) {
		report.Message = text.AppendSentence(report.Message, text.JudgedAnew)
	}
	return report
}

func addCaveat(report *record.Report, phrase, sentence string) {
	report.Summary = strings.TrimSuffix(phrase+"; "+report.Summary, "; ")
	report.Message = text.AppendSentence(report.Message, sentence)
}

// describeFailedTool names a failure that the model has worked around. It prefers the last tool that has never
// succeeded, since look-ups come before the work. An expected tool vouches for any other.
func (dec jobDecision) describeFailedTool(draft *statusDraft) string {
	for _, tool := range slices.Backward(draft.Tools) {
		if tool.Failed > 0 && tool.Succeeded == 0 && dec.timesExpected(tool.Name) == 0 {
			return tool.Name + " never succeeded"
		}
	}

	failed := slices.IndexFunc(draft.Tools, func(tool v1alpha1.ToolStatus) bool { return tool.Failed > 0 })
	if dec.expectsTools() || failed < 0 {
		return ""
	}

	tool := draft.Tools[failed]
	return fmt.Sprintf("%s failed in %d of %d calls", tool.Name, tool.Failed, tool.Calls())
}

// explainSuccess restates the agent's report of success, with a hint if the work may be missing.
func (dec jobDecision) explainSuccess(draft *statusDraft, result *CallResult) *record.Report {
	rejection := draft.rejectingReply()

	switch {
	case rejection != nil:
		return dec.explain(text.CompletedAfterRejection, "reply", rejection.Name)
	case result != nil && draft.lacksResult(result):
		return dec.explain(text.NoResult)
	case draft.TaskID == "":
		return dec.explain(text.RespondedWithoutTask)
	default:
		return explainState(draft)
	}
}
