// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// This file writes what calls proved about the delivery of a message. A new outcome is added in recordOutcome.

// findAcceptance returns the result that shows that the agent accepted the message; nil if none does or it is bound.
func (c *decision) findAcceptance() *Result {
	if c.status.TaskID != "" {
		return nil
	}
	sent, listed := c.Calls[CallKey{Operation: SendMessage}], c.Calls[CallKey{Operation: ListTasks}]
	polled := c.Calls[CallKey{GetTask, c.envelope.TaskID}]
	switch {
	case sent != nil && (sent.Task != nil || sent.Reply != nil) && sent.Outcome == Accepted:
		return sent
	case c.hasForeignIDs:
		return nil // what was found may belong to another namespace
	case listed != nil && listed.Task != nil:
		return listed
	case polled != nil && polled.Task != nil && c.envelope.TaskID != "" &&
		slices.Contains(polled.Task.History, c.envelope.MessageID) && !c.awaitsResponse(polled.Task):
		return polled
	}
	return nil
}

// bind writes the agent's task or direct response. If the task has ended already, this is the last write.
func (c *decision) bind(r *Result) Step {
	s := c.newDraft()
	switch {
	case r.Operation != SendMessage:
		s.RecoveredBy = v1alpha1.RecoveredByLookup
	case c.status.Resolution != nil && c.status.Resolution.Attempt > c.retry.EarlierAttempts:
		s.RecoveredBy = v1alpha1.RecoveredByResolution
	case !c.allFailed(r.Attempt.Number - 1):
		s.RecoveredBy = v1alpha1.RecoveredByReplay
	}
	if r.Operation == GetTask && c.status.RecoveredBy == "" && c.mayLackAttempt() {
		return c.update(s, nil) // this write conflicts if the reply is out of date, which a write of the job wouldn't
	}
	if r.Task != nil || c.spec.Continues != nil {
		return c.bindTask(s, r)
	}
	c.copyJournal(s)
	s.LastError, s.StartTime, s.ContextID, s.Reply = "", stampTime(c.Now), c.envelope.ContextID, *r.Reply
	const message = "the agent responded without a task"
	s.setDelivery(v1alpha1.DeliveryAccepted, v1alpha1.ReasonReplied, message)
	s.report(&Problem{Reason: v1alpha1.ReasonReplied, Phase: v1alpha1.PhaseCompleted, Message: message})
	return c.updateWith(s, r)
}

// bindTask binds the task until a retry. Others that the agent made of the same message are canceled.
func (c *decision) bindTask(s *draft, r *Result) Step {
	if c.spec.Continues != nil {
		return c.completeReply(s, r)
	}
	c.copyJournal(s)
	s.LastError, s.StartTime, s.NextAttemptTime = "", stampTime(c.Now), nil
	s.TaskID, s.ContextID = r.Task.ID, cmp.Or(r.Task.ContextID, c.envelope.ContextID)
	for _, other := range r.Others {
		s.addDuplicate(other)
	}
	if c.attempt == nil {
		s.setDelivery(v1alpha1.DeliveryAccepted, "Found", fmt.Sprintf(
			"the agent had message %s with task %s before this Delegation sent anything. "+
				"The content of that message wasn't compared", c.envelope.MessageID, r.Task.ID))
	} else {
		s.setDelivery(v1alpha1.DeliveryAccepted, "Bound", "the message is with task "+r.Task.ID)
	}
	return c.applyTask(s, r)
}

// allFailed reports whether it is on record that the agent accepted none of this retry's attempts up to a number. An
// attempt that is in the journal and not in the status has no known outcome.
func (c *decision) allFailed(number int32) bool {
	return number <= c.retry.EarlierAttempts || (c.status.Attempts >= number && c.status.Delivery.Failed())
}

// recordOutcome writes what this process's SendMessage proved, unless the agent accepted the message or the status has
// it already. Then it returns nil.
//
// An outcome speaks for its own attempt only. If two processes journal an attempt of the same number, one write fails.
// This proves nothing about the other one's attempt. While an earlier attempt is open, the message stays open.
func (c *decision) recordOutcome() Step {
	r := c.Calls[CallKey{Operation: SendMessage}]
	if r == nil || c.attempt == nil || c.status.TaskID != "" || c.attempt.Holder != c.Self ||
		r.Attempt.Number != c.attempt.Number || !r.Attempt.Started.Equal(c.attempt.Started) {
		return nil
	}
	// Another manager may have written that this attempt is open, since it can't see the response. A definite outcome
	// replaces that. But an Unknown message stays as it is, since a person may have acted on it.
	isDefinite := r.Outcome != Ambiguous || r.Reason == v1alpha1.ReasonForeignTask
	isOpen := c.status.Delivery == v1alpha1.DeliveryOpen && c.status.Phase != v1alpha1.PhaseUnknown
	if c.status.Attempts >= r.Attempt.Number && (!isOpen || !isDefinite) {
		return nil
	}
	s, earlierFailed := c.newDraft(), c.allFailed(r.Attempt.Number-1)
	c.copyJournal(s)
	s.LastError = c.describeError(r)
	switch {
	case r.Outcome == Refused:
		c.recordRefusal(s, r, earlierFailed)
	case r.Outcome == InProgress:
		s.setDelivery(v1alpha1.DeliveryInProgress, v1alpha1.ReasonInProgress,
			"the agent is working on the first copy of the message")
		c.planNextAttempt(s, r, firstBackoff, maxBackoff)
		s.report(c.explain(textInProgress))
	case r.Outcome == Unresolved:
		s.setDelivery(v1alpha1.DeliveryCopyUnresolved, v1alpha1.ReasonCopyUnresolved,
			"the agent had the message and doesn't know what became of it")
		s.report(c.explain(textCopyLost))
	case earlierFailed && r.Outcome == Unauthorized:
		s.setDelivery(v1alpha1.DeliveryFailed, v1alpha1.ReasonAuthenticationFailed,
			"the agent doesn't accept the operator's credentials")
		c.planNextAttempt(s, r, firstAuthBackoff, maxAuthBackoff)
		s.report(c.explainCredentials(r))
	case earlierFailed && r.Outcome == WrongEndpoint:
		s.setDelivery(v1alpha1.DeliveryWrongEndpoint, v1alpha1.ReasonWrongEndpoint, "the agent did not act on the message")
		s.report(c.explainCorrection(r.Detail))
	case earlierFailed && r.Outcome == NotSent:
		s.setDelivery(v1alpha1.DeliveryFailed, r.Reason, "the message did not reach the agent")
		c.planNextAttempt(s, r, firstBackoff, maxBackoff)
		s.report(c.explainNotReached(r))
	default:
		s.setDelivery(v1alpha1.DeliveryOpen, v1alpha1.ReasonRecovering, "the outcome of an attempt isn't known")
		if r.Reason == v1alpha1.ReasonForeignTask {
			s.setDelivery(v1alpha1.DeliveryOtherTask, r.Reason, "the agent may have the message: "+r.Detail)
		}
		if c.canSendCopy() {
			c.planNextAttempt(s, r, firstBackoff, maxBackoff)
		}
		s.report(c.explainRecovery())
	}
	return c.updateOutcome(s)
}

// recordRefusal writes what a refusal proved. If the message is a reply, this depends on the task that it continues.
func (c *decision) recordRefusal(s *draft, r *Result, earlierFailed bool) {
	failed := v1alpha1.DeliveryFailed
	if !earlierFailed {
		failed = v1alpha1.DeliveryCopyRefused
	}
	isReply := c.spec.Continues != nil && r.Task != nil
	switch {
	case isReply && r.Task.State.Terminal(): // agents name this error differently, so the task decides
		s.setDelivery(failed, v1alpha1.ReasonTaskTerminal, "the agent refused the message")
		target := c.spec.Continues.Name
		s.report(c.explain(textTaskEnded, "task", c.envelope.TaskID, "state", string(r.Task.State), "target", target))
	case isReply && c.isBusy(r):
		if !earlierFailed {
			failed = v1alpha1.DeliveryOpen
		}
		s.setDelivery(failed, v1alpha1.ReasonTaskBusy, "the agent accepts no message for the task now")
		c.planNextAttempt(s, r, firstBackoff, maxBackoff)
		p := c.explain(textTaskBusy, "task", c.envelope.TaskID, "reason", r.Reason)
		if !earlierFailed {
			p.Phase = v1alpha1.PhaseSending
		}
		s.report(p)
	case !earlierFailed && r.Reason != v1alpha1.ReasonDigestMismatch:
		s.setDelivery(failed, v1alpha1.ReasonCopyRefused,
			"the agent refused a copy of the message, and may have accepted an earlier one")
		s.report(c.explain(textCopyRefused, "reason", r.Reason))
	default:
		s.setDelivery(failed, r.Reason, "the agent refused the message")
		s.report(c.explain(textRefused, "detail", r.Detail).withReason(r.Reason))
	}
}

// maxBusyAttempts is how many attempts an agent gets to accept a reply that its task waits for: about five minutes.
const maxBusyAttempts = 16

// isBusy reports whether a reply was refused because the agent was working. A task may ask a moment before it accepts
// replies. An agent that still refuses after many attempts has refused the message.
func (c *decision) isBusy(r *Result) bool {
	return !r.Task.State.Interrupted() || r.Attempt.Number < maxBusyAttempts
}

// recordNotFound writes that the agent accepted none of the attempts, so that the message may be sent again. An agent
// that deduplicates and lost track of the message accepts no further copy. Then this is the end.
func (c *decision) recordNotFound(why string) Step {
	s := c.newDraft()
	c.copyJournal(s)
	if c.status.Delivery == v1alpha1.DeliveryCopyUnresolved {
		s.setDelivery(v1alpha1.DeliveryFailed, v1alpha1.ReasonCopyUnresolved, why)
		s.report(c.explain(textCopyUnresolved, "message", c.envelope.MessageID))
		return c.update(s, Wait{})
	}
	s.setDelivery(v1alpha1.DeliveryNotFound, v1alpha1.ReasonNotSent, why)
	s.report(c.explain(textNeverArrived))
	return c.update(s, Wait{})
}

// planNextAttempt sets the time of the next attempt, which is at least what the agent asked for.
func (c *decision) planNextAttempt(s *draft, r *Result, first, limit time.Duration) {
	wait := max(c.backoff(first, limit), min(r.RetryAfter, maxRetryAfter))
	s.NextAttemptTime = stampTime(r.At.Add(wait + time.Second - 1))
}

// describeError returns status.lastError. Other namespaces get only the reason of a failure on the way to the agent,
// since the detail names addresses and objects of the RemoteAgent's owner.
func (c *decision) describeError(r *Result) string {
	if r.Outcome != Refused && c.Delegation.UsesForeignAgent() {
		return r.Reason
	}
	return r.Detail
}

// explainNotReached says why a message didn't reach the agent. Only the RemoteAgent's namespace gets the detail.
func (c *decision) explainNotReached(r *Result) *Problem {
	t, detail := textNotReached, ""
	if !c.Delegation.UsesForeignAgent() {
		if r.Detail != "" {
			detail = " (" + r.Detail + ")"
		}
		switch r.Reason {
		case v1alpha1.ReasonNameNotResolved, v1alpha1.ReasonConnectionFailed, v1alpha1.ReasonEndpointNotFound:
			t = textNotReachedURL
		}
	}
	return c.explain(t, "detail", detail).withReason(r.Reason)
}

func (c *decision) explainRecovery() *Problem {
	return c.explain(textRecovering, "attempt", fmt.Sprint(c.attempt.Number), "how", c.describeRecovery())
}

// describeRecovery says how the operator finds out the outcome of an attempt.
func (c *decision) describeRecovery() string {
	switch {
	case c.canSendCopy():
		return "the identical message is sent again"
	case c.envelope.TaskID != "":
		return "the operator polls the task that the message continues"
	case !c.canLookUp() && !c.canEncode():
		return "the agent can't be asked, and only a newer manager can send the message again"
	case !c.canLookUp():
		return "the agent can't be asked, and the message is never sent again automatically. It becomes Unknown at " +
			c.attempt.Deadline.UTC().Format(time.RFC3339) + " unless the response comes"
	}
	return "the operator looks the message up among the agent's tasks"
}

// copyJournal copies the latest attempt into the status.
func (c *decision) copyJournal(s *draft) {
	if c.attempt == nil {
		return
	}
	s.Attempts = max(s.Attempts, c.attempt.Number)
	s.BodyDigest = c.attempt.Body
	s.FirstAttemptTime = stampTime(c.attempt.First)
	s.LastAttemptTime = stampTime(c.attempt.Started)
	s.NextAttemptTime = nil
}

// hold writes why a message that the agent certainly doesn't have isn't sent. A final phase ends the Delegation.
func (c *decision) hold(p *Problem, ifUnchanged Step) Step {
	s := c.newDraft()
	if c.attempt == nil {
		s.NextAttemptTime = nil
	}
	message := "the agent has not accepted the message"
	if p.Phase.Finished() {
		message = "the agent accepted no attempt"
	}
	if s.Delivery != v1alpha1.DeliveryWrongEndpoint || p.Phase.Finished() {
		s.setDelivery(s.Delivery, p.Reason, message)
	}
	s.report(&Problem{Reason: p.Reason, Message: p.Message, Phase: cmp.Or(p.Phase, v1alpha1.PhasePending)})
	return c.update(s, ifUnchanged)
}

// holdOrWait is hold for a problem that may only show after a time.
func (c *decision) holdOrWait(p *Problem, until time.Time) Step {
	if p == nil {
		return Wait{Until: until}
	}
	return c.hold(p, Wait{})
}

// holdAttempt writes why a message isn't sent again.
func (c *decision) holdAttempt(p *Problem) Step {
	wait := Wait{Until: c.capAtDeadline(time.Time{})}
	switch {
	case p.Transient:
		return wait
	case c.allFailed(c.attempt.Number):
		return c.hold(p, c.waitForDeadline())
	}
	return c.noteAttempt(p, wait)
}

// noteRecovery writes that the outcome of the latest attempt is being found out.
func (c *decision) noteRecovery(ifUnchanged Step) Step {
	return c.noteAttempt(c.explainRecovery(), ifUnchanged)
}

// noteAttempt writes the state of a message that the agent may have.
func (c *decision) noteAttempt(p *Problem, ifUnchanged Step) Step {
	s := c.newDraft()
	planned, hasRecord := s.NextAttemptTime, s.Attempts >= c.attempt.Number
	isOpen := c.status.Delivery.Open() || c.allFailed(c.attempt.Number)
	c.copyJournal(s)
	if hasRecord {
		s.NextAttemptTime = planned
	}
	if !isOpen {
		s.setDelivery(v1alpha1.DeliveryOpen, v1alpha1.ReasonRecovering, "the outcome of an attempt isn't known")
	}
	s.report(&Problem{Reason: p.Reason, Message: p.Message, Phase: v1alpha1.PhaseSending})
	return c.update(s, ifUnchanged)
}
