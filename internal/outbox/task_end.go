// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/outbox/text"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file is the only path from the agent's last word to a job's outcome. If the agent reports success, the job
// completes only with the evidence that spec.expect names.

// applyEnd applies the end of the task, or a direct message, to the draft. result is the response that has brought it,
// or nil if that is lost. A job that may still get a retry stays Pending.
func (dec jobDecision) applyEnd(draft *statusDraft, result *CallResult) {
	if draft.reportsSuccess() {
		dec.applyVerdict(draft, result)
	}
	if draft.hasUnmetExpectation() && draft.wasOverruled() {
		dec.applyOverrule(draft)
		return
	}

	retryPending := dec.applyRetryPolicy(draft)
	if retryPending {
		return
	}

	if draft.hasSucceeded() {
		draft.applyReport(dec.explainCompletion(draft, result))
		return
	}
	draft.applyReport(dec.explainEnd(draft))
}

// reportsSuccess reports whether an agent that has had its last word has completed the task, or responded without one.
func (s *statusDraft) reportsSuccess() bool {
	return s.State == v1alpha1.TaskStateCompleted || s.TaskID == ""
}

// applyVerdict records in status.delivery.lastError which part of spec.expect doesn't hold, if any.
func (dec jobDecision) applyVerdict(draft *statusDraft, result *CallResult) {
	if dec.spec.Expect == nil {
		return
	}

	unmet := "its results couldn't be read"
	if result != nil && result.Verdict.IsFor(dec.Delegation) {
		unmet = result.Verdict.Unmet
	}

	if unmet != "" {
		draft.Delivery.LastError = v1alpha1.DeliveryError{Code: wire.CodeExpectationNotMet, Message: shorten(unmet)}
	}
}

func (s *statusDraft) hasSucceeded() bool {
	return s.reportsSuccess() && !s.hasUnmetExpectation()
}

func (s *statusDraft) hasUnmetExpectation() bool {
	return s.Delivery.LastError.Code == wire.CodeExpectationNotMet
}

// wasOverruled reports whether a user has found the work of this task done. An unfinished job has such a resolution
// from its journal, after a restore without the status.
func (s *statusDraft) wasOverruled() bool {
	resolution := s.Delivery.Resolution
	return resolution != nil && resolution.Action == v1alpha1.ResolutionDone && resolution.TaskID == s.TaskID
}

// applyOverrule completes a job despite its unmet expectation. The draft must have the user's resolution.
func (dec jobDecision) applyOverrule(draft *statusDraft) {
	draft.Delivery.LastError = v1alpha1.DeliveryError{}
	draft.applyReport(dec.explainResolution(text.Done, draft))
}

// explainCompletion builds the report for a job that completes, with a hint if its work may be missing. result may be
// nil.
func (dec jobDecision) explainCompletion(draft *statusDraft, result *CallResult) *record.Report {
	question := draft.LatestQuestion()
	wasRejected := question != nil && question.IsReplied() && question.Reply.Rejection

	switch {
	case wasRejected:
		return dec.explain(text.CompletedAfterRejection, "reply", question.Reply.Name)
	case result != nil && draft.lacksResult(result):
		// VoltAgent 2.10 completes a task that way when a tool needs approval; see docs/contributing/frameworks.md.
		return dec.explain(text.NoResult)
	case draft.TaskID == "":
		return dec.explain(text.RespondedWithoutTask)
	default:
		return explainState(draft)
	}
}
