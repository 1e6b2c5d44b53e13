// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentpool

import (
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/slots"
)

// This file has the budgets. Each has a share for every namespace, so that one namespace can't use it up. The table in
// docs/operate.md lists them; agent.ResponseMemory has the numbers for large responses.

// FreeMessageBytes is the size of the largest message that doesn't count against callBudget.
const FreeMessageBytes = 32 << 10

// callBudget bounds the calls, and the messages that are built for them. A message takes several times its size while
// it is encoded.
var callBudget = slots.Budget{
	SlotsPerNamespace: 200,
	FreeBytes:         FreeMessageBytes, BytesPerNamespace: 12 << 20, BytesPerAgent: 16 << 20, Bytes: 32 << 20,
}

const (
	// maxStreamsPerNamespace bounds the buffers for events, and leaves streams for other namespaces.
	maxStreamsPerNamespace = 100
	// maxWritesPerNamespace keeps the writes of one namespace from queueing up in the API server, in front of the writes
	// and the watch events of other namespaces. A write waits for its turn for maxWriteWait at most.
	maxWritesPerNamespace = 16
	maxWriteWait          = 30 * time.Second
	// These bound the responses that wait in memory until they can be written.
	maxUnwrittenPerNamespace, maxUnwritten = 16 << 20, 48 << 20
)

// ReserveResponses returns the memory reservation for the large responses of one reconcile. It counts against the
// Delegation's namespace, and during a call also against the agent's namespace. So neither a tenant nor a shared agent
// can take all reservations.
func (p *Pool) ReserveResponses(d *v1alpha1.Delegation) *agent.Reservation {
	return p.responses.NewReservation(d.Namespace, d.AgentKey().Namespace)
}

var errNoWriteTurn = errors.New("other writes of the namespace take too long; an admission webhook may hang")

// AwaitWrite waits until the journal or the status of a Delegation may be written. The turn lasts until EndWrite, and a
// Delegation that has it already doesn't wait.
func (p *Pool) AwaitWrite(ctx context.Context, name types.NamespacedName, priority slots.Priority) error {
	granted := make(chan struct{})
	if p.writes.Acquire(slots.Request{
		Holder: name.String(), Namespace: name.Namespace, Limits: slots.Limits{InFlight: math.MaxInt32},
		Priority: priority, Wake: func() { close(granted) },
	}) {
		return nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, maxWriteWait, errNoWriteTurn)
	defer cancel()
	select {
	case <-granted:
		return nil
	case <-ctx.Done():
		p.EndWrite(name)
		return context.Cause(ctx)
	}
}

// EndWrite ends the turn of AwaitWrite, if the Delegation has one.
func (p *Pool) EndWrite(name types.NamespacedName) { p.writes.Release(name.String()) }

// unwrittenBudget counts the bytes of the responses that wait in memory.
type unwrittenBudget struct {
	mu           sync.Mutex
	byDelegation map[types.NamespacedName]int
	byNamespace  map[string]int
	total        int
}

// ReserveUnwritten reports whether a Delegation's response may stay in memory until it can be written. A response that
// a poll can fetch again only gets the first half of the budget, which leaves room for those that exist nowhere else.
func (p *Pool) ReserveUnwritten(name types.NamespacedName, bytes int, canBeFetched bool) bool {
	b := &p.unwritten
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.byDelegation[name] >= bytes {
		return true
	}
	b.release(name)
	share, all := maxUnwrittenPerNamespace, maxUnwritten
	if canBeFetched {
		share, all = share/2, all/2
	}
	if b.byNamespace[name.Namespace]+bytes > share || b.total+bytes > all {
		return false
	}
	if b.byDelegation == nil {
		b.byDelegation, b.byNamespace = map[types.NamespacedName]int{}, map[string]int{}
	}
	b.byDelegation[name] = bytes
	b.byNamespace[name.Namespace] += bytes
	b.total += bytes
	return true
}

// ReleaseUnwritten ends the reservation of ReserveUnwritten, if there is one.
func (p *Pool) ReleaseUnwritten(name types.NamespacedName) {
	p.unwritten.mu.Lock()
	defer p.unwritten.mu.Unlock()
	p.unwritten.release(name)
}

func (b *unwrittenBudget) release(name types.NamespacedName) {
	bytes, isReserved := b.byDelegation[name]
	if !isReserved {
		return
	}
	delete(b.byDelegation, name)
	b.total -= bytes
	if b.byNamespace[name.Namespace] -= bytes; b.byNamespace[name.Namespace] == 0 {
		delete(b.byNamespace, name.Namespace)
	}
}
