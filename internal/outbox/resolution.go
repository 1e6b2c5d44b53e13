// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file carries out spec.resolution, with which a person resolves an Unknown message: Adopt binds a task that the
// person has found, Resend sends the message once more, and Abandon gives it up.

// unknownLookupInterval is the time between lookups of an Unknown message, whose task may show up late.
const unknownLookupInterval = 10 * time.Minute

// awaitResolution carries out spec.resolution. While there is no new resolution, it looks the message up every
// unknownLookupInterval.
func (dec *decision) awaitResolution() Step {
	if dec.isResolutionNew() {
		return dec.carryOutResolution(dec.spec.Resolution)
	}
	calls := dec.listRecoveryCalls()
	if dec.Agent.Problem != nil || len(calls) == 0 {
		return Wait{}
	}
	r, step := dec.ask(calls[0], func(r *CallResult) time.Time { return r.At.Add(unknownLookupInterval) })
	return cmp.Or[Step](step, r.untilNext)
}

// isResolutionNew reports whether spec.resolution has yet to be carried out. The operator carries out a Resend once,
// whatever its outcome. To resend again, a person has to name the new attempt.
func (dec *decision) isResolutionNew() bool {
	want, done := dec.spec.Resolution, dec.status.Delivery.Resolution
	// An adoption changes nothing at the agent, so it is repeated if a restore has dropped the task from the status.
	if want == nil || done == nil || (done.Action == v1alpha1.ResolutionAdopt && done.Attempt == dec.attempt.Number) {
		return want != nil
	}
	isSameAttempt := want.Attempt == 0 || want.Attempt == done.Attempt
	return done.Action != want.Action || done.TaskID != want.TaskID || !isSameAttempt
}

// restoreResolution copies the resolution from the journal into the status, after a restore or after a crash between
// the two writes. Without it, a Resend would be carried out twice.
func (dec *decision) restoreResolution() Step {
	s := dec.newDraft()
	if s.Phase == "" { // the outcome of the attempt was lost with the status
		dec.recordAttempt(s)
		s.Delivery.State = v1alpha1.DeliveryOpen
	}
	if done := s.Delivery.Resolution; done.Action == v1alpha1.ResolutionResend && done.Attempt == dec.attempt.Number {
		s.report(dec.explain(textResending, "author", resolutionAuthor(done)))
	} else if s.Phase == "" {
		s.report(dec.explainRecovery(""))
	}
	return dec.updateStatus(s, Wait{})
}

// isAboutLatestAttempt reports whether a resolution applies to the latest attempt. After a retry the resolution has to
// name the attempt, since the spec may still have a resolution of an earlier message that was never carried out.
func (dec *decision) isAboutLatestAttempt(r *v1alpha1.Resolution) bool {
	return r.Attempt == dec.attempt.Number || (r.Attempt == 0 && dec.retry.EarlierAttempts == 0)
}

// carryOutResolution carries out Abandon, Resend or Adopt, or writes why it refuses the resolution.
func (dec *decision) carryOutResolution(r *v1alpha1.Resolution) Step {
	switch {
	case dec.isAboutLatestAttempt(r):
	case r.Attempt == 0:
		return dec.refuseResolution("spec.resolution names no attempt, so it may be about the message before the retry")
	default:
		return dec.refuseResolution(
			fmt.Sprintf("spec.resolution is about attempt %d, and the latest is %d", r.Attempt, dec.attempt.Number))
	}
	s := dec.newDraft()
	switch r.Action {
	case v1alpha1.ResolutionAbandon:
		dec.recordResolution(s, r)
		s.report(dec.explain(textAbandoned, "author", resolutionAuthor(s.Delivery.Resolution)))
		return dec.updateStatus(s, Wait{})
	case v1alpha1.ResolutionResend:
		if dec.kind.isWithdrawn() && !dec.own.IsUnsent() {
			return dec.refuseResolution("the message, or the job that it replies to, was canceled, so it is never sent again")
		}
		dec.recordResolution(s, r)
		s.report(dec.explain(textResending, "author", resolutionAuthor(s.Delivery.Resolution)))
		return dec.updateStatus(s, Wait{})
	}
	return dec.adoptTask(r)
}

// adoptTask binds the task that a person has named, if its history has the message or the agent shows no history. At an
// agent that several namespaces share, the history must have the message, and a refusal doesn't reveal whether the task
// exists.
func (dec *decision) adoptTask(resolution *v1alpha1.Resolution) Step {
	if p := dec.Agent.Problem; p != nil {
		return dec.reportUnknown(p, Wait{})
	}
	fresh, step := dec.ask(Call{Operation: wire.GetTask, TaskID: resolution.TaskID}, func(r *CallResult) time.Time {
		switch isNewSpec := dec.status.ObservedGeneration != dec.Delegation.Generation; {
		case r.Outcome == wire.Accepted, isNewSpec && r.isFromEarlierPass:
			return dec.inEachPass(r)
		case r.isDefiniteResponse():
			return r.At.Add(unknownLookupInterval)
		}
		return withGrowingPauses(r)
	})
	r := fresh.CallResult
	switch {
	case step != nil:
		return step
	case r.Outcome == wire.Accepted && dec.Body.IsMissing:
		return BuildMessage{} // the task has to be compared with the message
	case r.Outcome == wire.Accepted && dec.mayAdopt(r.Task):
		s := dec.newDraft()
		dec.recordResolution(s, resolution)
		s.RecoveredBy = v1alpha1.RecoveredByResolution
		return dec.kind.bindTask(s, r)
	case dec.isShared() && r.isDefiniteResponse():
		return dec.refuseResolution(
			fmt.Sprintf("the agent shows no task %s that has message %s", resolution.TaskID, dec.envelope.MessageID))
	case r.Outcome == wire.Accepted:
		return dec.refuseResolution(fmt.Sprintf("task %s doesn't have message %s", resolution.TaskID, dec.envelope.MessageID))
	case r.Outcome == wire.Absent || r.Outcome == wire.Refused:
		return dec.refuseResolution(fmt.Sprintf("the agent doesn't show task %s (%s)", resolution.TaskID, r.Code))
	}
	p := dec.explain(textCantPoll, "task", resolution.TaskID, "code", r.Code)
	return dec.reportUnknown(dec.explainFailedCall(r, p), fresh.untilNext)
}

// mayAdopt reports whether the task that a person has named can belong to the message.
func (dec *decision) mayAdopt(t *wire.Task) bool {
	if dec.own.IsReply() && t.ID != dec.envelope.TaskID {
		return false // a reply belongs to the job's task
	}
	if difference, _ := dec.compareWithMessage(t); difference != "" &&
		t.FindUserMessage(dec.envelope.MessageID).Content.Message != "" {
		return false // a person may overrule a comparison of the text, but not one of the digests
	}
	return slices.Contains(t.History, dec.envelope.MessageID) ||
		(len(t.History)+len(t.OtherTasksHistory) == 0 && !dec.isShared())
}

// refuseResolution writes why spec.resolution isn't carried out. The message stays Unknown, and the person may correct
// the resolution.
func (dec *decision) refuseResolution(why string) Step {
	return dec.reportUnknown(dec.explain(textRefusedDecision, "why", why), Wait{})
}

func (dec *decision) reportUnknown(p *record.Report, ifUnchanged Step) Step {
	s := dec.newDraft()
	s.report(inPhase(p, v1alpha1.PhaseUnknown))
	return dec.updateStatus(s, ifUnchanged)
}

func (dec *decision) recordResolution(s *statusDraft, r *v1alpha1.Resolution) {
	s.Delivery.Resolution = &v1alpha1.ResolutionStatus{
		Action: r.Action, TaskID: r.TaskID, Attempt: dec.attempt.Number,
		Time: *stampTime(dec.Now), Author: r.Author,
	}
}

// resolutionAuthor returns the author of a resolution, for use in a sentence.
func resolutionAuthor(done *v1alpha1.ResolutionStatus) string {
	return cmp.Or(done.Author, "an unnamed user")
}

// resendOnRequest carries out a person's Resend. If the message was withdrawn since, it is only looked up.
func (dec *decision) resendOnRequest() Step {
	if dec.kind.isWithdrawn() {
		return dec.recoverOpenAttempt()
	}
	return dec.send(resendAttempt)
}
