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

// shareWorkers keeps one namespace from occupying all workers of a controller. A request beyond the namespace's share
// ends without a pass, and is added to the queue again when it is its turn. describe sets the Bytes
// and the Priority of a turn; it is nil if all are small and equally urgent.
func shareWorkers(
	r reconcile.Reconciler, workers int, queue *delayedQueue,
	describe func(context.Context, types.NamespacedName, *slots.Request),
) reconcile.Reconciler {
	passes := slots.NewPool(slots.Budget{
		SlotsPerNamespace: workers / workerShares, BytesPerNamespace: maxPassBytesPerNamespace, Bytes: math.MaxInt,
	})
	return reconcile.Func(func(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
		turn := slots.Request{
			Holder: req.String(), Namespace: req.Namespace, Limits: slots.Limits{InFlight: workers},
			Wake: func() { queue.add(req.NamespacedName, 0) },
		}
		if describe != nil {
			describe(ctx, req.NamespacedName, &turn)
		}
		if !passes.Acquire(turn) {
			return ctrl.Result{}, nil
		}
		defer passes.Release(turn.Holder)
		return r.Reconcile(ctx, req)
	})
}
