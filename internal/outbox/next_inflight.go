// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/outbox/text"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file decides what happens while a SendMessage call awaits its response. Many agents respond only when the work
// is done, so such a call is a running task whose id isn't known yet. To stop that task, the operator has to look it
// up. The call stays open until then, because its response may be the only source of the id.

const (
	// reportSendAfter is how long a response may take before the status shows the send. An agent that responds at once
	// causes no extra write, and a job at one that is already working on it doesn't look idle.
	reportSendAfter = 3 * time.Second

	// responseGrace is how long a response may take after a lookup has shown that the agent's turn is over.
	responseGrace = 30 * time.Second

	// cancelBlockedAfter is how long a send may be open before a cancellation that waits for it needs a user.
	cancelBlockedAfter = 5 * time.Minute
)

// NextWhileSending replaces [Next] while the caller's own SendMessage call is in flight. The caller asks periodically,
// and State.Calls holds only the calls that it has made since the send began.
//
// The step is an [Update] that reports the wait, a [Call] that looks the task up, [ExtendDeadline], [AbortSend] or
// [Wait].
func NextWhileSending(state State) Step {
	dec := newDecision(state)

	resolution := dec.applicableResolution()
	resolved := resolution != nil && resolution.Action.Ends()
	if resolved || dec.hasPassed(dec.deletionDeadline()) {
		return AbortSend{}
	}

	if !dec.hasOwnAttemptInDoubt() {
		// Another process has taken over. The response may still have results that it can't see.
		return Wait{}
	}

	if dec.isSlowSend() && dec.hasPassed(dec.sendEnd()) {
		return AbortSend{TimedOut: true}
	}
	if step := dec.planExtension(); step != nil {
		return step
	}

	if job, ok := dec.kind.(jobDecision); ok && job.mustStopTask() {
		return job.planStopWhileSending()
	}

	if dec.Now.Sub(dec.attempt.Started) < reportSendAfter {
		return Wait{}
	}
	return dec.planResponseWait()
}

// planResponseWait reports the wait for a response that is still wanted, and watches over a slow send.
func (dec *decision) planResponseWait() Step {
	switch {
	case dec.ResponseDeadline.IsZero():
		return dec.planAwaitedResponse(text.HeldResponse, Wait{})
	case dec.isSlowSend():
		return dec.planAwaitedResponse(text.SlowResponse, dec.planSlowSend())
	default:
		return dec.planAwaitedResponse(text.SlowResponse, Wait{})
	}
}

func (dec *decision) hasOwnAttemptInDoubt() bool {
	inDoubt := dec.record.Lifecycle == record.Active && dec.record.Delivery == record.InDoubt
	return inDoubt && dec.attempt.Holder == dec.Self
}

// mustStopTask reports whether the job's task would be canceled if its id were known.
func (dec jobDecision) mustStopTask() bool {
	if dec.Delegation.DeletionTimestamp != nil {
		return dec.reasonToKeepTask() == ""
	}
	return dec.spec.Cancel || dec.hasPassed(dec.activeDeadlineFrom(dec.startTime()))
}

// planStopWhileSending plans lookups until one finds the task, and then ends the send. Next binds and cancels the task.
func (dec jobDecision) planStopWhileSending() Step {
	found := dec.lookupMatch()
	if found != nil && dec.checkSameMessage(found.Task) == nil {
		return dec.planStopWithTask(found)
	}

	previous := dec.lookupResult()
	refused := previous != nil && previous.Outcome == wire.Refused
	if refused || !dec.canLookUp() {
		return dec.planStopWithoutTask(text.StopAwaitsResponse, Wait{})
	}

	_, step := dec.planCall(dec.lookupCall(), afterFailure)
	if previous == nil {
		return dec.planAwaitedResponse(text.StopAwaitsLookup, step)
	}
	return dec.planStopWithoutTask(text.StopAwaitsLookup, cmp.Or[Step](step, Wait{}))
}

// planStopWithTask ends the send, so that the task that a lookup has found can be canceled.
//
// A forced retry keeps the messageId of an abandoned attempt. A task whose turn is over may be that attempt's, and
// binding it would end the job while its own task runs. A running task has to be canceled, whichever attempt it is of.
func (dec jobDecision) planStopWithTask(found *CallResult) Step {
	if dec.isForced() && found.shown.isTurnOver() {
		return dec.planStopWithoutTask(text.StopAwaitsLookup, Wait{})
	}
	return dec.planAbort(found)
}

// planStopWithoutTask reports that the task to stop can't be found, and asks for a user after cancelBlockedAfter. The
// send stays open: hanging up wouldn't stop the work, and safeToRepeat would then repeat it.
func (dec jobDecision) planStopWithoutTask(template text.Template, ifUnchanged Step) Step {
	endsSoon := dec.Delegation.DeletionTimestamp != nil || dec.hasPassed(dec.sendEnd())
	if !endsSoon && dec.hasPassed(dec.attempt.Started.Add(cancelBlockedAfter)) {
		template = text.CancelBlocked
	}
	return dec.planAwaitedResponse(template, ifUnchanged)
}

// planAbort ends the send of a task that a lookup has found. If the task is no longer running, the response is on its
// way, and is worth waiting for: some agents return their results only there.
func (dec *decision) planAbort(found *CallResult) Step {
	if found.shown.isTurnOver() && dec.Now.Sub(found.At) < responseGrace {
		return Wait{}
	}
	return AbortSend{}
}

// planAwaitedResponse returns the update that reports what the send is waiting for. It marks the attempt as in doubt,
// as any other process would on seeing the journal.
func (dec *decision) planAwaitedResponse(template text.Template, ifUnchanged Step) Step {
	// If another process has reported the attempt, the two would keep overwriting each other.
	if dec.isAttemptInStatus() && !dec.waitsFor(v1alpha1.WaitsForResponse) {
		return ifUnchanged
	}

	end := earliest(dec.sendEnd(), dec.deletionDeadline())
	report := dec.explain(template, "time", end.UTC().Format(time.RFC3339))
	return dec.planInDoubt(report, ifUnchanged)
}
