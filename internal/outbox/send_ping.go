// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// This file lets a job go only to an agent that has just responded. Behind a gateway, an agent that is down responds
// with 503, which doesn't prove that a message hasn't arrived. So each short outage would make new jobs Unknown.

func (dec jobDecision) pingCall() Call {
	return Call{Operation: wire.Ping, Until: dec.waitForDeadline().Until}
}

// requireRecentResponse pings the agent, unless it has responded to a ping or a lookup in this pass.
func (dec jobDecision) requireRecentResponse() Step {
	for key, r := range dec.Calls {
		if key.isLookup() && !r.isFromEarlierPass && r.ServerResponded() {
			return nil
		}
	}
	return dec.pingCall()
}

// requireNoOutage repeats a ping that has failed. It is a gate of its own, so that no message is built meanwhile.
func (dec jobDecision) requireNoOutage() Step {
	call := dec.pingCall()
	if r := dec.Calls[call.Key()]; r == nil || r.ServerResponded() {
		return nil
	}
	return dec.repeatLookup(call)
}
