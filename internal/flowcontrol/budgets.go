// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package flowcontrol

import (
	"context"
	"errors"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/admission"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/fair"
)

const (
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
	// Admission decides which job starts next at each agent.
	Admission admission.Pool

	slots     fair.Queue[types.NamespacedName]
	writes    fair.Queue[types.NamespacedName]
	unwritten fair.Queue[types.NamespacedName]
}

type request = fair.Request[types.NamespacedName]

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
