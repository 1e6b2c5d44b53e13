// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package flowcontrol keeps one namespace or one agent from exhausting the manager. Every limited resource has a
// budget, of which each namespace gets only a share. docs/contributing/limits.md lists the numbers.
//
// This package has the budgets of Delegations. Its subpackages have the mechanisms:
//
//   - fair is the queue on which all budgets are built.
//   - admission enforces a RemoteAgent's maxActiveTasks.
//   - workers shares a controller's workers among namespaces.
//   - backoff computes retry delays.
package flowcontrol

import (
	"context"
	"errors"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/admission"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/fair"
)

// FreeMessageBytes is the size of the largest message that counts against no memory budget. Such a message never waits
// for the large messages of other namespaces.
const FreeMessageBytes = 32 << 10

const (
	// maxCallsPerNamespace keeps unresponsive agents from occupying all workers.
	maxCallsPerNamespace = 200

	// These bound the messages that are being built or sent. Encoding takes several times the size of a message.
	maxMessageBytesPerNamespace = 12 << 20
	maxMessageBytesPerAgent     = 16 << 20
	maxMessageBytes             = 32 << 20

	// maxWritesPerNamespace keeps one namespace's writes from queueing up in the API server, ahead of the writes and
	// watch events of other namespaces.
	maxWritesPerNamespace = 16
	maxWriteWait          = 30 * time.Second

	// These bound the bytes of responses that wait in memory until they can be written.
	maxUnwrittenPerNamespace = 16 << 20
	maxUnwritten             = 48 << 20
)

var errNoWritePermit = errors.New("other writes of the namespace take too long; an admission webhook may hang")

// Budgets grants permits to Delegations, which it identifies by name. Acquiring a permit that is already held, or
// releasing one that isn't, does nothing. Budgets is safe for concurrent use.
type Budgets struct {
	// Wake triggers a reconcile of a Delegation that has been granted the call slot that it was queued for.
	Wake func(types.NamespacedName)
	// Admission enforces each agent's spec.delivery.maxActiveTasks.
	Admission admission.Pool

	slots     fair.Queue[types.NamespacedName]
	writes    fair.Queue[types.NamespacedName]
	unwritten fair.Queue[types.NamespacedName]
}

type request = fair.Request[types.NamespacedName]

// Slot describes the permit for one concurrent call to an agent.
type Slot struct {
	// Agent is the UID of the RemoteAgent.
	Agent types.UID
	// MaxInFlight is the agent's number of slots.
	MaxInFlight int
	Priority    fair.Priority
	// MessageBytes is the memory to reserve for a message, or zero for a call without one.
	MessageBytes int
}

// TryAcquireSlot reports whether the Delegation may call the agent now. If not, the Delegation is queued, and is woken
// when it has the slot.
func (b *Budgets) TryAcquireSlot(name types.NamespacedName, slot Slot) bool {
	return b.slots.TryAcquire(request{
		Holder:    name,
		Namespace: name.Namespace,
		Priority:  slot.Priority,
		Bytes:     chargedBytes(slot.MessageBytes),
		Limits: []fair.Limit{
			{Scope: slot.Agent, Permits: slot.MaxInFlight, Bytes: maxMessageBytesPerAgent},
			{Scope: name.Namespace, Permits: maxCallsPerNamespace, Bytes: maxMessageBytesPerNamespace},
			{Permits: fair.Unlimited, Bytes: maxMessageBytes},
		},
		Wake: func() { b.Wake(name) },
	})
}

// ShrinkSlot reduces the memory that is reserved with a Delegation's slot.
func (b *Budgets) ShrinkSlot(name types.NamespacedName, messageBytes int) {
	b.slots.Shrink(name, chargedBytes(messageBytes))
}

// ReleaseSlot frees a Delegation's slot, or removes the Delegation from the queue.
func (b *Budgets) ReleaseSlot(name types.NamespacedName) {
	b.slots.Release(name)
}

// QueuedCalls returns how many calls to an agent are waiting for a slot.
func (b *Budgets) QueuedCalls(agent types.UID) int {
	_, waiting := b.slots.Count(agent)
	return waiting
}

// chargedBytes returns how much of a message counts against the budgets. The largest message must fit into an unused
// share, or it would wait forever.
func chargedBytes(messageBytes int) int {
	if messageBytes <= FreeMessageBytes {
		return 0
	}

	return min(messageBytes, maxMessageBytesPerNamespace)
}

// AcquireWrite blocks until the Delegation may write to the API server. It fails after 30 seconds, or when ctx ends.
func (b *Budgets) AcquireWrite(ctx context.Context, name types.NamespacedName, priority fair.Priority) error {
	ctx, cancel := context.WithTimeoutCause(ctx, maxWriteWait, errNoWritePermit)
	defer cancel()

	return b.writes.Acquire(ctx, request{
		Holder:    name,
		Namespace: name.Namespace,
		Priority:  priority,
		Limits:    []fair.Limit{{Scope: name.Namespace, Permits: maxWritesPerNamespace}},
	})
}

// ReleaseWrite releases the permit from AcquireWrite.
func (b *Budgets) ReleaseWrite(name types.NamespacedName) {
	b.writes.Release(name)
}

// ReserveUnwritten reports whether a Delegation's response may stay in memory until it can be written. A response that
// a poll can fetch again gets only half of the budget, which leaves room for those that exist nowhere else.
func (b *Budgets) ReserveUnwritten(name types.NamespacedName, bytes int, refetchable bool) bool {
	share := maxUnwrittenPerNamespace
	total := maxUnwritten
	if refetchable {
		share /= 2
		total /= 2
	}

	return b.unwritten.TryAcquire(request{
		Holder:    name,
		Namespace: name.Namespace,
		Bytes:     bytes,
		Limits: []fair.Limit{
			{Scope: name.Namespace, Permits: fair.Unlimited, Bytes: share},
			{Permits: fair.Unlimited, Bytes: total},
		},
	})
}

// ReleaseUnwritten releases the reservation from ReserveUnwritten.
func (b *Budgets) ReleaseUnwritten(name types.NamespacedName) {
	b.unwritten.Release(name)
}
