// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"fmt"
	"maps"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file has the gates that jobs and replies share, in the order of send_gates.go, and builds the call that follows them.

// journalWritePause is the pause after a journal write that the API server didn't confirm.
const journalWritePause = 2 * time.Second

func (dec *decision) endIfCanceled() Step {
	switch {
	case !dec.spec.Cancel:
		return nil
	case dec.record.Delivery == record.Fresh && dec.isPredecessorNotRuledOut():
		return dec.endAfterLookup(dec.explain(textCanceledUnclear))
	}
	return dec.endAfterLookup(dec.explain(textCanceled))
}

// endAtDeliveryDeadline makes an unsent message Undelivered, and ends the recovery of an open one. The deadline doesn't
// stop a person's Resend of an open attempt.
func (dec *decision) endAtDeliveryDeadline() Step {
	switch {
	case !dec.hasPassed(dec.deliveryDeadline()), dec.record.Delivery == record.Resending:
		return nil
	case dec.record.IsUnsent():
		p := dec.explain(textDeadline, "deadline", dec.spec.DeliveryDeadline.Duration.String())
		return dec.endAfterLookup(dec.explainUndelivered(p))
	}
	return dec.endRecoveryAfterAttempt()
}

// endAtNotAfter makes a message Undelivered whose spec.notAfter has passed, so that an old manifest starts no work.
func (dec *decision) endAtNotAfter() Step {
	if !dec.hasPassed(dec.notAfter()) {
		return nil
	}
	p := dec.explainUndelivered(dec.explain(textExpired))
	if dec.record.Delivery == record.Fresh && dec.mayHaveArrivedUnrecorded() {
		// A cluster that no longer exists has probably sent this manifest. So wait until the lookup can tell.
		return cmp.Or(dec.requireUsableAgent(), dec.requireLookups(), dec.holdOrEnd(dec.checkTargets()), dec.holdOrEnd(p))
	}
	return dec.endAfterLookup(p)
}

// notAfter is when spec.notAfter stops the message; zero for never. It stops the job's first attempt, and an automatic
// retry as long as the agent certainly doesn't have it. It doesn't stop a retry that a person has requested.
func (dec *decision) notAfter() time.Time {
	isAffected := dec.record.Delivery == record.Fresh || (dec.record.Delivery == record.NotAccepted && dec.retry.IsAutomatic())
	if dec.spec.NotAfter == nil || dec.retry.IsRequested || !isAffected {
		return time.Time{}
	}
	return dec.spec.NotAfter.Time
}

// endAfterLookup ends a message that, according to the journal and the status, has never reached the agent. After a
// restore, the journal and the status may be outdated. So the operator first asks the agent, if it can be called.
func (dec *decision) endAfterLookup(p *record.Report) Step {
	return cmp.Or(dec.lookUpOnce(dec.listNeededLookups()), dec.reportNotSent(p, Wait{}))
}

// explainUndelivered extends p, which ends an unsent message, with a warning if an earlier Delegation may have sent the
// same messageId. If the agent supports lookups, a retry finds that out. Otherwise a retry may repeat the work.
func (dec *decision) explainUndelivered(p *record.Report) *record.Report {
	// If notAfter is before the creation, an old manifest was applied again. The agent may have done the work long ago,
	// and forgotten the task.
	isOldManifest := dec.spec.NotAfter != nil && dec.spec.NotAfter.Before(&dec.Delegation.CreationTimestamp) &&
		dec.kind.mayHavePredecessor() && !dec.retry.IsRequested
	r, isFresh := dec.lookupResult(), dec.record.Delivery == record.Fresh
	canTell := dec.canLookUp() && (r == nil || (r.Outcome != wire.Refused && r.Outcome != wire.Absent))
	switch {
	case isFresh && isOldManifest, dec.isPredecessorNotRuledOut() && !canTell:
		return dec.explain(textEarlierDeliveryUnknown, "why", p.Message)
	case isFresh && dec.isPredecessorNotRuledOut(): // with an attempt, the lookup before it has already ruled this out
		return dec.explain(textUndeliveredUnasked, "why", p.Message)
	}
	return p
}

// requireCorrection holds a message back that went to a wrong endpoint, until its RemoteAgent was corrected or a person
// decides to send it anyway. No timer sends it, since the agent would respond the same.
func (dec *decision) requireCorrection() Step {
	switch want := dec.findResolution(); {
	case !dec.hasLastError(wire.CodeWrongEndpoint), dec.record.IsResendWanted():
		return nil
	case want != nil:
		return dec.recordResend(want)
	case !dec.usedCurrentInterface(), dec.Agent.Problem != nil:
		return nil
	}
	return dec.holdOrEnd(dec.explainCorrection(dec.status.Delivery.LastError.Message))
}

// requireKnownEncoding holds a message back whose first attempt a newer version of the manager has made. This version
// might encode a copy differently.
func (dec *decision) requireKnownEncoding() Step { return dec.holdOrEnd(dec.checkEncoding()) }

func (dec *decision) checkEncoding() *record.Report {
	if dec.canEncode() {
		return nil
	}
	return dec.explain(textNewerEncoding, "encoding", fmt.Sprint(dec.envelope.Encoding))
}

func (dec *decision) canEncode() bool { return dec.envelope.Encoding <= record.LatestEncoding }

func (dec *decision) requireUsableAgent() Step { return dec.holdOrEnd(dec.Agent.Problem) }

func (dec *decision) requireNotSuspended() Step {
	if !dec.spec.Suspend {
		return nil
	}
	return dec.holdOrEnd(dec.checkSuspension())
}

// requireAgentNotSuspended follows the lookups, so that a job finds its task at a suspended agent too.
func (dec jobDecision) requireAgentNotSuspended() Step { return dec.holdOrEnd(dec.checkSuspension()) }

// checkSuspension returns who is suspended: the Delegation, or the RemoteAgent of a job.
func (dec *decision) checkSuspension() *record.Report {
	switch {
	case dec.spec.Suspend:
		return dec.explain(textSuspended)
	case dec.Agent.IsSuspended && !dec.record.IsReply():
		return dec.explain(textAgentSuspended)
	}
	return nil
}

func (dec *decision) requireBackoffElapsed() Step {
	due := dec.nextAttemptTime()
	switch wait := (Wait{Until: dec.capAtDeadline(due)}); {
	case !dec.Now.Before(due):
		return nil
	case dec.record.IsUnsent(), dec.hasLastError(wire.CodeInProgress): // the status says why the message is sent again
		return wait
	default:
		return dec.reportRecovery(wait)
	}
}

// nextAttemptTime is when the message may be sent again. If the status has no outcome for the latest attempt, another
// process has made it or has crashed. The backoff applies then too, so that replicas don't react to each other's
// attempts with more attempts.
func (dec *decision) nextAttemptTime() time.Time {
	isCorrected := dec.Agent.Credentials != dec.attempt.Credentials || (!dec.usedCurrentInterface() && dec.record.IsUnsent())
	switch planned := dec.status.Delivery.NextAttemptTime; {
	case dec.isAttemptInStatus() && isCorrected:
		return dec.Now
	case dec.isAttemptInStatus() && planned != nil:
		return planned.Time
	}
	return earliest(dec.attempt.Started.Add(dec.backoff(copyBackoff)), dec.attempt.Deadline)
}

// isAttemptInStatus reports whether the status describes the latest attempt of the journal.
func (dec *decision) isAttemptInStatus() bool { return dec.status.Attempts >= dec.attempt.Number }

// requireBody has the caller build the message, and holds it back if that fails or gives another body than before.
func (dec *decision) requireBody() Step {
	if dec.Body.IsMissing {
		return dec.planBuildMessage()
	}
	return dec.holdOrEnd(dec.checkBody())
}

func (dec *decision) planBuildMessage() Step { return BuildMessage{Until: dec.waitForDeadline().Until} }

// checkBody returns why the message can't be sent as it is now. Its body is fixed once an attempt may have arrived.
func (dec *decision) checkBody() *record.Report {
	if dec.Body.Problem == nil && dec.hasOtherBody() {
		return dec.explain(textSourceChange, "digest", dec.attempt.Body)
	}
	return dec.Body.Problem
}

// hasOtherBody reports whether the message as it would be built now differs from an attempt that may have arrived.
func (dec *decision) hasOtherBody() bool {
	return !dec.record.IsUnsent() && dec.attempt.Body != "" && dec.Body.Digest != dec.attempt.Body
}

func (dec *decision) pauseAfterFailedJournalWrite() Step {
	r := dec.Calls[CallKey{Operation: wire.SendMessage}]
	if r == nil || r.Attempt.Number != dec.nextAttemptNumber() || r.Code != wire.CodeJournalWriteFailed {
		return nil
	}
	switch end := r.At.Add(journalWritePause); {
	case dec.hasPassed(end):
		return nil
	case r.Since.Equal(r.At): // the API server may have written the attempt, so a write of the status would conflict
		return Wait{Until: end}
	case r.AreAnnotationsFull:
		return limitWait(dec.holdOrEnd(dec.explain(textAnnotationsFull)), end)
	default:
		return limitWait(dec.holdOrEnd(dec.explain(textJournalFailed, "detail", r.Detail)), end)
	}
}

func (dec *decision) nextAttemptNumber() int32 { return dec.record.LatestAttempt() + 1 }

// buildSendCall returns the SendMessage call, with the attempt that the caller writes to the journal before it sends.
func (dec *decision) buildSendCall() Call {
	a := record.Attempt{
		Number: dec.nextAttemptNumber(), Holder: dec.Self, Object: dec.Delegation.UID, First: dec.Now,
		Contract: dec.readContract(), Body: dec.Body.Digest, Inputs: dec.Body.Inputs, Session: dec.sessionToRecord(),
		Endpoint: dec.Agent.Endpoint, Version: dec.Agent.Version, Credentials: dec.Agent.Credentials,
	}
	a.SetEnvelope(dec.envelope)
	if last := dec.attempt; last != nil {
		a.Object, a.First, a.QuestionTime = last.Object, last.First, last.QuestionTime
	} else {
		a.QuestionTime = dec.findQuestionTime()
	}
	if last := dec.attempt; !dec.record.IsUnsent() {
		a.Contract, a.Elsewhere = last.Contract, !dec.usedCurrentEndpoint() || dec.hasLastError(wire.CodeTaskMismatch)
		if !maps.Equal(a.Inputs, last.Inputs) {
			a.Inputs = nil
		}
	}
	return Call{
		Operation: wire.SendMessage, Attempt: a, Retry: dec.retry, Resolution: dec.status.Delivery.Resolution,
		Envelope: dec.envelope, NeedsHistory: dec.mayGetEarlierTask(), NeedsFreeContext: dec.needsFreeContext(),
		Timeout: dec.Agent.AttemptTimeout, Until: dec.sendUntil(),
	}
}

// findQuestionTime returns the agent's timestamp of the question that the message replies to; nil if there is none, or
// if it doesn't identify the question. If timestamps have whole seconds, the next question could get a recent one too.
func (dec *decision) findQuestionTime() *time.Time {
	if job := dec.Related.Job; job != nil {
		if at := job.Record.Status.StateTime; at != nil && (at.Nanosecond() != 0 || dec.Now.Sub(at.Time) > maxClockSkew) {
			return &at.Time
		}
	}
	return nil
}

// sessionToRecord returns the session if the agent has any; empty otherwise.
func (dec *decision) sessionToRecord() string {
	if !dec.Agent.HasSessions {
		return ""
	}
	return dec.record.Session(dec.Related.Targets)
}

// sendUntil is the latest time at which the next attempt may start. It is zero if there is no limit, as for a Resend
// that a person has requested after the delivery deadline.
func (dec *decision) sendUntil() time.Time {
	end := dec.deliveryDeadline()
	switch {
	case dec.hasPassed(end):
		return time.Time{}
	case dec.record.IsUnsent() || !dec.canReplay():
		return earliest(end, dec.notAfter())
	}
	return earliest(end, dec.lastReplayTime())
}
