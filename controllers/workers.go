// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"context"
	"math"

	"k8s.io/apimachinery/pkg/types"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/delegation-dev/delegation-operator/internal/agentpool/slots"
)

const (
	// A call to an agent occupies a worker, and so do the reading of a card and a write that waits for a webhook.
	delegationWorkers = 1000
	agentWorkers      = 100
	scheduleWorkers   = 8
	// workerShares says that one namespace gets at most a quarter of a controller's workers.
	workerShares = 4
	// maxPassBytesPerNamespace bounds the large objects that the passes of one namespace hold concurrently.
	maxPassBytesPerNamespace = 16 << 20
)

// turnTaker is a reconciler whose objects are large, or hold something while they wait for a pass.
type turnTaker interface {
	// countPassBytes returns about how much memory the object takes in a pass.
	countPassBytes(ctx context.Context, name types.NamespacedName) int
	// postponePass returns what others may need until the object gets its pass.
	postponePass(name types.NamespacedName)
}

// shareWorkers keeps one namespace from occupying all workers of a controller. A request beyond the namespace's share
// ends without a pass, and is added to the queue again when it is its turn. The reconciler may be a turnTaker.
func shareWorkers(r reconcile.Reconciler, workers int, queue *delayedQueue) reconcile.Reconciler {
	taker, isTaker := r.(turnTaker)
	passes := slots.NewPool(slots.Budget{
		SlotsPerNamespace: workers / workerShares, BytesPerNamespace: maxPassBytesPerNamespace,
		BytesPerAgent: math.MaxInt, Bytes: math.MaxInt,
	})
	return reconcile.Func(func(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
		turn := slots.Request{
			Holder: req.String(), Namespace: req.Namespace, Limits: slots.Limits{InFlight: workers},
			Wake: func() { queue.add(req.NamespacedName, 0) },
		}
		if isTaker {
			turn.Bytes = taker.countPassBytes(ctx, req.NamespacedName)
		}
		if !passes.Acquire(turn) {
			if isTaker {
				taker.postponePass(req.NamespacedName)
			}
			return ctrl.Result{}, nil
		}
		defer passes.Release(turn.Holder)
		return r.Reconcile(ctx, req)
	})
}
