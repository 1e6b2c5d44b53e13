// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package workers provides a work queue that keeps one namespace from occupying all workers of a controller.
package workers

import (
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/controller/priorityqueue"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/fair"
)

const (
	// MaxBytesPerNamespace limits the total size of one namespace's large objects that are reconciled concurrently.
	MaxBytesPerNamespace = 16 << 20

	// workerShares divides a controller's workers: one namespace may occupy at most a quarter of them.
	workerShares = 4
)

// BudgetedReconciler tells the queue about the resources that its objects use.
type BudgetedReconciler interface {
	// EstimateReconcileBytes estimates how much memory a reconcile of the object takes.
	EstimateReconcileBytes(name types.NamespacedName) int
	// ReleaseWhilePostponed releases what a postponed object has reserved and other namespaces may need.
	ReleaseWhilePostponed(name types.NamespacedName)
}

// FairOptions returns the options for a controller with the given number of workers, of which one namespace may occupy
// a quarter. If reconciler isn't nil, each namespace is also limited to MaxBytesPerNamespace.
func FairOptions(workers int, reconciler BudgetedReconciler) controller.Options {
	newQueue := func(
		name string, rateLimiter workqueue.TypedRateLimiter[reconcile.Request],
	) workqueue.TypedRateLimitingInterface[reconcile.Request] {
		inner := priorityqueue.New(name, func(opts *priorityqueue.Opts[reconcile.Request]) {
			opts.RateLimiter = rateLimiter
		})
		return &fairQueue{PriorityQueue: inner, workers: workers, reconciler: reconciler}
	}

	return controller.Options{MaxConcurrentReconciles: workers, NewQueue: newQueue}
}

// fairQueue postpones a request whose namespace has used up its share, and adds it again when the namespace has room.
type fairQueue struct {
	priorityqueue.PriorityQueue[reconcile.Request]

	// running holds a permit for each request that is being reconciled.
	running fair.Queue[reconcile.Request]
	// workers is the controller's total number of workers.
	workers int
	// reconciler is nil if the controller has no memory budget.
	reconciler BudgetedReconciler
}

// GetWithPriority returns the next request whose namespace is within its share.
func (q *fairQueue) GetWithPriority() (reconcile.Request, int, bool) {
	for {
		req, priority, shutdown := q.PriorityQueue.GetWithPriority()
		if shutdown {
			return req, priority, true
		}

		acquired := q.running.TryAcquire(q.permitRequest(req, priority))
		if acquired {
			return req, priority, false
		}

		q.postpone(req)
	}
}

// Done marks the request as processed and releases its permit.
func (q *fairQueue) Done(req reconcile.Request) {
	q.running.Release(req)
	q.PriorityQueue.Done(req)
}

// permitRequest describes what a reconcile needs from its namespace's share.
func (q *fairQueue) permitRequest(req reconcile.Request, priority int) fair.Request[reconcile.Request] {
	permit := fair.Request[reconcile.Request]{
		Holder:    req,
		Namespace: req.Namespace,
		Wake:      func() { q.Add(req) },
		Limits: []fair.Limit{{
			Scope:   req.Namespace,
			Permits: q.workers / workerShares,
			Bytes:   MaxBytesPerNamespace,
		}},
	}

	// Objects from the initial list have a negative priority. They are less urgent than new objects.
	if priority < 0 {
		permit.Priority = fair.ForBackground
	}
	if q.reconciler != nil {
		permit.Bytes = min(q.reconciler.EstimateReconcileBytes(req.NamespacedName), MaxBytesPerNamespace)
	}
	return permit
}

// postpone takes a request off the queue until the Wake function of its permit request adds it again.
func (q *fairQueue) postpone(req reconcile.Request) {
	if q.reconciler != nil {
		q.reconciler.ReleaseWhilePostponed(req.NamespacedName)
	}
	q.PriorityQueue.Done(req)
}
