// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
)

// This file writes to the status what a call has proved about the delivery of a message. A new wire.Outcome needs a
// case in recordOutcome.

// findAcceptance returns the result of a call that shows that the agent has accepted the message. It returns nil if
// there is no such result, or if the status already has the task.
func (dec *decision) findAcceptance() *Result {
	if dec.status.TaskID != "" || dec.status.IsFinished() {
		return nil
	}
	sent, listed := dec.Calls[CallKey{Operation: SendMessage}], dec.findLookupMatch()
	polled := dec.Calls[CallKey{GetTask, dec.envelope.TaskID}]
	switch {
	case sent != nil && (sent.Task != nil || sent.Response != nil) && sent.Outcome == wire.Accepted:
		return sent
	case dec.hasForeignIDs:
		return nil // what was found may belong to another namespace
	case listed != nil:
		return listed
	case polled != nil && polled.Task != nil && dec.envelope.TaskID != "" &&
		slices.Contains(polled.Task.History, dec.envelope.MessageID) && !dec.awaitsResponse(polled.Task):
		return polled
	}
	return nil
}

// bindResponse writes the agent's task, or its direct response without a task, to the status. If the task has already
// ended, this is the Delegation's last write.
func (dec *decision) bindResponse(r *Result) Step {
	if r.StoreError != "" && r.Operation == SendMessage && (r.Task == nil || dec.spec.Continues != nil) {
		return dec.reportUnstoredResponse(r)
	}
	s := dec.newDraft()
	switch {
	case r.Operation != SendMessage:
		s.RecoveredBy = v1alpha1.RecoveredByLookup
	case dec.status.Delivery.Resolution != nil && dec.status.Delivery.Resolution.Attempt > dec.retry.EarlierAttempts:
		s.RecoveredBy = v1alpha1.RecoveredByResolution
	case !dec.allAttemptsFailed(r.Attempt.Number - 1):
		s.RecoveredBy = v1alpha1.RecoveredByReplay
	}
	if r.Task != nil {
		s.origin = dec.describeOrigin(r.Task)
	}
	if r.Operation == SearchTask && r.Task.ID != dec.envelope.TaskID { // an earlier task of the job has the reply
		dec.envelope.TaskID, dec.envelope.ContextID = r.Task.ID, r.Task.ContextID
	}
	if r.Operation != SendMessage && dec.status.RecoveredBy == "" && dec.mayMissConcurrentAttempt() {
		// Write the reply first: unlike a write of the job, this conflicts if the cached reply is stale.
		return dec.updateStatus(s, nil)
	}
	if r.Task != nil || dec.spec.Continues != nil {
		return dec.bindTask(s, r)
	}
	dec.recordAcceptance(s)
	s.ContextID = dec.envelope.ContextID
	s.report(&Problem{
		Reason: v1alpha1.ReasonCompleted, Phase: v1alpha1.PhaseCompleted, Message: "the agent responded without a task",
	})
	return dec.updateWithContent(s, r)
}

// reportUnstoredResponse writes that a direct response, or the response to a reply, couldn't be stored yet. Only this
// process has the response, so the attempt stays open. The condition is written only once, since another replica would
// keep replacing it with its own view.
func (dec *decision) reportUnstoredResponse(r *Result) Step {
	if dec.attempt == nil || (dec.status.Attempts >= r.Attempt.Number && !dec.isReportedAsSlow()) {
		return Wait{}
	}
	return dec.reportOpenAttempt(dec.explainUnstored(r), Wait{})
}

// bindTask writes the task's id to the status, where it stays until a retry. If the agent has made further tasks of the
// same message, they are listed as duplicates and later canceled, unless they belong to other Delegations.
func (dec *decision) bindTask(s *statusDraft, r *Result) Step {
	if dec.spec.Continues != nil {
		return dec.completeReply(s, r)
	}
	dec.recordAcceptance(s)
	s.TaskID, s.ContextID = r.Task.ID, cmp.Or(r.Task.ContextID, dec.envelope.ContextID)
	for _, other := range r.Others {
		isFollowUp := func(d *v1alpha1.Delegation) bool { return d.Status.TaskID == other }
		if !slices.ContainsFunc(dec.Related.InContext, isFollowUp) {
			s.addDuplicate(other)
		}
	}
	// This note stays until a response has the results again.
	if (r.StoreError != "" || r.IsContentLost) && r.hasResults() {
		s.OmittedArtifacts = &v1alpha1.OmittedArtifacts{
			Unlisted: int64(max(len(r.Task.Artifacts), 1)),
			Message:  "the results couldn't be stored when the agent showed them, and it hasn't shown them since",
		}
	}
	if r.StoreError != "" { // the state is written together with its results
		s.report(dec.explainUnstored(r))
		return dec.updateStatus(s, nil)
	}
	return dec.applyTask(s, r)
}

// recordAcceptance records in a draft that the agent has the message.
func (dec *decision) recordAcceptance(s *statusDraft) {
	dec.recordAttempt(s)
	s.StartTime, s.Delivery.State = stampTime(dec.Now), v1alpha1.DeliveryAccepted
	s.Delivery.LastError, s.Delivery.NextAttemptTime = v1alpha1.DeliveryError{}, nil
	if dec.attempt != nil && dec.attempt.isRestoredIn(dec.Delegation) && !dec.isUnsent() { // a restore extends no deadline
		s.StartTime = stampTime(cmp.Or(dec.attempt.Contract.Since, dec.attempt.Started))
	}
}

// hasLastError reports whether status.delivery.lastError has the given code.
func (dec *decision) hasLastError(code wire.Code) bool {
	return dec.status.Delivery.LastError.Code == code
}

// allAttemptsFailed reports whether the status shows that the agent accepted none of this retry's attempts up to and
// including number. An attempt that is in the journal and not in the status has no known outcome.
func (dec *decision) allAttemptsFailed(number int32) bool {
	return number <= dec.retry.EarlierAttempts ||
		(dec.status.Attempts >= number && dec.status.Delivery.State == v1alpha1.DeliveryNotAccepted)
}

// isUnsent reports whether this retry has no attempt, or only attempts that the agent certainly didn't accept.
func (dec *decision) isUnsent() bool {
	return dec.attempt == nil || dec.allAttemptsFailed(dec.attempt.Number)
}

// recordOutcome writes the outcome of this process's SendMessage. It returns nil if the agent has accepted the message,
// which bindResponse writes, or if the status already has the outcome.
//
// An outcome only proves something about its own attempt. If two processes try to journal an attempt with the same
// number, one write fails, and that failure says nothing about the attempt of the other process. While an earlier
// attempt is open, the delivery stays open.
func (dec *decision) recordOutcome() Step {
	r := dec.Calls[CallKey{Operation: SendMessage}]
	if r == nil || dec.attempt == nil || dec.status.TaskID != "" || dec.attempt.Holder != dec.Self ||
		r.Attempt.Number != dec.attempt.Number || !r.Attempt.Started.Equal(dec.attempt.Started) {
		return nil
	}
	// Another manager may have written that this attempt is open, since it can't see the response. A definite outcome
	// replaces that. But an Unknown message stays as it is, since a person may have acted on it.
	isDefinite := r.Outcome != wire.Ambiguous || r.Code == wire.CodeForeignTask || dec.isReportedAsSlow()
	isOpen := dec.status.Delivery.State == v1alpha1.DeliveryOpen && dec.status.Phase != v1alpha1.PhaseUnknown
	if dec.status.Attempts >= r.Attempt.Number && (!isOpen || !isDefinite) {
		return nil
	}
	s, earlierFailed := dec.newDraft(), dec.allAttemptsFailed(r.Attempt.Number-1)
	dec.recordAttempt(s)
	s.Delivery.LastError, s.Delivery.State = dec.describeError(r), v1alpha1.DeliveryOpen
	if earlierFailed && r.Outcome != wire.Ambiguous && r.Outcome != wire.InProgress && r.Outcome != wire.Unresolved {
		s.Delivery.State = v1alpha1.DeliveryNotAccepted
	}
	switch {
	case r.Outcome == wire.Refused:
		dec.recordRefusal(s, r, earlierFailed)
	case r.Outcome == wire.InProgress:
		dec.planNextAttempt(s, r, firstBackoff, maxBackoff)
		s.report(dec.explain(textInProgress))
	case r.Outcome == wire.Unresolved:
		s.report(dec.explain(textCopyLost))
	case earlierFailed && r.Outcome == wire.Unauthorized:
		dec.planNextAttempt(s, r, firstAuthBackoff, maxAuthBackoff)
		s.report(dec.explainCredentials(r.Code))
	case earlierFailed && r.Outcome == wire.WrongEndpoint:
		s.report(dec.explainCorrection(r.Detail))
	case earlierFailed && r.Outcome == wire.NotSent:
		dec.planNextAttempt(s, r, firstBackoff, maxBackoff)
		s.report(dec.explainNotReached(r))
	default:
		s.Delivery.State = v1alpha1.DeliveryOpen
		if dec.canSendCopy() {
			dec.planNextAttempt(s, r, firstBackoff, maxBackoff)
		}
		s.report(dec.explainRecovery(s.Delivery.LastError.Code))
	}
	return dec.updateWithOutcome(s)
}

// recordRefusal writes what a refusal proved. If the message is a reply, this depends on the task that it continues.
func (dec *decision) recordRefusal(s *statusDraft, r *Result, earlierFailed bool) {
	isReply := dec.spec.Continues != nil && r.Task != nil
	switch {
	case isReply && r.Task.State.Terminal(): // agents use different errors for this, so the task's state decides
		target := dec.spec.Continues.Name
		s.report(dec.explain(textTaskEnded, "task", dec.envelope.TaskID, "state", string(r.Task.State), "target", target))
	case isReply && dec.isRefusedWhileBusy(r):
		dec.planNextAttempt(s, r, firstBackoff, maxBackoff)
		p := dec.explain(textTaskBusy, "task", dec.envelope.TaskID, "code", r.Code)
		if !earlierFailed {
			p.Phase = v1alpha1.PhaseSending
		}
		s.report(p)
	case r.Code == wire.CodeDigestMismatch:
		s.report(dec.explain(textOtherBody, "message", dec.envelope.MessageID))
	case !earlierFailed:
		s.Delivery.LastError.Code = wire.CodeCopyRefused
		s.report(dec.explain(textCopyRefused, "code", r.Code))
	case dec.envelope.ContextID == GenerateContextID(dec.Delegation.Namespace, dec.envelope.MessageID):
		s.report(dec.explain(textRefusedInContext, "detail", r.Detail))
	default:
		s.report(dec.explain(textRefused, "detail", r.Detail))
	}
}

// maxBusyAttempts is how often the operator sends a reply that the agent refuses although its task asks. With the
// backoff, these attempts take about five minutes.
const maxBusyAttempts = 16

// isRefusedWhileBusy reports whether the agent has refused a reply only because it was still working. A task may show
// its question a moment before it accepts replies. After maxBusyAttempts, the refusal of a task that asks is final.
func (dec *decision) isRefusedWhileBusy(r *Result) bool {
	return !r.Task.State.Interrupted() || r.Attempt.Number < maxBusyAttempts
}

// recordNotFound writes that the agent accepted none of the attempts, so that the message may be sent again. If a
// deduplicating agent has lost track of the message, it accepts no further copy, and the Delegation ends instead.
func (dec *decision) recordNotFound(why string) Step {
	s := dec.newDraft()
	dec.recordAttempt(s)
	s.Delivery.State = v1alpha1.DeliveryNotAccepted
	if dec.hasLastError(wire.CodeCopyUnresolved) {
		s.report(dec.explain(textCopyUnresolved, "message", dec.envelope.MessageID))
		return dec.updateStatus(s, Wait{})
	}
	s.Delivery.LastError = v1alpha1.DeliveryError{Code: wire.CodeMessageNotFound, Message: why}
	s.report(dec.explain(textNeverArrived))
	return dec.updateStatus(s, Wait{})
}

// planNextAttempt sets the time of the next attempt, which is at least what the agent asked for.
func (dec *decision) planNextAttempt(s *statusDraft, r *Result, first, limit time.Duration) {
	wait := max(dec.backoff(first, limit), min(r.RetryAfter, maxRetryAfter))
	s.Delivery.NextAttemptTime = stampTime(r.At.Add(wait + time.Second - 1))
}

// describeError returns status.delivery.lastError. For outcomes that later decisions depend on, the code names the
// outcome. If the RemoteAgent is in another namespace, only a refusal keeps its detail, since other errors name
// addresses and objects of the agent's owner.
func (dec *decision) describeError(r *Result) v1alpha1.DeliveryError {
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
	if r.Outcome != wire.Refused && dec.Delegation.UsesForeignAgent() {
		e.Message = ""
	}
	return e
}

// explainNotReached says why a message didn't reach the agent. Only the RemoteAgent's namespace gets the detail.
func (dec *decision) explainNotReached(r *Result) *Problem {
	t, detail := textNotReached, " ("+r.Code+")"
	if !dec.Delegation.UsesForeignAgent() {
		if r.Detail != "" {
			detail = " (" + r.Code + ": " + r.Detail + ")"
		}
		switch r.Code {
		case wire.CodeNameNotResolved, wire.CodeConnectionFailed, wire.CodeEndpointNotFound:
			t = textNotReachedURL
		}
	}
	p := dec.explain(t, "detail", detail)
	switch r.Code {
	case wire.CodeTooManyRequests, wire.CodeNotAcceptedYet:
		p.Reason = v1alpha1.ReasonAgentBusy
	case wire.CodeJournalWriteFailed:
		p.Reason = v1alpha1.ReasonWriteRefused
	}
	return dec.explainFailedCall(r, p)
}

// explainFailedCall returns p, which says that the operator repeats a failed call. If only a person can make the call
// succeed, it returns a Problem that says what to correct instead.
func (dec *decision) explainFailedCall(r *Result, p *Problem) *Problem {
	e := dec.describeError(r)
	// The proxy's error has the HTTP status and the remedy.
	if e.Code == wire.CodeProxyFailed && !strings.Contains(p.Message, e.Message) {
		p.Message += ". The cause: " + e.Message
	}
	return dec.explainError(e.Code, p)
}

// explainError replaces the reason and message of p if the code says that credentials or egress rules block the call.
func (dec *decision) explainError(code wire.Code, p *Problem) *Problem {
	switch code {
	case wire.CodeUnauthorized, wire.CodeCredentialsRefused:
		denial := dec.explainCredentials(code)
		return &Problem{Reason: denial.Reason, Message: denial.Message, Phase: p.Phase}
	case wire.CodeEgressDenied:
		denial := dec.explain(textEgressDenied)
		return &Problem{Reason: denial.Reason, Message: denial.Message, Phase: p.Phase}
	}
	return p
}

// recordAttempt copies the number and the times of the latest attempt from the journal into a draft.
func (dec *decision) recordAttempt(s *statusDraft) {
	if dec.attempt == nil {
		return
	}
	s.Attempts = max(s.Attempts, dec.attempt.Number)
	s.Delivery.FirstAttemptTime = stampTime(dec.attempt.First)
	s.Delivery.LastAttemptTime = stampTime(dec.attempt.Started)
	s.Delivery.NextAttemptTime = nil
}
