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
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file recovers an open attempt: the response was lost, so the agent may or may not have the message. Recovery
// ends when the task is found, when the message has provably not arrived, or with the phase Unknown.
//
//	the agent             what the operator does            if the message isn't found when the attempt has settled
//	deduplicates          sends a copy
//	lists all its tasks   looks the message up              NotAccepted, and a further attempt follows
//	lists some tasks      looks the message up              Unknown
//	lists no tasks        waits for the end of the attempt  Unknown
//
// A reply knows its task, so it polls that task instead of a lookup, also at an agent that lists no tasks. At the
// delivery deadline, a message that the last lookup doesn't find becomes Unknown at every agent.

// maxResends is the number of attempts after which onUnknown: Resend stops. Each resend may start another task.
const maxResends = 5

// planRecovery finds out whether the agent has the message. It sends a copy if the agent deduplicates it, polls
// the task if the message is a reply, and otherwise looks the message up. If none of these is possible, the message
// becomes Unknown.
func (dec *decision) planRecovery() Step {
	switch {
	case dec.hasPassed(dec.deliveryDeadline()) && !dec.Now.Before(dec.attempt.Deadline):
		return cmp.Or(dec.lookUpOnce(dec.listRecoveryCalls()), dec.resendOrMakeUnknown())
	case dec.agentRequestedReplay() && dec.checkBody() == nil:
		return dec.planSend(replayAttempt)
	case dec.Agent.Problem != nil:
		return dec.holdOrEnd(dec.Agent.Problem)
	case dec.canReplay() && dec.checkReplay() == nil:
		return dec.planSend(replayAttempt)
	case dec.envelope.TaskID != "":
		return dec.pollContinuedTask()
	case !dec.canLookUp():
		return dec.endRecoveryAfterAttempt()
	default:
		return dec.planRecoveryLookup()
	}
}

// checkReplay returns what holds a copy back until a person acts. The operator looks the message up meanwhile.
func (dec *decision) checkReplay() *record.Report {
	return firstProblem(dec.checkSuspension, dec.checkEncoding, dec.checkBody)
}

// planRecoveryLookup looks for the message of an open attempt among the agent's tasks.
func (dec *decision) planRecoveryLookup() Step {
	if r := dec.lookupResult(); r != nil && r.Outcome == wire.Refused { // the agent doesn't list tasks
		return dec.endRecoveryAfterAttempt()
	}
	switch r, step := dec.askUntilSettled(dec.lookupCall()); {
	case step != nil:
		return step
	case r.Outcome == wire.Absent && dec.provesAbsence(r):
		return dec.recordNotFound("the agent's tasks don't show the message, and its owner promised that they would")
	}
	return dec.resendOrMakeUnknown()
}

// pollContinuedTask looks for a reply in the history of the task that it continues. It replaces the lookup for replies,
// because the id of that task is known.
func (dec *decision) pollContinuedTask() Step {
	switch r, step := dec.askUntilSettled(dec.listRecoveryCalls()[0]); {
	case step != nil:
		return step
	case r.Task != nil && dec.provesAbsence(r) && !dec.hasLastError(wire.CodeTaskMismatch) && dec.lacksMessage(r.Task):
		return dec.recordNotFound(
			"the task still asks the question that it asked before the attempt, and its history doesn't have the message")
	}
	return dec.resendOrMakeUnknown()
}

// askUntilSettled repeats a call with growing pauses, until it has a conclusive result that began after the attempt's
// deadline plus the agent's settle time. Before that time the message may still arrive, so not finding it means
// nothing.
func (dec *decision) askUntilSettled(call Call) (*CallResult, Step) {
	if dec.Calls[call.Key()] == nil {
		return nil, dec.beginLookup(call)
	}
	settled := dec.attempt.Deadline.Add(dec.Agent.ConsistencyDelay)
	r, step := dec.planCall(call, func(r *CallResult) time.Time {
		switch next := r.At.Add(callBackoff.AfterWaiting(r.At.Sub(dec.attempt.Started))); {
		case !r.isConclusive():
			return next
		case r.Started.Before(settled):
			return earliest(next, settled)
		case r.Outcome == wire.Accepted: // the task itself is needed
			return dec.inEachPass(r)
		}
		return time.Time{}
	})
	switch _, isWait := step.(Wait); {
	case isWait && !dec.isAttemptInStatus():
		return nil, dec.reportRecovery(step)
	case step != nil:
		return nil, step
	case !r.isConclusive() && dec.keepsFailing(r.CallResult):
		return nil, dec.reportInDoubt(dec.explainLastingFailure(textCanNeverAsk, r.CallResult), r.untilNext)
	case !r.isConclusive():
		attempt := fmt.Sprint(dec.attempt.Number)
		p := dec.explain(textLookupFailed, "attempt", attempt, "how", dec.describeRecovery(), "code", r.Code)
		return nil, dec.reportInDoubt(dec.explainFailedCall(r.CallResult, p), r.untilNext)
	case r.Started.Before(settled):
		return nil, dec.reportRecovery(r.untilNext)
	}
	return r.CallResult, nil
}

// beginLookup reports the recovery and returns this process's first lookup. If the status says that the lookups need a
// person, it keeps that reason until the lookup has a result. Otherwise each restart would clear Stalled for a moment.
func (dec *decision) beginLookup(call Call) Step {
	needsPerson := dec.waitsFor(v1alpha1.WaitsForAgentSettings) || dec.waitsFor(v1alpha1.WaitsForPoll)
	if needsPerson && dec.isAttemptInStatus() {
		return call
	}
	return dec.reportRecovery(call)
}

// lacksMessage reports whether the task still asks the same question and its history doesn't have the reply. That
// proves nothing without the agent's contract, since an agent may work on a reply for a long time before it changes the
// task.
func (dec *decision) lacksMessage(t *wire.Task) bool {
	asked := dec.attempt.QuestionTime
	isSameQuestion := asked != nil && t.Timestamp.Truncate(time.Microsecond).Equal(*asked)
	return t.State.Interrupted() && isSameQuestion && len(t.History) > 0 &&
		!slices.Contains(t.History, dec.envelope.MessageID) && !slices.Contains(t.OtherTasksHistory, dec.envelope.MessageID)
}

// endRecoveryAfterAttempt ends the recovery when no process can be sending the attempt any more.
func (dec *decision) endRecoveryAfterAttempt() Step {
	if end := dec.attemptEnd(); dec.Now.Before(end) {
		return dec.reportRecovery(Wait{Until: end})
	}
	return dec.resendOrMakeUnknown()
}

// ownAttemptWait is how long after the start of its own attempt a process waits at most before it ends the recovery.
const ownAttemptWait = 30 * time.Second

// attemptEnd is when the latest attempt can no longer be in flight. For an attempt of another process, that is its
// deadline. A process decides only after its own call has returned, so it needn't wait out a long attemptTimeout.
func (dec *decision) attemptEnd() time.Time {
	if dec.attempt.Holder == dec.Self {
		return earliest(dec.attempt.Deadline, dec.attempt.Started.Add(ownAttemptWait))
	}
	return dec.attempt.Deadline
}

// resendOrMakeUnknown ends a recovery that can't find out more. With onUnknown: Resend it sends the message again,
// because the Delegation's owner accepts the risk of a second task. Otherwise the message becomes Unknown.
func (dec *decision) resendOrMakeUnknown() Step {
	isWanted := !dec.kind.isWithdrawn() && !dec.hasPassed(dec.deliveryDeadline())
	p := dec.checkReplay() // while the agent deduplicates, a person can still make a copy possible
	if p != nil && isWanted && dec.usedCurrentEndpoint() && dec.Now.Before(dec.lastReplayTime()) {
		return limitWait(dec.holdOrEnd(p), dec.lastReplayTime())
	}
	if dec.record.End != nil {
		return dec.restoreEnd()
	}
	if isWanted && dec.resendsUnknown() && dec.record.CountAttempts() <= maxResends {
		if due := dec.attempt.Started.Add(dec.backoff(copyBackoff)); dec.Now.Before(due) {
			return dec.reportRecovery(Wait{Until: dec.capAtDeadline(due)})
		}
		return dec.planSend(resendAttempt)
	}
	return dec.recordUnknown(textUnknown)
}

// resendsUnknown reports whether onUnknown: Resend applies. It doesn't apply to an attempt that was restored from a
// backup, which has most likely arrived after the backup was taken. Nor does it apply to a message whose task was once
// found, which has certainly arrived.
func (dec *decision) resendsUnknown() bool {
	return dec.spec.OnUnknown == v1alpha1.UnknownResend && !dec.record.IsFromBackup() &&
		dec.record.FoundAt == ""
}

// recordUnknown writes the phase Unknown, with the evidence that a person needs to resolve the message.
func (dec *decision) recordUnknown(t text) Step {
	s := dec.newDraft()
	dec.recordAttempt(s)
	s.Delivery.State = v1alpha1.DeliveryOpen
	s.report(dec.explain(t, "message", dec.envelope.MessageID, "evidence", dec.describeEvidence()+dec.describeLastError()))
	return dec.planUpdate(s, Wait{})
}

// describeLastError returns a sentence about the error of the latest attempt; empty if the status has no error. Some
// agents report a failure of their model only as such an error.
func (dec *decision) describeLastError() string {
	switch last := dec.status.Delivery.LastError; {
	case last.Code == wire.CodeTimeout:
		return dec.fill(". The agent didn't respond within spec.delivery.attemptTimeout. " +
			"If it responds only when its work is done, raise that for later messages: " + editAgentCommand)
	case last.Message != "":
		return ". The last attempt ended with: " + strings.TrimSuffix(last.Message, ".")
	}
	return ""
}

// describeEvidence says why the lookup or the poll couldn't show whether the agent has the message.
func (dec *decision) describeEvidence() string {
	r := cmp.Or(dec.lookupResult(), dec.Calls[CallKey{wire.GetTask, dec.envelope.TaskID}])
	switch {
	case knownToDiffer(dec.attempt.Endpoint, dec.Agent.Endpoint):
		return "the attempt went to another endpoint than the RemoteAgent names now"
	case r == nil && !dec.canLookUp():
		return "its contract has no task lookup"
	case r == nil:
		return "its tasks weren't searched"
	case r.Code == wire.CodeLookupUnsupported:
		return "it refuses to list its tasks (if it lists them only to known callers, " +
			"set spec.authentication of the RemoteAgent; otherwise dedup-proxy prevents this for later messages)"
	case r.Operation == wire.ListTasks && r.Outcome == wire.Absent:
		return r.Detail
	case r.Outcome == wire.Accepted:
		return "the task's history doesn't show the message"
	}
	return "the last search failed with " + r.Code
}

// explainRecovery says how the operator goes on after an attempt whose outcome isn't known. The code is that of the
// latest copy's error.
func (dec *decision) explainRecovery(code wire.Code) *record.Report {
	p := dec.explain(textRecovering, "attempt", fmt.Sprint(dec.attempt.Number), "how", dec.describeRecovery())
	switch suspension := dec.checkSuspension(); {
	case !dec.canReplay():
		return p
	case suspension != nil:
		return inPhase(suspension, p.Phase)
	}
	return dec.explainError(code, p)
}

// describeRecovery says how the operator finds out the outcome of an attempt.
func (dec *decision) describeRecovery() string {
	switch {
	case dec.canReplay() && dec.checkReplay() == nil:
		return "the identical message is sent again"
	case dec.envelope.TaskID != "":
		return "the operator polls the task that the message continues"
	case !dec.canLookUp() && !dec.canEncode():
		return "the agent can't be asked, and only a newer manager can send the message again"
	case !dec.canLookUp(), dec.lookupResult() != nil && dec.lookupResult().Code == wire.CodeLookupUnsupported:
		return "the agent can't be asked, and the message is never sent again automatically. It becomes Unknown by " +
			dec.attempt.Deadline.UTC().Format(time.RFC3339) + " unless the response comes"
	}
	return "the operator looks the message up among the agent's tasks. The message may still arrive until " +
		dec.attempt.Deadline.Add(dec.Agent.ConsistencyDelay).UTC().Format(time.RFC3339)
}
