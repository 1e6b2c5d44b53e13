// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file says what the agent's contract allows for an open attempt: whether a copy is safe, and whether a lookup
// that finds nothing is proof.

// readContract returns what the agent promises about an attempt that begins now.
func (dec *decision) readContract() record.Contract {
	contract := record.Contract{Since: dec.Now.UTC(), Caller: dec.Agent.Caller}
	if dec.Agent.Deduplicates {
		contract.DeduplicatedUntil = contract.Since.Add(dec.Agent.Retention)
	}
	if dec.Agent.Lookup == v1alpha1.LookupAuthoritative {
		contract.ListedUntil = contract.Since.Add(dec.Agent.LookupRetention)
	}
	return contract
}

// mayNeedReplay reports whether the recovery may send a copy, if the body is still the same.
func (dec *decision) mayNeedReplay() bool {
	return !dec.record.IsUnsent() && !dec.kind.isWithdrawn() &&
		(dec.Now.Before(dec.lastReplayTime()) || dec.agentRequestedReplay())
}

// canReplay reports whether the agent is certain to deduplicate a copy that is sent now. It is false for a withdrawn
// message, and if the agent has refused a copy or lost track of the message. The operator then uses a lookup.
func (dec *decision) canReplay() bool {
	if dec.hasLastError(wire.CodeCopyRefused) || dec.hasLastError(wire.CodeCopyUnresolved) {
		return false
	}
	return dec.maySendSameMessage() && dec.Now.Before(dec.lastReplayTime())
}

// agentRequestedReplay reports whether an agent without a promise to deduplicate has recently responded with
// InProgress. That response asks the client to send the same message again.
func (dec *decision) agentRequestedReplay() bool {
	return dec.hasLastError(wire.CodeInProgress) && dec.maySendSameMessage() &&
		dec.attempt.Contract.DeduplicatedUntil.IsZero() &&
		dec.Now.Before(dec.attempt.Deadline.Add(maxRetryAfter+time.Minute))
}

// maySendSameMessage reports whether a copy is still wanted, has the same meaning and encoding as the earlier attempts,
// and goes to the same endpoint.
func (dec *decision) maySendSameMessage() bool {
	return !dec.kind.isWithdrawn() && !dec.kind.isOutdated() && dec.canEncode() && dec.usedCurrentEndpoint()
}

// lastReplayTime is the latest time at which a copy may start, so that it ends while the agent still deduplicates the
// message. Both the contract in the journal and the RemoteAgent's current contract must allow the copy. It is zero if
// no copy is safe.
func (dec *decision) lastReplayTime() time.Time {
	promised := dec.attempt.Contract
	if promised.DeduplicatedUntil.IsZero() || !dec.Agent.Deduplicates || promised.Caller != dec.Agent.Caller {
		return time.Time{}
	}
	return earliest(promised.DeduplicatedUntil, promised.Since.Add(dec.Agent.Retention)).Add(-dec.Agent.AttemptTimeout)
}

// provesAbsence reports whether a lookup that didn't find the message proves that no attempt has arrived. Both the
// contract in the journal and the RemoteAgent's current contract must promise that.
func (dec *decision) provesAbsence(r *CallResult) bool {
	promised := dec.attempt.Contract
	return dec.Agent.Lookup == v1alpha1.LookupAuthoritative && !r.IsPartial() &&
		dec.usedCurrentEndpoint() && promised.Caller == dec.Agent.Caller && dec.record.End == nil &&
		r.At.Before(promised.ListedUntil) && r.At.Before(promised.Since.Add(dec.Agent.LookupRetention))
}

// usedCurrentInterface reports whether the latest attempt used the URL, binding and version that the RemoteAgent names
// now.
func (dec *decision) usedCurrentInterface() bool {
	return dec.attempt.Endpoint == dec.Agent.Endpoint && dec.attempt.Version == dec.Agent.Version
}

// usedCurrentEndpoint reports whether all attempts that may have arrived went to the RemoteAgent's current endpoint.
// Another endpoint can neither deduplicate nor list them.
func (dec *decision) usedCurrentEndpoint() bool {
	return dec.attempt.Endpoint == dec.Agent.Endpoint && !dec.attempt.Elsewhere
}
