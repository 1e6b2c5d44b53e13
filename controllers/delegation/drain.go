// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	ctrl "sigs.k8s.io/controller-runtime"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file drains the controller when the manager shuts down. No new call starts, but an open attempt continues until
// its response is written, because no other manager can receive that response.

// drainTimeout is how long a reconcile without an attempt may continue after the shutdown has begun.
const drainTimeout = 20 * time.Second

// isDraining reports whether the manager's shutdown has begun. If so, this is the Delegation's last reconcile.
func (rc *reconciliation) isDraining() bool {
	return rc.managerCtx.Err() != nil
}

// drainContext returns the context for the steps of a reconcile. It outlives the manager's context by drainTimeout,
// plus the attempt's timeout if the reconcile makes an attempt.
func (rc *reconciliation) drainContext() (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(rc.managerCtx))

	// The attempt's timeout is read last, because an attempt may be just beginning when the shutdown does.
	cancelAfterAttempt := func() { time.AfterFunc(ptr.Deref(rc.attemptTimeout.Load(), 0), cancel) }
	stop := context.AfterFunc(rc.managerCtx, func() { time.AfterFunc(drainTimeout, cancelAfterAttempt) })

	return ctx, func() {
		stop()
		cancel()
	}
}

// yieldToSuccessor returns the context for optional requests, which aren't needed to record a response.
//
// During a drain, two managers call the agent, and each counts only its own requests. If the rate limit allows no
// bursts, an optional request could make a gateway answer the successor's message with 503, which leaves that message
// in doubt. In that case, the shutdown cancels the context with errShutdown.
func (rc *reconciliation) yieldToSuccessor(ctx context.Context) (context.Context, context.CancelFunc) {
	if rc.rateLimit().AllowsBursts() {
		return ctx, func() {}
	}

	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(rc.managerCtx, func() { cancel(errShutdown) })
	if rc.isDraining() {
		cancel(errShutdown) // AfterFunc doesn't wait for its function
	}

	return ctx, func() {
		stop()
		cancel(nil)
	}
}

// countPredecessorRequest counts a request against the agent's rate limit when the response to another manager's
// message is recorded. That manager has been draining, and may have had to read the task's history.
func (r *Reconciler) countPredecessorRequest(old, d *v1alpha1.Delegation) {
	wasAccepted := old.Status.Delivery.State == v1alpha1.DeliveryAccepted
	if wasAccepted || d.Status.Delivery.State != v1alpha1.DeliveryAccepted {
		return
	}

	attempt := record.Read(old).Attempt
	if attempt != nil && attempt.Holder != r.Self {
		r.Agents.CountForeignRequest(d.AgentKey())
	}
}

// drainKeptResponses waits for the shutdown, and then reconciles each Delegation that keeps an unwritten response,
// because the work queue no longer does. If a worker has just taken the same Delegation, only the reconcile that
// removes it from keptResponses proceeds.
func (r *Reconciler) drainKeptResponses(ctx context.Context) error {
	<-ctx.Done()

	var reconciles sync.WaitGroup
	for key := range r.keptResponses.Range {
		req := ctrl.Request{NamespacedName: key.(types.NamespacedName)}
		log := logConstructor(ctrl.LoggerFrom(ctx))(&req)

		reconciles.Go(func() {
			if _, err := r.Reconcile(ctrl.LoggerInto(ctx, log), req); err != nil {
				log.Error(err, "the last reconcile has failed")
			}
		})
	}
	reconciles.Wait()

	return nil
}
