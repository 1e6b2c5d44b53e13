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
)

// A person decides about an Unknown message with spec.resolution: adopt a task, send once more, or leave it.

// awaitDecision carries out a person's decision. Without one, it looks the message up from time to time.
func (c *decision) awaitDecision() Step {
	if c.isDecisionNew() {
		return c.carryOutDecision(c.spec.Resolution)
	}
	calls := c.listRecoveryCalls()
	if c.Agent.Problem != nil || len(calls) == 0 {
		return Wait{}
	}
	call := calls[0]
	if r := c.Calls[call.Key()]; r != nil && c.Now.Before(r.At.Add(unknownLookupInterval)) {
		return Wait{Until: r.At.Add(unknownLookupInterval)}
	}
	return call
}

// isDecisionNew reports whether spec.resolution wasn't carried out yet. A Resend is carried out once, whatever its
// outcome: the next one names the attempt that it is about.
func (c *decision) isDecisionNew() bool {
	want, done := c.spec.Resolution, c.status.Delivery.Resolution
	// An adoption changes nothing at the agent, so it is repeated if a restore has dropped the task from the status.
	if want == nil || done == nil || (done.Action == v1alpha1.ResolutionAdopt && done.Attempt == c.attempt.Number) {
		return want != nil
	}
	isSameAttempt := want.Attempt == 0 || want.Attempt == done.Attempt
	return done.Action != want.Action || done.TaskID != want.TaskID || !isSameAttempt
}

// restoreDecision copies the resolution that the journal has into the status, after a crash between the two writes or a
// restore. So a Resend is carried out once.
func (c *decision) restoreDecision() Step {
	s := c.newDraft()
	if s.Phase == "" { // the outcome of the attempt was lost with the status
		c.copyJournal(s)
		s.Delivery.State = v1alpha1.DeliveryOpen
	}
	if done := s.Delivery.Resolution; done.Action == v1alpha1.ResolutionResend && done.Attempt == c.attempt.Number {
		s.report(c.explain(textResending, "author", nameDecider(done)))
	} else if s.Phase == "" {
		s.report(c.explainRecovery(""))
	}
	return c.update(s, Wait{})
}

// isResendWanted reports whether a person decided to send the message of the latest attempt once more.
func (c *decision) isResendWanted() bool {
	done := c.status.Delivery.Resolution
	return done != nil && done.Action == v1alpha1.ResolutionResend && done.Attempt == c.attempt.Number
}

// isAboutLatestAttempt reports whether a decision applies. After a retry it has to name the attempt, since the spec may
// still have a decision about an earlier message that a lookup made needless.
func (c *decision) isAboutLatestAttempt(r *v1alpha1.Resolution) bool {
	return r.Attempt == c.attempt.Number || (r.Attempt == 0 && c.retry.EarlierAttempts == 0)
}

func (c *decision) carryOutDecision(r *v1alpha1.Resolution) Step {
	switch {
	case c.lacksDecider(r):
		return c.refuseDecision("the RemoteAgent has spec.fourEyes, and spec.resolution has no author")
	case c.isAboutLatestAttempt(r):
	case r.Attempt == 0:
		return c.refuseDecision("spec.resolution names no attempt, so it may be about the message before the retry")
	default:
		return c.refuseDecision(
			fmt.Sprintf("spec.resolution is about attempt %d, and the latest is %d", r.Attempt, c.attempt.Number))
	}
	s := c.newDraft()
	switch r.Action {
	case v1alpha1.ResolutionAbandon:
		c.recordDecision(s, r)
		s.report(c.explain(textAbandoned, "author", nameDecider(s.Delivery.Resolution)))
		return c.update(s, Wait{})
	case v1alpha1.ResolutionResend:
		if c.isWithdrawn() && !c.isUnsent() {
			return c.refuseDecision("the message, or the job that it replies to, was canceled, so it is never sent again")
		}
		c.recordDecision(s, r)
		s.report(c.explain(textResending, "author", nameDecider(s.Delivery.Resolution)))
		return c.update(s, Wait{})
	}
	return c.adoptTask(r)
}

// adoptTask binds the task that a person named, if its history has the message or the agent shows no history. If
// namespaces share the agent, the history has to have it, and nothing else of the task is shown.
func (c *decision) adoptTask(resolution *v1alpha1.Resolution) Step {
	if p := c.Agent.Problem; p != nil {
		return c.reportUnknown(p, Wait{})
	}
	call := Call{Operation: GetTask, TaskID: resolution.TaskID}
	r := c.Calls[call.Key()]
	switch {
	case r == nil, r.Outcome == wire.Accepted && r.Task == nil:
		return call
	case r.isOld:
		next := r.At.Add(lookupInterval(r.At.Sub(r.Since)))
		if r.isResponse() {
			next = r.At.Add(unknownLookupInterval)
		}
		if isSameDecision := c.status.ObservedGeneration == c.Delegation.Generation; isSameDecision && c.Now.Before(next) {
			return Wait{Until: next}
		}
		return call
	case r.Outcome == wire.Accepted && c.Body.IsMissing:
		return BuildMessage{} // the task is compared with the message
	case r.Outcome == wire.Accepted && c.mayAdopt(r.Task):
		s := c.newDraft()
		c.recordDecision(s, resolution)
		s.RecoveredBy = v1alpha1.RecoveredByResolution
		return c.bindTask(s, r)
	case c.isShared() && r.isResponse():
		return c.refuseDecision(
			fmt.Sprintf("the agent shows no task %s that has message %s", resolution.TaskID, c.envelope.MessageID))
	case r.Outcome == wire.Accepted:
		return c.refuseDecision(fmt.Sprintf("task %s doesn't have message %s", resolution.TaskID, c.envelope.MessageID))
	case r.Outcome == wire.Absent || r.Outcome == wire.Refused:
		return c.refuseDecision(fmt.Sprintf("the agent doesn't show task %s (%s)", resolution.TaskID, r.Code))
	}
	if next := r.At.Add(lookupInterval(r.At.Sub(r.Since))); c.Now.Before(next) {
		p := c.explain(textCantPoll, "task", resolution.TaskID, "code", r.Code)
		return c.reportUnknown(c.explainFailedCall(r, p), Wait{Until: next})
	}
	return call
}

func (c *decision) mayAdopt(t *wire.Task) bool {
	if c.spec.Continues != nil && t.ID != c.envelope.TaskID {
		return false // a reply belongs to the job's task
	}
	if difference, _ := c.compare(t); difference != "" && t.FindUserMessage(c.envelope.MessageID).Content.Message != "" {
		return false // a person may overrule a comparison of the text, but not one of the digests
	}
	return slices.Contains(t.History, c.envelope.MessageID) || (len(t.History)+len(t.Cited) == 0 && !c.isShared())
}

// refuseDecision leaves the message Unknown. The decision isn't on record and may be corrected.
func (c *decision) refuseDecision(why string) Step {
	return c.reportUnknown(c.explain(textRefusedDecision, "why", why), Wait{})
}

func (c *decision) reportUnknown(p *Problem, ifUnchanged Step) Step {
	s := c.newDraft()
	s.report(&Problem{Reason: p.Reason, Message: p.Message, Phase: v1alpha1.PhaseUnknown})
	return c.update(s, ifUnchanged)
}

func (c *decision) recordDecision(s *draft, r *v1alpha1.Resolution) {
	s.Delivery.Resolution = &v1alpha1.ResolutionStatus{
		Action: r.Action, TaskID: r.TaskID, Attempt: c.attempt.Number,
		Time: *stampTime(c.Now), Author: r.Author,
	}
}

// nameDecider returns who has decided, for a sentence.
func nameDecider(done *v1alpha1.ResolutionStatus) string {
	return cmp.Or(done.Author, "an unnamed user")
}

// sendRequestedCopy sends one more copy of a message that the agent may have, because its owner or a person wants it. A
// copy of a reply is one more reply, so its question has to be open.
func (c *decision) sendRequestedCopy() Step {
	if step := c.lookUpOnce(c.listRecoveryCalls()); step != nil {
		return step
	}
	job := c.Related.Job
	if job == nil || hasTaskEnded(job) {
		return c.sendNextAttempt()
	}
	if c.isQuestionClosed() {
		return c.withholdCopy()
	}
	if p := c.checkQuestion(); p != nil {
		return c.noteAttempt(p, Wait{Until: c.capAtDeadline(time.Time{})})
	}
	if step := c.claim(); step != nil {
		return step
	}
	return c.sendNextAttempt()
}
