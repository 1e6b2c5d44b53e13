// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"maps"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
)

// Operation is an A2A operation that the operator calls (A2A 1.0, section 3.1).
type Operation string

// The operations.
const (
	SendMessage Operation = "SendMessage"
	ListTasks   Operation = "ListTasks"
	GetTask     Operation = "GetTask"
	CancelTask  Operation = "CancelTask"
	// SearchTask is a GetTask that is Absent unless the task's history has the message of the Query.
	SearchTask Operation = "SearchTask"
)

// Result is the outcome of a call that this process made for a Delegation.
type Result struct {
	Operation Operation
	wire.Exchange
	// Attempt is the attempt that SendMessage made, as it was journalled, or was to be.
	Attempt Attempt
	// Endpoint is the digest of the endpoint that was called, and Credentials the version of the call's credentials.
	Endpoint, Credentials string
	// Started and At are when the call began and ended.
	Started, At time.Time
	// Since is when the call first ended with this outcome, without another one in between.
	Since time.Time
	// isOld says that an earlier pass made the call. What it showed isn't written any more: another process may know
	// better, and the two would go on correcting each other.
	isOld bool
}

// isConclusive reports whether a lookup or a poll showed what the agent has.
func (r *Result) isConclusive() bool { return r.Outcome == wire.Accepted || r.Outcome == wire.Absent }

// isResponse reports whether the agent responded to a request to cancel. If it shows another task under the id, that
// counts after a minute, as in polls: each replica of an agent may have a task of that id.
func (r *Result) isResponse() bool {
	if r.Code == wire.CodeForeignTask && r.At.Sub(r.Since) < taskLostAfter {
		return false
	}
	return r.isConclusive() || r.Outcome == wire.Refused
}

// Calls has the latest result of each call that this process made for a Delegation.
//
// A result shows the agent's task only in the pass that made the call. It is empty after a restart, which costs a call.
type Calls map[CallKey]*Result

// CallKey tells calls apart by the Operation and the TaskID of their Call.
type CallKey struct {
	Operation Operation
	TaskID    string
}

func (k CallKey) isLookup() bool { return k.Operation == ListTasks || k.Operation == SearchTask }

// Add adds the result of a call that ended at a time.
func (c Calls) Add(key CallKey, r *Result, at time.Time) {
	r.Operation, r.At, r.Since = key.Operation, at, at
	if last := c[key]; last != nil && last.Outcome == r.Outcome && last.Endpoint == r.Endpoint {
		r.Since = last.Since
	}
	c[key] = r
}

// withoutOutdatedLookups leaves out lookups at other endpoints or with other credentials, which may show other tasks.
func (c Calls) withoutOutdatedLookups(agent *Agent) Calls {
	kept := c
	for key, r := range c {
		if key.isLookup() && (differs(r.Endpoint, agent.Endpoint) || differs(r.Credentials, agent.Credentials)) {
			kept = maps.Clone(kept)
			delete(kept, key)
		}
	}
	return kept
}

// DropPayload forgets what agents returned, which may take much memory, and keeps the outcomes.
func (c Calls) DropPayload() { c.dropPayloadExcept("") }

// DropSnapshots is DropPayload that keeps the response to the message. Call it before deciding again after a failed
// write: a poll may be older than the newer version of the Delegation, and must not be written over it.
func (c Calls) DropSnapshots() { c.dropPayloadExcept(SendMessage) }

func (c Calls) dropPayloadExcept(operation Operation) {
	for key, r := range c {
		if key.Operation == operation {
			continue
		}
		if key.isLookup() && r.Task != nil {
			delete(c, key) // it was found, and that isn't on record: the next pass has to find it again
			continue
		}
		kept := *r
		kept.Task, kept.Response, kept.ResponseParts, kept.Others, kept.isOld = nil, nil, nil, nil, true
		c[key] = &kept
	}
}
