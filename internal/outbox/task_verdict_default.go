// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// This file judges a report of success for a job without spec.expect. The job succeeds only if nothing that the
// operator has seen contradicts that report.
//
//	the operator has seen                          the verdict
//	a rejection, and then a reply that is none     ExpectationNotMet
//	a rejection                                    ApprovalRejected
//	a call that contradicts the report             ExpectationNotMet
//	neither a result nor a tool's success          ExpectationNotMet
//	none of these                                  none, and the job completes

// applyDefaultVerdict sets the verdict, if there is one. result is nil if the response is lost.
//
// It has the journal record a failure whose cause the task doesn't show. After a restore without the status, the job
// would otherwise complete.
func (dec jobDecision) applyDefaultVerdict(draft *statusDraft, evidence *Evidence, result *CallResult) {
	draft.Verdict = v1alpha1.Verdict{}
	if dec.record.Predecessor().Phase == v1alpha1.PhaseCompleted {
		return
	}

	switch {
	case dec.replyIntent(draft, evidence) == wire.Rejects:
		draft.Verdict = judgeRejection(draft, evidence)
		draft.endedLocally = evidence.Replies != wire.Rejects
	case evidence.Contradiction != "":
		draft.Verdict = contradicted(evidence.Contradiction)
	case evidence.LacksSuccessfulCall && draft.lacksResult(result) && dec.needsResult():
		draft.Verdict = contradicted("it shows neither a result nor a tool's success")
		draft.endedLocally = true
	}
}

// judgeRejection leaves the decision to a user if a later reply may have had the work done after all.
func judgeRejection(draft *statusDraft, evidence *Evidence) v1alpha1.Verdict {
	verdict := v1alpha1.Verdict{Outcome: v1alpha1.VerdictApprovalRejected}
	if evidence.ProceedsAfterRejection || draft.proceedsAfterRejection() {
		verdict = contradicted("one question was rejected, and a later one wasn't")
	}

	verdict.AfterRejection = true
	return verdict
}

func (s *statusDraft) proceedsAfterRejection() bool {
	isRejected := func(question v1alpha1.Question) bool { return question.IsRejected() }
	isNotRejected := func(question v1alpha1.Question) bool { return !question.IsRejected() }

	first := slices.IndexFunc(s.Questions, isRejected)
	return first >= 0 && slices.ContainsFunc(s.Questions[first:], isNotRejected)
}

func contradicted(cause string) v1alpha1.Verdict {
	return v1alpha1.Verdict{Outcome: v1alpha1.VerdictExpectationNotMet, Message: cause}
}

// needsResult is false for a job that stores none, and for one whose restore has dropped the status: some agents
// return a result only in their first response.
func (dec jobDecision) needsResult() bool {
	knowsNoOutcome := dec.status.State == "" && dec.record.End == nil && dec.record.Predecessor().Phase == ""
	hasLostStatus := dec.record.IsFromBackup() && knowsNoOutcome
	return dec.spec.Output.Store != v1alpha1.OutputNone && !hasLostStatus
}
