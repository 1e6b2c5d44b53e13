// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
)

// This file writes what calls proved about the delivery of a message. A new outcome is added in recordOutcome.

// findAcceptance returns the result that shows that the agent accepted the message; nil if none does or it is bound.
func (c *decision) findAcceptance() *Result {
	if c.status.TaskID != "" || c.status.IsFinished() {
		return nil
	}
	sent, listed := c.Calls[CallKey{Operation: SendMessage}], c.findLookupMatch()
	polled := c.Calls[CallKey{GetTask, c.envelope.TaskID}]
	switch {
	case sent != nil && (sent.Task != nil || sent.Response != nil) && sent.Outcome == wire.Accepted:
		return sent
	case c.hasForeignIDs:
		return nil // what was found may belong to another namespace
	case listed != nil:
		return listed
	case polled != nil && polled.Task != nil && c.envelope.TaskID != "" &&
		slices.Contains(polled.Task.History, c.envelope.MessageID) && !c.awaitsResponse(polled.Task):
		return polled
	}
	return nil
}

// bind writes the agent's task or direct response. If the task has ended already, this is the last write.
func (c *decision) bind(r *Result) Step {
	if r.StoreError != "" && r.Operation == SendMessage && (r.Task == nil || c.spec.Continues != nil) {
		return c.awaitStorage(r)
	}
	s := c.newDraft()
	switch {
	case r.Operation != SendMessage:
		s.RecoveredBy = v1alpha1.RecoveredByLookup
	case c.status.Delivery.Resolution != nil && c.status.Delivery.Resolution.Attempt > c.retry.EarlierAttempts:
		s.RecoveredBy = v1alpha1.RecoveredByResolution
	case !c.allFailed(r.Attempt.Number - 1):
		s.RecoveredBy = v1alpha1.RecoveredByReplay
	}
	if r.Task != nil {
		s.origin = c.describeOrigin(r.Task)
	}
	if r.Operation == SearchTask && r.Task.ID != c.envelope.TaskID { // an earlier task of the job has the reply
		c.envelope.TaskID, c.envelope.ContextID = r.Task.ID, r.Task.ContextID
	}
	if r.Operation != SendMessage && c.status.RecoveredBy == "" && c.mayLackAttempt() {
		return c.update(s, nil) // this write conflicts if the reply is out of date, which a write of the job wouldn't
	}
	if r.Task != nil || c.spec.Continues != nil {
		return c.bindTask(s, r)
	}
	c.recordAcceptance(s)
	s.ContextID = c.envelope.ContextID
	s.report(&Problem{
		Reason: v1alpha1.ReasonCompleted, Phase: v1alpha1.PhaseCompleted, Message: "the agent responded without a task",
	})
	return c.updateWith(s, r)
}

// awaitStorage says that a direct response, or the response to a reply, isn't stored yet. It exists only in this
// process, so the message stays open. The condition is written once, since another manager would describe it
// differently.
func (c *decision) awaitStorage(r *Result) Step {
	if c.attempt == nil || (c.status.Attempts >= r.Attempt.Number && !c.isReportedAsHeld()) {
		return Wait{}
	}
	return c.noteAttempt(c.explainUnstored(r), Wait{})
}

// bindTask binds the task until a retry. Others that the agent made of the same message are canceled, unless
// they belong to other Delegations.
func (c *decision) bindTask(s *draft, r *Result) Step {
	if c.spec.Continues != nil {
		return c.completeReply(s, r)
	}
	c.recordAcceptance(s)
	s.TaskID, s.ContextID = r.Task.ID, cmp.Or(r.Task.ContextID, c.envelope.ContextID)
	for _, other := range r.Others {
		isFollowUp := func(d *v1alpha1.Delegation) bool { return d.Status.TaskID == other }
		if !slices.ContainsFunc(c.Related.InContext, isFollowUp) {
			s.addDuplicate(other)
		}
	}
	if (r.StoreError != "" || r.IsContentLost) && r.hasResults() { // the mark stays unless a response shows them again
		s.OmittedArtifacts = &v1alpha1.OmittedArtifacts{
			Unlisted: int64(max(len(r.Task.Artifacts), 1)),
			Message:  "the results couldn't be stored when the agent showed them, and it hasn't shown them since",
		}
	}
	if r.StoreError != "" { // the state is written together with its results
		s.report(c.explainUnstored(r))
		return c.update(s, nil)
	}
	return c.applyTask(s, r)
}

// recordAcceptance writes that the agent has the message.
func (c *decision) recordAcceptance(s *draft) {
	c.copyJournal(s)
	s.StartTime, s.Delivery.State = stampTime(c.Now), v1alpha1.DeliveryAccepted
	s.Delivery.LastError, s.Delivery.NextAttemptTime = v1alpha1.DeliveryError{}, nil
	if c.attempt != nil && c.attempt.isRestoredIn(c.Delegation) && !c.isUnsent() { // a restore extends no deadline
		s.StartTime = stampTime(cmp.Or(c.attempt.Contract.Since, c.attempt.Started))
	}
}

// isReportedAsHeld reports whether the status is that of DescribeHeldResponse, which any outcome replaces.
func (c *decision) isReportedAsHeld() bool {
	return c.status.Reason() == v1alpha1.ReasonAgentBusy && c.status.Delivery.State == v1alpha1.DeliveryOpen &&
		c.hasError("")
}

// hasError reports whether the latest outcome on record has a code.
func (c *decision) hasError(code wire.Code) bool { return c.status.Delivery.LastError.Code == code }

// allFailed reports whether it is on record that the agent accepted none of this retry's attempts up to a number. An
// attempt that is in the journal and not in the status has no known outcome.
func (c *decision) allFailed(number int32) bool {
	return number <= c.retry.EarlierAttempts ||
		(c.status.Attempts >= number && c.status.Delivery.State == v1alpha1.DeliveryNotAccepted)
}

// isUnsent reports whether the records show no attempt of this retry that may have arrived.
func (c *decision) isUnsent() bool { return c.attempt == nil || c.allFailed(c.attempt.Number) }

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
	isDefinite := r.Outcome != wire.Ambiguous || r.Code == wire.CodeForeignTask || c.isReportedAsHeld()
	isOpen := c.status.Delivery.State == v1alpha1.DeliveryOpen && c.status.Phase != v1alpha1.PhaseUnknown
	if c.status.Attempts >= r.Attempt.Number && (!isOpen || !isDefinite) {
		return nil
	}
	s, earlierFailed := c.newDraft(), c.allFailed(r.Attempt.Number-1)
	c.copyJournal(s)
	s.Delivery.LastError, s.Delivery.State = c.describeError(r), v1alpha1.DeliveryOpen
	if earlierFailed && r.Outcome != wire.Ambiguous && r.Outcome != wire.InProgress && r.Outcome != wire.Unresolved {
		s.Delivery.State = v1alpha1.DeliveryNotAccepted
	}
	switch {
	case r.Outcome == wire.Refused:
		c.recordRefusal(s, r, earlierFailed)
	case r.Outcome == wire.InProgress:
		c.planNextAttempt(s, r, firstBackoff, maxBackoff)
		s.report(c.explain(textInProgress))
	case r.Outcome == wire.Unresolved:
		s.report(c.explain(textCopyLost))
	case earlierFailed && r.Outcome == wire.Unauthorized:
		c.planNextAttempt(s, r, firstAuthBackoff, maxAuthBackoff)
		s.report(c.explainCredentials(r.Code))
	case earlierFailed && r.Outcome == wire.WrongEndpoint:
		s.report(c.explainCorrection(r.Detail))
	case earlierFailed && r.Outcome == wire.NotSent:
		c.planNextAttempt(s, r, firstBackoff, maxBackoff)
		s.report(c.explainNotReached(r))
	default:
		s.Delivery.State = v1alpha1.DeliveryOpen
		if c.canSendCopy() {
			c.planNextAttempt(s, r, firstBackoff, maxBackoff)
		}
		s.report(c.explainRecovery(s.Delivery.LastError.Code))
	}
	return c.updateOutcome(s)
}

// recordRefusal writes what a refusal proved. If the message is a reply, this depends on the task that it continues.
func (c *decision) recordRefusal(s *draft, r *Result, earlierFailed bool) {
	isReply := c.spec.Continues != nil && r.Task != nil
	switch {
	case isReply && r.Task.State.Terminal(): // agents name this error differently, so the task decides
		target := c.spec.Continues.Name
		s.report(c.explain(textTaskEnded, "task", c.envelope.TaskID, "state", string(r.Task.State), "target", target))
	case isReply && c.isBusy(r):
		c.planNextAttempt(s, r, firstBackoff, maxBackoff)
		p := c.explain(textTaskBusy, "task", c.envelope.TaskID, "code", r.Code)
		if !earlierFailed {
			p.Phase = v1alpha1.PhaseSending
		}
		s.report(p)
	case r.Code == wire.CodeDigestMismatch:
		s.report(c.explain(textOtherBody, "message", c.envelope.MessageID))
	case !earlierFailed:
		s.Delivery.LastError.Code = wire.CodeCopyRefused
		s.report(c.explain(textCopyRefused, "code", r.Code))
	case c.envelope.ContextID == GenerateContextID(c.Delegation.Namespace, c.envelope.MessageID):
		s.report(c.explain(textRefusedInContext, "detail", r.Detail))
	default:
		s.report(c.explain(textRefused, "detail", r.Detail))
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
	s.Delivery.State = v1alpha1.DeliveryNotAccepted
	if c.hasError(wire.CodeCopyUnresolved) {
		s.report(c.explain(textCopyUnresolved, "message", c.envelope.MessageID))
		return c.update(s, Wait{})
	}
	s.Delivery.LastError = v1alpha1.DeliveryError{Code: wire.CodeMessageNotFound, Message: why}
	s.report(c.explain(textNeverArrived))
	return c.update(s, Wait{})
}

// planNextAttempt sets the time of the next attempt, which is at least what the agent asked for.
func (c *decision) planNextAttempt(s *draft, r *Result, first, limit time.Duration) {
	wait := max(c.backoff(first, limit), min(r.RetryAfter, maxRetryAfter))
	s.Delivery.NextAttemptTime = stampTime(r.At.Add(wait + time.Second - 1))
}

// describeError returns status.delivery.lastError. If later decisions depend on the outcome, the code names it. Other
// namespaces get no detail of a failure on the way to the agent, since it names addresses and objects of the owner.
func (c *decision) describeError(r *Result) v1alpha1.DeliveryError {
	e := v1alpha1.DeliveryError{Code: r.Code, Message: r.Detail}
	switch r.Outcome {
	case wire.Unauthorized:
		e.Code = wire.CodeUnauthorized
	case wire.WrongEndpoint:
		e.Code = wire.CodeWrongEndpoint
	case wire.InProgress:
		e.Code = wire.CodeInProgress
	case wire.Unresolved:
		e.Code = wire.CodeCopyUnresolved
	}
	if r.Operation == SendMessage && r.Outcome == wire.Ambiguous && r.Code == wire.CodeTimeout {
		e.Message = "no response within spec.delivery.attemptTimeout of the RemoteAgent"
		return e
	}
	if r.Outcome != wire.Refused && c.Delegation.UsesForeignAgent() {
		e.Message = ""
	}
	return e
}

// explainNotReached says why a message didn't reach the agent. Only the RemoteAgent's namespace gets the detail.
func (c *decision) explainNotReached(r *Result) *Problem {
	t, detail := textNotReached, " ("+r.Code+")"
	if !c.Delegation.UsesForeignAgent() {
		if r.Detail != "" {
			detail = " (" + r.Code + ": " + r.Detail + ")"
		}
		switch r.Code {
		case wire.CodeNameNotResolved, wire.CodeConnectionFailed, wire.CodeEndpointNotFound:
			t = textNotReachedURL
		}
	}
	p := c.explain(t, "detail", detail)
	switch r.Code {
	case wire.CodeTooManyRequests, wire.CodeNotAcceptedYet:
		p.Reason = v1alpha1.ReasonAgentBusy
	case wire.CodeJournalWriteFailed:
		p.Reason = v1alpha1.ReasonWriteRefused
	}
	return c.explainFailedCall(r, p)
}

// explainFailedCall returns p, which says that the operator repeats a call, unless only a person can make that call
// succeed.
func (c *decision) explainFailedCall(r *Result, p *Problem) *Problem {
	e := c.describeError(r)
	if e.Code == wire.CodeProxyFailed && !strings.Contains(p.Message, e.Message) { // it has the status and the remedy
		p.Message += ". The cause: " + e.Message
	}
	return c.explainError(e.Code, p)
}

func (c *decision) explainError(code wire.Code, p *Problem) *Problem {
	switch code {
	case wire.CodeUnauthorized, wire.CodeCredentialsRefused:
		denial := c.explainCredentials(code)
		return &Problem{Reason: denial.Reason, Message: denial.Message, Phase: p.Phase}
	case wire.CodeEgressDenied:
		denial := c.explain(textEgressDenied)
		return &Problem{Reason: denial.Reason, Message: denial.Message, Phase: p.Phase}
	}
	return p
}

// explainRecovery says how the operator goes on after an attempt whose outcome isn't known. The code is that of the
// latest copy's error.
func (c *decision) explainRecovery(code wire.Code) *Problem {
	p := c.explain(textRecovering, "attempt", fmt.Sprint(c.attempt.Number), "how", c.describeRecovery())
	if !c.canSendCopy() {
		return p
	}
	return c.explainError(code, p)
}

// describeRecovery says how the operator finds out the outcome of an attempt.
func (c *decision) describeRecovery() string {
	switch {
	case c.canSendCopy() && c.checkCopy() == nil:
		return "the identical message is sent again"
	case c.envelope.TaskID != "":
		return "the operator polls the task that the message continues"
	case !c.canLookUp() && !c.canEncode():
		return "the agent can't be asked, and only a newer manager can send the message again"
	case !c.canLookUp(), c.lookupResult() != nil && c.lookupResult().Code == wire.CodeLookupUnsupported:
		return "the agent can't be asked, and the message is never sent again automatically. It becomes Unknown by " +
			c.attempt.Deadline.UTC().Format(time.RFC3339) + " unless the response comes"
	}
	return "the operator looks the message up among the agent's tasks. The message may still arrive until " +
		c.attempt.Deadline.Add(c.Agent.Settle).UTC().Format(time.RFC3339)
}

// copyJournal copies the latest attempt into the status.
func (c *decision) copyJournal(s *draft) {
	if c.attempt == nil {
		return
	}
	s.Attempts = max(s.Attempts, c.attempt.Number)
	s.Delivery.FirstAttemptTime = stampTime(c.attempt.First)
	s.Delivery.LastAttemptTime = stampTime(c.attempt.Started)
	s.Delivery.NextAttemptTime = nil
}

// hold writes why a message that the agent certainly doesn't have isn't sent. A final phase ends the Delegation.
func (c *decision) hold(p *Problem, ifUnchanged Step) Step {
	s := c.newDraft()
	if c.attempt == nil {
		s.Delivery.NextAttemptTime = nil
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
	return c.noteAttempt(c.explainRecovery(c.status.Delivery.LastError.Code), ifUnchanged)
}

// noteAttempt writes the state of a message that the agent may have.
func (c *decision) noteAttempt(p *Problem, ifUnchanged Step) Step {
	s := c.newDraft()
	planned, hasRecord := s.Delivery.NextAttemptTime, s.Attempts >= c.attempt.Number
	isOpen := c.status.Delivery.State == v1alpha1.DeliveryOpen || c.allFailed(c.attempt.Number)
	c.copyJournal(s)
	if hasRecord {
		s.Delivery.NextAttemptTime = planned
	}
	if !isOpen {
		s.Delivery.State, s.Delivery.LastError = v1alpha1.DeliveryOpen, v1alpha1.DeliveryError{}
	}
	s.report(&Problem{Reason: p.Reason, Message: p.Message, Phase: v1alpha1.PhaseSending})
	return c.update(s, ifUnchanged)
}
