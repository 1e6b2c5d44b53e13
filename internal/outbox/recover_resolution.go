// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file carries out spec.resolution. Done and Abandon end any Delegation whose message the agent may have. Adopt
// binds a task that a person has found for an Unknown message, and Resend sends that message once more.

// unknownLookupInterval is the time between lookups of an Unknown message, whose task may show up late.
const unknownLookupInterval = 10 * time.Minute

// findResolution returns spec.resolution if it applies to the Delegation as it is now; nil otherwise. A Resend is
// carried out only once, even if the message becomes Unknown again without another attempt.
func (dec *decision) findResolution() *v1alpha1.Resolution {
	want := dec.spec.Resolution
	if want == nil || dec.record.ExplainRefusedResolution(*want) != "" ||
		(want.Action == v1alpha1.ResolutionResend && dec.record.IsResendWanted()) {
		return nil
	}
	return want
}

// endOnRequest carries out Done or Abandon. It doesn't call the agent, which may be gone.
func (dec *decision) endOnRequest(want *v1alpha1.Resolution) Step {
	s, t := dec.newDraft(), textAbandoned
	if want.Action == v1alpha1.ResolutionDone {
		if step := dec.kind.markDone(s); step != nil {
			return step
		}
		t = textDone
	}
	if s.TaskID == "" {
		dec.recordAttempt(s)
		s.Delivery.State = v1alpha1.DeliveryOpen
	}
	dec.recordResolution(s, want)
	s.reportOwnEnd(dec.explainResolution(t, s))
	return dec.planUpdateWithOutcome(s)
}

// planResolution carries out Adopt or Resend for an Unknown message. While there is no resolution that applies, it
// looks the message up every unknownLookupInterval.
func (dec *decision) planResolution() Step {
	switch want := dec.findResolution(); {
	case want != nil && want.Action == v1alpha1.ResolutionAdopt:
		return dec.adoptTask(want)
	case want != nil && dec.kind.isWithdrawn():
		return dec.refuseResolution("the message, or the job that it replies to, was canceled, so it is never sent again")
	case want != nil:
		return dec.recordResend(want)
	}
	return cmp.Or(dec.reportOutdatedResolution(), dec.lookUpUnknown())
}

// reportOutdatedResolution writes why spec.resolution is ignored; nil if the status says so, or if it was carried out.
func (dec *decision) reportOutdatedResolution() Step {
	want := dec.spec.Resolution
	if want == nil || dec.record.IsCarriedOut(*want) {
		return nil
	}
	why := "spec.resolution is ignored: " + dec.record.ExplainRefusedResolution(*want)
	return dec.reportUnknown(dec.explain(textRefusedDecision, "why", why), nil)
}

func (dec *decision) lookUpUnknown() Step {
	calls := dec.listRecoveryCalls()
	if dec.Agent.Problem != nil || len(calls) == 0 {
		return Wait{}
	}
	r, step := dec.planCall(calls[0], func(r *CallResult) time.Time { return r.At.Add(unknownLookupInterval) })
	return cmp.Or[Step](step, r.untilNext)
}

// recordResend writes that a person wants one more attempt. That attempt has the next number, so a further one needs a
// further resolution.
func (dec *decision) recordResend(want *v1alpha1.Resolution) Step {
	s := dec.newDraft()
	dec.recordResolution(s, want)
	s.report(dec.explainResolution(textResending, s))
	return dec.planUpdate(s, Wait{})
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
		s.report(dec.explainResolution(textResending, s))
	} else if s.Phase == "" {
		s.report(dec.explainRecovery(""))
	}
	return dec.planUpdate(s, Wait{})
}

// adoptTask binds the task that a person has named, if its history has the message or the agent shows no history. At an
// agent that several namespaces share, the history must have the message, and a refusal doesn't reveal whether the task
// exists.
func (dec *decision) adoptTask(resolution *v1alpha1.Resolution) Step {
	if p := dec.Agent.Problem; p != nil {
		return dec.reportUnknown(p, Wait{})
	}
	fresh, step := dec.planCall(Call{Operation: wire.GetTask, TaskID: resolution.TaskID}, func(r *CallResult) time.Time {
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
	p := dec.explain(textCantPoll, "code", r.Code)
	return dec.reportUnknown(dec.explainFailedCall(r, p), fresh.untilNext)
}

// mayAdopt reports whether the task that a person has named can belong to the message.
func (dec *decision) mayAdopt(t *wire.Task) bool {
	if dec.record.IsReply() && t.ID != dec.envelope.TaskID {
		return false // a reply belongs to the job's task
	}
	if dec.findDifference(t) != "" && t.FindUserMessage(dec.envelope.MessageID).Content.Message != "" {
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
	return dec.planUpdate(s, ifUnchanged)
}

func (dec *decision) recordResolution(s *statusDraft, r *v1alpha1.Resolution) {
	s.Delivery.Resolution = &v1alpha1.ResolutionStatus{
		Action: r.Action, TaskID: r.TaskID, Attempt: r.Attempt, Time: *stampTime(dec.Now), Author: r.Author, Note: r.Note,
	}
}

// explainResolution fills in the author of the draft's resolution, and adds the note.
func (dec *decision) explainResolution(t text, s *statusDraft) *record.Report {
	p := dec.explain(t, "author", resolutionAuthor(s.Delivery.Resolution))
	if note := s.Delivery.Resolution.Note; note != "" {
		p.Message += ": " + note
	}
	return p
}

// resolutionAuthor returns the author of a resolution, for use in a sentence.
func resolutionAuthor(done *v1alpha1.ResolutionStatus) string {
	return cmp.Or(done.Author, "an unnamed user")
}

// planResend carries out a person's Resend. If the message was withdrawn since, it is only looked up.
func (dec *decision) planResend() Step {
	if dec.kind.isWithdrawn() {
		return dec.planRecovery()
	}
	return dec.planSend(resendAttempt)
}
