// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentpool

import (
	"context"
	"errors"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/fair"
)

// This file has the budgets. Each has a share for every namespace, so that one namespace can't use it up. The table in
// docs/contributing/limits.md lists them; agentclient.ResponseMemory has the numbers for large responses.

// FreeMessageBytes is the size of the largest message that counts against no budget. Such a message never waits for the
// large messages of other namespaces.
const FreeMessageBytes = 32 << 10

const (
	// maxCallsPerNamespace keeps agents that never respond from occupying all workers.
	maxCallsPerNamespace = 200
	// These bound the messages that are being built or written. Encoding takes several times the size of a message.
	maxMessageBytesPerNamespace, maxMessageBytesPerAgent, maxMessageBytes = 12 << 20, 16 << 20, 32 << 20
	// maxStreamsPerNamespace bounds the buffers for events, and leaves streams for other namespaces.
	maxStreamsPerNamespace = 100
	// maxWritesPerNamespace keeps the writes of one namespace from queueing up in the API server, in front of the writes
	// and the watch events of other namespaces. A write waits for its turn for maxWriteWait at most.
	maxWritesPerNamespace = 16
	maxWriteWait          = 30 * time.Second
	// These bound the responses that wait in memory until they can be written.
	maxUnwrittenPerNamespace, maxUnwritten = 16 << 20, 48 << 20
)

// request is a request for a lease that a Delegation holds.
type request = fair.Request[types.NamespacedName]

// AcquireSlot reports whether the Delegation may call the agent now, and hold a message of the given size. If not, the
// Delegation waits in the agent's queue, and is reconciled when it has the slot. ReleaseSlot ends both.
func (a *Agent) AcquireSlot(priority fair.Priority, bytes int) bool {
	name, enqueue := a.delegation, a.pool.Polls.Enqueue // the queued callback must not keep the Agent in memory
	return a.pool.slots.TryAcquire(request{
		Holder: name, Namespace: name.Namespace, Priority: priority, Bytes: countMessageBytes(bytes),
		Limits: []fair.Limit{
			{Scope: a.UID, Permits: a.maxInFlight, Bytes: maxMessageBytesPerAgent},
			{Scope: name.Namespace, Permits: maxCallsPerNamespace, Bytes: maxMessageBytesPerNamespace},
			{Permits: fair.Unlimited, Bytes: maxMessageBytes},
		},
		Wake: func() { enqueue(name, 0) },
	})
}

// countMessageBytes returns how many bytes of a message count. The largest message has to fit into an unused share.
func countMessageBytes(bytes int) int {
	if bytes <= FreeMessageBytes {
		return 0
	}
	return min(bytes, maxMessageBytesPerNamespace)
}

// ShrinkSlot returns the memory of a Delegation's slot beyond the given size of its message.
func (p *Pool) ShrinkSlot(name types.NamespacedName, bytes int) {
	p.slots.Shrink(name, countMessageBytes(bytes))
}

// ReleaseSlot frees a Delegation's slot, or takes the Delegation out of the queue.
func (p *Pool) ReleaseSlot(name types.NamespacedName) { p.slots.Release(name) }

// CountQueued returns how many calls to an agent wait for a slot.
func (p *Pool) CountQueued(agent types.UID) int {
	_, waiting := p.slots.Count(agent)
	return waiting
}

// AwaitRate waits until the agent's requestsPerSecond permit another call.
func (a *Agent) AwaitRate(ctx context.Context, priority fair.Priority) error {
	return a.state.rate.Wait(ctx, a.delegation.Namespace, priority)
}

// ReserveResponses returns the memory reservation for the large responses of one reconcile. It counts against the
// Delegation's namespace, and during a call also against the agent's namespace. So neither a tenant nor a shared agent
// can take all reservations.
func (p *Pool) ReserveResponses(d *v1alpha1.Delegation) *agentclient.Reservation {
	return p.responses.NewReservation(d.Namespace, d.AgentKey().Namespace)
}

var errNoWriteTurn = errors.New("other writes of the namespace take too long; an admission webhook may hang")

// AwaitWrite waits until the journal or the status of a Delegation may be written. The turn lasts until EndWrite, and a
// Delegation that has it already doesn't wait.
func (p *Pool) AwaitWrite(ctx context.Context, name types.NamespacedName, priority fair.Priority) error {
	ctx, cancel := context.WithTimeoutCause(ctx, maxWriteWait, errNoWriteTurn)
	defer cancel()
	return p.writes.Acquire(ctx, request{
		Holder: name, Namespace: name.Namespace, Priority: priority,
		Limits: []fair.Limit{{Scope: name.Namespace, Permits: maxWritesPerNamespace}},
	})
}

// EndWrite ends the turn of AwaitWrite, if the Delegation has one.
func (p *Pool) EndWrite(name types.NamespacedName) { p.writes.Release(name) }

// ReserveUnwritten reports whether a Delegation's response may stay in memory until it can be written. A response that
// a poll can fetch again only gets the first half of the budget, which leaves room for those that exist nowhere else.
func (p *Pool) ReserveUnwritten(name types.NamespacedName, bytes int, canBeFetched bool) bool {
	share, all := maxUnwrittenPerNamespace, maxUnwritten
	if canBeFetched {
		share, all = share/2, all/2
	}
	return p.unwritten.TryAcquire(request{Holder: name, Namespace: name.Namespace, Bytes: bytes, Limits: []fair.Limit{
		{Scope: name.Namespace, Permits: fair.Unlimited, Bytes: share}, {Permits: fair.Unlimited, Bytes: all},
	}})
}

// ReleaseUnwritten ends the reservation of ReserveUnwritten, if there is one.
func (p *Pool) ReleaseUnwritten(name types.NamespacedName) { p.unwritten.Release(name) }
