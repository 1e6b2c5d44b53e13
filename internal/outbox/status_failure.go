// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"slices"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/outbox/text"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file adds to the report of any job that ends without success what it may have done, and why it isn't retried.

// maxNamedTools limits the tools in a sentence. status.tools has the others.
const maxNamedTools = 3

// completeFailure returns a report with those additions. Any other report stays as it is.
func (s *statusDraft) completeFailure(report record.Report) record.Report {
	if !s.Phase.Finished() || s.Phase == v1alpha1.PhaseCompleted || s.decision.record.IsReply() {
		return report
	}
	dec := jobDecision{s.decision}

	work := dec.describeCalledTools(s)
	namesWork := report.Reason == v1alpha1.ReasonFailedAfterWork || strings.HasSuffix(report.Summary, work)
	if len(s.Tools) > 0 && !namesWork && !record.ProvesNoWork(s.Verdict) {
		// The summary must not lose its cause.
		if summary := strings.TrimPrefix(report.Summary+"; "+work, "; "); len(summary) <= maxSummaryBytes {
			report.Summary = summary
		}
		report.Message = text.AppendSentence(report.Message, "During the task, "+work)
	}

	if obstacle := dec.describeRetryObstacle(s, report.Reason); obstacle != "" {
		report.Message = text.AppendSentence(report.Message, "spec.retry doesn't apply "+obstacle)
	}
	return report
}

// hasDoneNoWork reports whether the draft's task has ended without a rejection, and none of the job's tasks has done
// any work. A retry then needs no force.
func (s *statusDraft) hasDoneNoWork() bool {
	status := &s.DelegationStatus
	return s.State.Terminal() && !record.HasRejection(status) && s.decision.record.Work(status) == record.WorkNone
}

// describeCalledTools names the expected tool that the task has called, or else its last tools, as in "look or ship may
// have run". If one of those has succeeded, its call is in no doubt. It returns "" if the draft lists no tools.
func (dec jobDecision) describeCalledTools(draft *statusDraft) string {
	if len(draft.Tools) == 0 {
		return ""
	}
	if expected := dec.calledExpectedTool(draft); expected != "" {
		return expected + " may have run"
	}

	names := nameLastTools(draft.Tools)
	last := len(names) - 1
	hasSuccess := slices.ContainsFunc(draft.Tools, func(tool v1alpha1.ToolStatus) bool { return tool.Succeeded > 0 })

	switch {
	case !hasSuccess:
		return strings.Join(names, " or ") + " may have run"
	case last == 0:
		return names[0] + " was called"
	default:
		return strings.Join(names[:last], ", ") + " and " + names[last] + " were called"
	}
}

func nameLastTools(tools []v1alpha1.ToolStatus) []string {
	var names []string
	for _, tool := range tools[max(0, len(tools)-maxNamedTools):] {
		names = append(names, tool.Name)
	}

	if len(tools) > maxNamedTools {
		names = append(names, "others")
	}
	return names
}

// calledExpectedTool returns the name of the first expected tool that the draft lists, or "" if there is none.
func (dec jobDecision) calledExpectedTool(draft *statusDraft) string {
	for _, tool := range draft.Tools {
		if dec.timesExpected(tool.Name) > 0 {
			return tool.Name
		}
	}
	return ""
}

// hasRetryableFailure reports whether spec.retry covers the way in which the task has ended. That takes proof that it
// has done no work, unless the job is safeToRepeat.
func (dec jobDecision) hasRetryableFailure(draft *statusDraft) bool {
	// A tool may fail because it was rejected, and a retry would ask for the same approval again.
	if record.HasRejection(&draft.DelegationStatus) || dec.mayHaveFinishedEarlier(draft) {
		return false
	}
	if draft.State != v1alpha1.TaskStateFailed {
		return dec.hasRetryableCall(draft)
	}

	// A restore doesn't revoke safeToRepeat for a failure that the task itself shows, unless the job expects tools.
	mayRepeat := dec.mayRepeatWork() || (dec.spec.SafeToRepeat && !dec.expectsTools())
	return draft.Verdict.Outcome == v1alpha1.VerdictNoCall || mayRepeat
}

// mayHaveFinishedEarlier reports whether a job may have taken the draft's task as its final failure.
//
// That leaves out a rebuilt cluster's task that every format would have retried. At an agent that deduplicates, only
// the retry finds the task that has followed it.
func (dec jobDecision) mayHaveFinishedEarlier(draft *statusDraft) bool {
	wasAlwaysRetried := draft.State == v1alpha1.TaskStateFailed && (dec.spec.SafeToRepeat || !draft.evidence.OnlyReads)
	isRebuilt := dec.hasEndedBeforeAttempt(draft) && !wasAlwaysRetried

	return isRebuilt || dec.hasRecordedOutcome(draft) || dec.isJudgedAnew(draft)
}

// hasRetryableCall reports whether spec.retry covers a completed task, because a failed call has kept it from its work.
// It doesn't cover finished work that fails a check, or a review, which would be repeated until it passes.
func (dec jobDecision) hasRetryableCall(draft *statusDraft) bool {
	isUnmet := draft.State == v1alpha1.TaskStateCompleted && draft.Verdict.Outcome == v1alpha1.VerdictExpectationNotMet
	isFinal := draft.endedLocally || dec.record.End != nil || len(draft.Questions) > 0
	mayRepeat := dec.mayRepeatWork() && !dec.record.HasMissedTaskStart()
	if !isUnmet || isFinal || !mayRepeat {
		return false
	}

	// The response is gone when a scheduled retry is checked again.
	return draft.evidence.FailsBeforeWork || dec.hasScheduledRetry()
}

// describeRetryObstacle completes the sentence "spec.retry doesn't apply …". It returns "" if the job has no retries,
// or if only their limit or activeDeadlineSeconds has ended them.
func (dec jobDecision) describeRetryObstacle(draft *statusDraft, reason v1alpha1.Reason) string {
	if dec.spec.Retry == nil || draft.Phase != v1alpha1.PhaseFailed {
		return ""
	}
	if dec.hasRetryableFailure(draft) {
		return dec.describeLateRetry(dec.retryTimeAfterBackoff().Time)
	}

	isLost := reason == v1alpha1.ReasonTaskNotFound
	switch {
	case record.HasRejection(&draft.DelegationStatus):
		return "after a rejection"
	case dec.mayHaveFinishedEarlier(draft):
		return "to a task from before a restore or a rebuild"
	case draft.State == v1alpha1.TaskStateCompleted && draft.evidence.FailsBeforeWork && !dec.spec.SafeToRepeat:
		return "to a completed task, unless the job is safeToRepeat"
	case !isLost && draft.State != v1alpha1.TaskStateFailed:
		return "unless the agent reports the task as failed, or a safeToRepeat job's call fails before any work or question"
	case dec.spec.SafeToRepeat && dec.record.HasMissedTaskStart():
		return "to a task from before a restore or a rebuild"
	case dec.spec.SafeToRepeat:
		return dec.describeLateRetry(dec.Now) // the retry of a lost task has no backoff
	case isLost:
		return "to a lost task, unless the job is safeToRepeat"
	case len(draft.Tools) > 0 || dec.Agent.ReportsAllWork:
		return "once a tool may have run, unless the job is safeToRepeat"
	default:
		return "unless the job is safeToRepeat, because the agent doesn't declare contract.reportsAllWork"
	}
}

// describeLateRetry is describeRetryObstacle for a failure that spec.retry covers, and whose retry would begin at the
// given time.
func (dec jobDecision) describeLateRetry(due time.Time) string {
	if !dec.hasRetriesLeft() || !dec.isTooLateToRetry(due) {
		return ""
	}
	return "to a retry that would begin after " + dec.notAfterName()
}
