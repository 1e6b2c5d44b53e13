// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file checks that a message that got a 429 has started no task, before it is sent again.

// requireAbsentSinceRateLimit looks for a message that got a 429 before it is sent again, because an agent may pass on
// its model's 429 after it has worked. The lookup takes the place of the ping. If it fails, or is itself rate limited
// for lookupFailureLimit, the ping decides.
func (dec jobDecision) requireAbsentSinceRateLimit() Step {
	if !dec.wasRateLimited() {
		return nil
	}

	call := dec.lookupCall()
	if call.Query.ContextID == "" {
		call.Query.After = dec.attempt.Started.Add(-maxClockSkew)
	}

	result := dec.Calls[call.Key()]
	if result == nil {
		return call
	}
	if result.Outcome == wire.Refused {
		return nil
	}
	if result.Code == wire.CodeTooManyRequests && result.At.Sub(result.Since) < lookupFailureLimit {
		return dec.planFailedLookup(call)
	}

	return dec.planEachCall([]Call{call}, dec.afterAttemptOrReconcile)
}

// wasRateLimited reports whether a job's last attempt got a 429 from an agent at which only a lookup can tell more.
func (dec *decision) wasRateLimited() bool {
	wasRefused := dec.record.Delivery == record.NotAccepted && dec.hasLastError(wire.CodeTooManyRequests)
	needsLookup := dec.canLookUp() && !dec.Agent.Deduplicates

	return wasRefused && needsLookup && !dec.record.IsReply()
}

// followsOwnRateLimit reports whether this process has made that attempt, so that the record can't be outdated.
func (dec *decision) followsOwnRateLimit() bool {
	if !dec.wasRateLimited() || dec.attempt.Holder != dec.Self {
		return false
	}
	return dec.usedCurrentEndpoint() && dec.attempt.Credentials == dec.Agent.Credentials
}
