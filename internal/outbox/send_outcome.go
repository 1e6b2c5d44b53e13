// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"regexp"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file writes to the status what a call has proved about the delivery of a message. A new wire.Outcome needs a
// case in planFailedAttempt.

// findAcceptedOrListed returns the response to the message if the agent has accepted it, or else a lookup that has
// found it; nil if there is neither.
func (dec *decision) findAcceptedOrListed() *CallResult {
	switch sent := dec.Calls[CallKey{Operation: wire.SendMessage}]; {
	case sent != nil && (sent.Task != nil || sent.DirectMessage != nil) && sent.Outcome == wire.Accepted:
		return sent
	case dec.crossNamespaceIDs:
		return nil // what was found may belong to another namespace
	}
	return dec.findLookupMatch()
}

// draftAcceptance returns a draft that says how the operator has learned that the agent has the message.
func (dec *decision) draftAcceptance(r *CallResult) *statusDraft {
	s := dec.newDraft()
	switch {
	case r.Operation != wire.SendMessage:
		s.RecoveredBy = v1alpha1.RecoveredByLookup
	case dec.status.Delivery.Resolution != nil && dec.status.Delivery.Resolution.Attempt > dec.retry.EarlierAttempts:
		s.RecoveredBy = v1alpha1.RecoveredByResolution
	case !dec.record.HaveAttemptsFailed(r.Attempt.Number - 1):
		s.RecoveredBy = v1alpha1.RecoveredByReplay
	}
	s.origin = dec.describeOrigin(r.Task)
	return s
}

// reportUnstoredResponse writes that a direct response, or the response to a reply, couldn't be stored yet. Only this
// process has the response, so the attempt stays open. The condition is written only once, since another replica would
// keep replacing it with its own view.
func (dec *decision) reportUnstoredResponse(r *CallResult) Step {
	if dec.attempt == nil || (dec.status.Attempts >= r.Attempt.Number && !dec.waitsFor(v1alpha1.WaitsForResponse)) {
		return Wait{}
	}
	return dec.reportInDoubt(dec.explainUnstored(r), Wait{})
}

// recordAcceptance records in a draft that the agent has the message.
func (dec *decision) recordAcceptance(s *statusDraft) {
	dec.recordAttempt(s)
	s.StartTime, s.Delivery.State = stampTime(dec.Now), v1alpha1.DeliveryAccepted
	s.Delivery.LastError, s.Delivery.NextAttemptTime = v1alpha1.DeliveryError{}, nil
	if dec.record.IsFromBackup() && !dec.record.IsUnsent() { // a restore extends no deadline
		s.StartTime = stampTime(cmp.Or(dec.attempt.Contract.Since, dec.attempt.Started))
	}
}

// hasLastError reports whether status.delivery.lastError has the given code.
func (dec *decision) hasLastError(code wire.Code) bool {
	return dec.status.Delivery.LastError.Code == code
}

// planFailedAttempt writes the outcome of this process's SendMessage. It returns nil if the agent has accepted the message,
// which kind.accept writes, or if the status already has the outcome.
//
// An outcome only proves something about its own attempt. If two processes try to journal an attempt with the same
// number, one write fails, and that failure says nothing about the attempt of the other process. While an earlier
// attempt is open, the delivery stays open.
func (dec *decision) planFailedAttempt() Step {
	r := dec.Calls[CallKey{Operation: wire.SendMessage}]
	if r == nil || dec.attempt == nil || dec.status.TaskID != "" || dec.attempt.Holder != dec.Self ||
		r.Attempt.Number != dec.attempt.Number || !r.Attempt.Started.Equal(dec.attempt.Started) {
		return nil
	}
	// Another manager may have written that this attempt is open, since it can't see the response. A definite outcome
	// replaces that. But an Unknown message stays as it is, since a person may have acted on it.
	isDefinite := r.Outcome != wire.Ambiguous || r.Code == wire.CodeTaskMismatch || dec.waitsFor(v1alpha1.WaitsForResponse)
	isOpen := dec.status.Delivery.State == v1alpha1.DeliveryOpen && dec.status.Phase != v1alpha1.PhaseUnknown
	if dec.status.Attempts >= r.Attempt.Number && (!isOpen || !isDefinite) {
		return nil
	}
	s, earlierFailed := dec.newDraft(), dec.record.HaveAttemptsFailed(r.Attempt.Number-1)
	dec.recordAttempt(s)
	s.Delivery.LastError, s.Delivery.State = dec.describeError(r), v1alpha1.DeliveryOpen
	if earlierFailed && r.Outcome != wire.Ambiguous && r.Outcome != wire.InProgress && r.Outcome != wire.Unresolved {
		s.Delivery.State = v1alpha1.DeliveryNotAccepted
	}
	switch {
	case r.Outcome == wire.Refused:
		dec.kind.recordRefusal(s, r)
	case r.Outcome == wire.InProgress:
		dec.planNextAttempt(s, r, attemptBackoff)
		s.report(dec.explain(textInProgress))
	case r.Outcome == wire.Unresolved:
		s.report(dec.explain(textCopyLost))
	case earlierFailed && r.Outcome == wire.Unauthorized:
		dec.planNextAttempt(s, r, authBackoff)
		s.report(dec.explainCredentials(r.Code))
	case earlierFailed && r.Outcome == wire.WrongEndpoint:
		s.report(dec.explainCorrection(r.Detail))
	case earlierFailed && r.Outcome == wire.NotSent:
		dec.planNextAttempt(s, r, attemptBackoff)
		s.report(dec.explainNotReached(r))
	default:
		s.Delivery.State = v1alpha1.DeliveryOpen
		if dec.canReplay() {
			dec.planNextAttempt(s, r, attemptBackoff)
		}
		s.report(dec.explainRecovery(s.Delivery.LastError.Code))
	}
	return dec.planUpdateWithOutcome(s)
}

// contextWords matches a refusal that may be about the contextId. It only decides which advice the condition gives.
// A first message names no task, so an agent that responds with TaskNotFound means the context.
var contextWords = regexp.MustCompile(`(?i)context|session|conversation|TaskNotFound`)

// recordFinalRefusal writes that the agent won't accept the message. That ends it, unless an earlier attempt is open.
func (dec *decision) recordFinalRefusal(s *statusDraft, r *CallResult) {
	switch {
	case r.Code == wire.CodeDigestMismatch:
		s.report(dec.explain(textOtherBody, "message", dec.envelope.MessageID))
	case s.Delivery.State == v1alpha1.DeliveryOpen:
		s.Delivery.LastError.Code = wire.CodeCopyRefused
		s.report(dec.explain(textCopyRefused, "code", r.Code))
	case dec.record.IsReply():
		s.report(dec.explain(textReplyRefused, "detail", r.Detail, "target", dec.spec.Continues.Name))
	case hasOwnContext(dec.Delegation, dec.envelope) && contextWords.MatchString(r.Detail):
		s.report(dec.explain(textRefusedInContext, "detail", r.Detail))
	default:
		s.report(dec.explain(textRefused, "detail", r.Detail))
	}
}

// recordNotFound writes that the agent accepted none of the attempts, so that the message may be sent again. If a
// deduplicating agent has lost track of the message, it accepts no further copy, and the Delegation ends instead.
func (dec *decision) recordNotFound(why string) Step {
	s := dec.newDraft()
	dec.recordAttempt(s)
	s.Delivery.State = v1alpha1.DeliveryNotAccepted
	if dec.hasLastError(wire.CodeCopyUnresolved) {
		s.report(dec.explain(textCopyUnresolved, "message", dec.envelope.MessageID))
		return dec.planUpdate(s, Wait{})
	}
	s.Delivery.LastError = v1alpha1.DeliveryError{Code: wire.CodeMessageNotFound, Message: why}
	s.report(dec.explain(textNeverArrived))
	return dec.planUpdate(s, Wait{})
}

// planNextAttempt sets the time of the next attempt, which is at least what the agent asked for.
func (dec *decision) planNextAttempt(s *statusDraft, r *CallResult, p backoff.Policy) {
	wait := max(dec.backoff(p), min(r.RetryAfter, maxRetryAfter))
	s.Delivery.NextAttemptTime = stampTime(r.At.Add(wait + time.Second - 1))
}

// describeError returns status.delivery.lastError. For outcomes that later decisions depend on, the code names the
// outcome. If the RemoteAgent is in another namespace, only a refusal keeps its detail, since other errors name
// addresses and objects of the agent's owner.
func (dec *decision) describeError(r *CallResult) v1alpha1.DeliveryError {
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
	if r.Operation == wire.SendMessage && r.Outcome == wire.Ambiguous && r.Code == wire.CodeTimeout {
		e.Message = "no response within spec.delivery.attemptTimeout of the RemoteAgent"
		return e
	}
	if r.Outcome != wire.Refused && dec.Delegation.UsesCrossNamespaceAgent() {
		e.Message = ""
	}
	return e
}

// explainNotReached says why a message didn't reach the agent.
func (dec *decision) explainNotReached(r *CallResult) *record.Report {
	t := textNotReached
	if !dec.Delegation.UsesCrossNamespaceAgent() && r.Code == wire.CodeEndpointNotFound {
		t = textNotReachedURL
	}
	p := dec.explain(t, "error", dec.quoteCodeAndError(r))
	switch r.Code {
	case wire.CodeTooManyRequests, wire.CodeNotAcceptedYet:
		p.Reason = v1alpha1.ReasonAgentBusy
	case wire.CodeJournalWriteFailed:
		p.Reason = v1alpha1.ReasonWriteRefused
	}
	return dec.explainFailedCall(r, p)
}

// explainFailedCall returns p, which says that the operator repeats a failed call. If only a person can make the call
// succeed, it returns a report that says what to correct instead.
func (dec *decision) explainFailedCall(r *CallResult, p *record.Report) *record.Report {
	e := dec.describeError(r)
	// The proxy's error has the HTTP status and the remedy.
	if e.Code == wire.CodeProxyFailed && !strings.Contains(p.Message, e.Message) {
		p.Message += ". The cause: " + e.Message
	}
	return dec.explainError(e.Code, p)
}

// explainError replaces the reason and message of p if the code says that credentials or egress rules block the call.
func (dec *decision) explainError(code wire.Code, p *record.Report) *record.Report {
	switch code {
	case wire.CodeUnauthorized, wire.CodeCredentialsRefused:
		return inPhase(dec.explainCredentials(code), p.Phase)
	case wire.CodeEgressDenied:
		return inPhase(dec.explain(textEgressDenied), p.Phase)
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

// explainCorrection says what to correct in the RemoteAgent. The detail is the agent's, and names a URL or version.
func (dec *decision) explainCorrection(detail string) *record.Report {
	if dec.Delegation.UsesCrossNamespaceAgent() {
		return dec.explain(textWrongForeignEndpoint)
	}
	return dec.explain(textWrongEndpoint, "detail", detail)
}

// explainCredentials says how to correct rejected credentials. It doesn't name those of another namespace.
func (dec *decision) explainCredentials(code wire.Code) *record.Report {
	id := dec.Agent.Identity
	switch {
	case dec.Delegation.UsesCrossNamespaceAgent():
		return dec.explain(textForeignCredentials, "code", code)
	case code == wire.CodeCredentialsRefused:
		return dec.explain(textTokenRefused)
	case id.SecretCommand != "":
		return dec.explain(textWrongSecret, "code", code, "command", id.SecretCommand)
	case id.IsFederated:
		return dec.explain(textWrongAccessToken, "code", code)
	case id.ServiceAccount != "":
		return dec.explain(textWrongToken, "code", code, "account", id.ServiceAccount, "audience", id.Audience)
	}
	return dec.explain(textNoCredentials, "code", code)
}

// quoteError returns what the agent has said in an error, or only its code if the namespace may not read that.
func (dec *decision) quoteError(r *CallResult) string {
	return strings.TrimSuffix(cmp.Or(dec.describeError(r).Message, r.Code), ".")
}

// quoteCodeAndError is like quoteError, but always begins with the code.
func (dec *decision) quoteCodeAndError(r *CallResult) string {
	if quoted := dec.quoteError(r); quoted != r.Code {
		return r.Code + ": " + quoted
	}
	return r.Code
}
