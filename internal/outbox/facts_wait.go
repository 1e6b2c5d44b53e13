// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// This file determines how long the operator waits for the task of an attempt in doubt to appear.

const (
	// quickErrorWindow is how soon an error response has to arrive to end an attempt. A later error may be the timeout
	// of a gateway, behind which the agent is still working.
	quickErrorWindow = 10 * time.Second

	// lostConnectionWait is how long after its start an attempt whose connection was lost stays in doubt, if the agent
	// can't be asked about it.
	lostConnectionWait = 30 * time.Second
)

// consistencyTime returns the end of the attempt plus the agent's consistency delay. Until then the task may still
// appear, so not finding it means nothing.
func (dec *decision) consistencyTime() time.Time {
	return dec.attemptEnd().Add(dec.Agent.ConsistencyDelay)
}

// attemptEnd returns when the latest attempt counts as over: at a quick error response, and otherwise at its deadline.
//
// A quick error is good evidence, but no proof. It is enough to ask the user, and never enough to send again.
func (dec *decision) attemptEnd() time.Time {
	responded := dec.errorResponseTime()
	quick := !responded.IsZero() && responded.Sub(dec.attempt.Started) <= quickErrorWindow
	if !quick || dec.maySendAgainAutomatically() {
		return dec.attempt.Deadline
	}

	return earliest(responded, dec.attempt.Deadline)
}

// errorResponseTime returns when the latest attempt got an error response, or zero if the status records none.
func (dec *decision) errorResponseTime() time.Time {
	responded := dec.status.Delivery.LastError.Internal.ResponseTime
	if responded == nil || !dec.isAttemptInStatus() {
		return time.Time{}
	}
	return responded.Time
}

// maySendAgainAutomatically reports whether recovery can lead to another attempt without the user.
func (dec *decision) maySendAgainAutomatically() bool {
	return dec.Agent.Deduplicates || dec.Agent.Lookup == v1alpha1.LookupAuthoritative || dec.mayRepeatWork()
}

// recoveryEndWithoutLookup returns when to end a recovery that has no way to find the task.
func (dec *decision) recoveryEndWithoutLookup() time.Time {
	if dec.hasLastError(wire.CodeInProgress) {
		return dec.attempt.Deadline // a draining manager may still get the response to an earlier attempt
	}
	if dec.attempt.Holder != dec.Self || !dec.errorResponseTime().IsZero() {
		return dec.attemptEnd()
	}

	// This process knows that its own call has returned, so there is no response left to wait for.
	return earliest(dec.attempt.Deadline, dec.attempt.Started.Add(lostConnectionWait))
}
