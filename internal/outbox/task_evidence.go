// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/outbox/text"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file weighs the evidence of a job's work once its task has ended. The response is gone after the reconcile, so
// the conclusion is kept in status.delivery.lastError, from which later decisions read it. The journal doesn't record
// the conclusion, so the task is checked again after a restore without the status.
//
//	the task   the evidence                                       the reason
//	completes  meets spec.expect                                  Completed
//	completes  doesn't, after a rejection; no expected tool ran   ApprovalRejected
//	completes  doesn't                                            ExpectationNotMet
//	fails      shows that an expected tool ran, or can't be read  FailedAfterWork
//	fails      doesn't                                            Failed, to which spec.retry applies

// verdictOf returns the verdict of a response, which is nil if it is lost. What wasn't judged proves nothing.
func (dec jobDecision) verdictOf(result *CallResult) *Verdict {
	if result != nil && result.Verdict.IsFor(dec.Delegation) {
		return result.Verdict
	}
	return &Verdict{Partial: true, Unmet: "its results couldn't be read"}
}

// applyTools lists the tools of a task that has ended, and records whether it has failed after its work. It keeps what
// an earlier response has shown, because the agent may since have dropped the task's history.
func (dec jobDecision) applyTools(draft *statusDraft, verdict *Verdict) {
	if len(verdict.Tools) > 0 {
		draft.Tools = verdict.Tools
	}

	if draft.hasFailed() && !draft.hasFailedAfterWork() {
		draft.Delivery.LastError = dec.checkWorkBeforeFailure(draft, verdict)
	}
}

// checkWorkBeforeFailure returns the error for a failed task whose retry may repeat an expected tool, or the zero
// value.
func (dec jobDecision) checkWorkBeforeFailure(draft *statusDraft, verdict *Verdict) v1alpha1.DeliveryError {
	expected := dec.expectedTools()
	succeeded := dec.succeededExpectedTool(draft)

	var work string
	switch {
	case succeeded != "":
		work = succeeded + " succeeded"
	case verdict.MatchedError != "":
		work = verdict.MatchedError + " returned the expected result"
	case verdict.Partial && len(expected) > 0:
		work = expected[0].Name + " may have run"
	default:
		return v1alpha1.DeliveryError{}
	}
	return v1alpha1.DeliveryError{Code: wire.CodeFailedAfterWork, Message: shorten(work)}
}

// checkExpectation returns the error for a report of success that doesn't meet spec.expect, or the zero value.
func (dec jobDecision) checkExpectation(draft *statusDraft, verdict *Verdict) v1alpha1.DeliveryError {
	reply := dec.latestReply(draft, verdict)
	unmet := cmp.Or(verdict.Unmet, dec.checkNamesAfter(reply))
	if unmet == "" {
		return v1alpha1.DeliveryError{}
	}

	code := wire.CodeExpectationNotMet
	if reply == wire.Rejects && !verdict.Partial && dec.succeededExpectedTool(draft) == "" {
		code = wire.CodeApprovalRejected
	}
	return v1alpha1.DeliveryError{Code: code, Message: shorten(unmet)}
}

// checkNamesAfter returns why a tool's name alone is no evidence after the given reply, or "" if it is. A tool that
// asks for its own approval reports a rejection like any other result.
func (dec jobDecision) checkNamesAfter(reply wire.Intent) string {
	if reply == wire.Proceeds || !slices.ContainsFunc(dec.expectedTools(), v1alpha1.ExpectedTool.IsNameOnly) {
		return ""
	}

	if reply == wire.Rejects {
		return "a tool's name alone is no evidence after a rejection"
	}
	return "a tool's name alone is no evidence, because the task may have had a rejection that its history doesn't show"
}

// latestReply returns the intent of the task's latest reply: Proceeds if there was none, and "" if that isn't known.
// The status lacks the replies from before a receipt, a restore or a rebuild.
func (dec jobDecision) latestReply(draft *statusDraft, verdict *Verdict) wire.Intent {
	if draft.rejectingReply() != nil || verdict.LatestReply == wire.Rejects {
		return wire.Rejects
	}

	question := draft.LatestQuestion()
	sawNoQuestion := question == nil && !dec.record.HasMissedTaskStart()
	sawReply := question != nil && question.IsReplied()
	if sawNoQuestion || sawReply {
		return wire.Proceeds
	}
	return verdict.LatestReply
}

// rejectingReply returns the reply that has rejected the task's latest question, or nil.
func (s *statusDraft) rejectingReply() *v1alpha1.Reply {
	question := s.LatestQuestion()
	if question == nil || !question.IsReplied() || !question.Reply.Rejection {
		return nil
	}
	return question.Reply
}

func (dec jobDecision) expectedTools() []v1alpha1.ExpectedTool {
	if dec.spec.Expect == nil {
		return nil
	}
	return dec.spec.Expect.Tools
}

// timesExpected returns how many entries of spec.expect.tools name a tool.
func (dec jobDecision) timesExpected(name string) int32 {
	var times int32
	for _, tool := range dec.expectedTools() {
		if tool.Name == name {
			times++
		}
	}
	return times
}

// succeededExpectedTool returns the name of the first expected tool that has succeeded, or "" if there is none.
func (dec jobDecision) succeededExpectedTool(draft *statusDraft) string {
	for _, tool := range draft.Tools {
		if tool.Succeeded > 0 && dec.timesExpected(tool.Name) > 0 {
			return tool.Name
		}
	}
	return ""
}

// describeRepeatedTool names the first expected tool that has succeeded more often than spec.expect lists it. It
// returns "" if there is none.
func (dec jobDecision) describeRepeatedTool(draft *statusDraft) string {
	for _, tool := range draft.Tools {
		if times := dec.timesExpected(tool.Name); times > 0 && tool.Succeeded > times {
			return fmt.Sprintf("%s ran %d times", tool.Name, tool.Succeeded)
		}
	}
	return ""
}

// explainVerdict builds the report for the conclusion that the draft records, or returns nil if it records none.
func (dec jobDecision) explainVerdict(draft *statusDraft) *record.Report {
	conclusion := draft.Delivery.LastError
	rejection := draft.rejectingReply()

	reply := "a reply"
	if rejection != nil {
		reply = "reply " + rejection.Name
	}

	switch conclusion.Code {
	case wire.CodeFailedAfterWork:
		return dec.explain(text.FailedAfterWork, "work", conclusion.Message, "state", explainState(draft).Message)
	case wire.CodeApprovalRejected:
		return dec.explain(text.ApprovalRejected, "reply", reply)
	case wire.CodeExpectationNotMet:
		if tool := dec.succeededExpectedTool(draft); tool != "" && rejection != nil {
			return dec.explain(text.RejectedAfterWork, "reply", reply, "tool", tool, "cause", conclusion.Message)
		}
		return dec.explain(text.ExpectationNotMet, "cause", conclusion.Message)
	default:
		return nil
	}
}
