// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// This file detects a message that fails on every attempt although its agent is up. The operator keeps sending such a
// message, but reports it as Stalled, so that it no longer holds back the jobs that are queued behind it.

// sendErrorsAfter is how long the attempts of a message may keep failing before it needs the user's attention.
const sendErrorsAfter = 5 * time.Minute

// Failures summarizes the attempts of a message that have failed in this process.
type Failures struct {
	// Count is the number of failed attempts.
	Count int

	// first and last are the ends of the current series of consecutive errors.
	first time.Time
	last  time.Time
}

// Observe updates the summary with the result of any call.
func (f *Failures) Observe(result *CallResult) {
	if result.hasPayload() && result.Operation != wire.GetTask {
		*f = Failures{} // the agent has the message
		return
	}
	if result.Operation != wire.SendMessage {
		return
	}

	if result.IsFailedAttempt() {
		f.Count++
	}

	// After a timeout, an agent that blocks is probably still working on the message.
	timedOut := result.Code == wire.CodeTimeout || result.Code == "GatewayTimeout"
	if !result.IsFailedAttempt() || timedOut {
		*f = Failures{Count: f.Count}
		return
	}

	f.first = cmp.Or(f.first, result.At)
	f.last = result.At
}

func (f *Failures) arePersistent() bool {
	return f.last.Sub(f.first) >= sendErrorsAfter
}

// IsFailedAttempt reports whether a SendMessage call was ambiguous, and not because the operator interrupted it.
func (r *CallResult) IsFailedAttempt() bool {
	return r.Outcome == wire.Ambiguous && r.Code != wire.CodeCanceled
}

// requirePingIfFailing asks for a ping before the replay of a message that keeps failing, to tell a bad message from
// an outage. The replay follows regardless of the result.
func (dec jobDecision) requirePingIfFailing() Step {
	if !dec.Failures.arePersistent() || dec.waitsFor(v1alpha1.WaitsForAcceptance) {
		return nil
	}
	return dec.planEachCall([]Call{dec.pingCall()}, dec.afterReconcile)
}

// isMessageFailing reports whether the attempts have failed for sendErrorsAfter at an agent that is up. Once the status
// shows that, it stays true across a restart.
func (dec *decision) isMessageFailing() bool {
	if dec.waitsFor(v1alpha1.WaitsForAcceptance) {
		return true
	}

	// Each attempt of a reply follows a successful poll.
	agentIsUp := dec.record.IsReply() || dec.hasAgentJustResponded()
	return agentIsUp && !dec.Outage && dec.Failures.arePersistent()
}
