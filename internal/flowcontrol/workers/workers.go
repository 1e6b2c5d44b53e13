// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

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
	// workerShares divides a controller's workers: one namespace may occupy at most a quarter of them.
	workerShares = 4
	// MaxBytesPerNamespace limits the total size of one namespace's large objects that are reconciled
	// concurrently.
	MaxBytesPerNamespace = 16 << 20
)

// fairQueue is a work queue that keeps one namespace from occupying all workers of a controller. It postpones a request
// whose namespace has used up its share, and adds the request again when the namespace has room.
type fairQueue struct {
	priorityqueue.PriorityQueue[reconcile.Request]
	running    fair.Queue[reconcile.Request]
	workers    int
	reconciler BudgetedReconciler
}

// BudgetedReconciler tells a fairQueue about the resources that its objects use.
type BudgetedReconciler interface {
	// EstimateReconcileBytes returns about how much memory a reconcile of the object takes.
	EstimateReconcileBytes(name types.NamespacedName) int
	// ReleaseWhilePostponed releases what is reserved for an object whose reconcile the queue has postponed.
	ReleaseWhilePostponed(name types.NamespacedName)
}

// FairOptions returns the options of a controller with a fairQueue. The reconciler may be nil.
func FairOptions(workers int, reconciler BudgetedReconciler) controller.Options {
	type queue = workqueue.TypedRateLimitingInterface[reconcile.Request]
	newQueue := func(name string, backoff workqueue.TypedRateLimiter[reconcile.Request]) queue {
		inner := priorityqueue.New(name, func(o *priorityqueue.Opts[reconcile.Request]) { o.RateLimiter = backoff })
		return &fairQueue{PriorityQueue: inner, workers: workers, reconciler: reconciler}
	}
	return controller.Options{MaxConcurrentReconciles: workers, NewQueue: newQueue}
}

// GetWithPriority returns the next request whose namespace is within its share.
func (q *fairQueue) GetWithPriority() (_ reconcile.Request, priority int, isShutDown bool) {
	for {
		req, priority, isShutDown := q.PriorityQueue.GetWithPriority()
		if isShutDown || q.acquireWorker(req, priority) {
			return req, priority, isShutDown
		}
		if q.reconciler != nil {
			q.reconciler.ReleaseWhilePostponed(req.NamespacedName)
		}
		q.PriorityQueue.Done(req)
	}
}

func (q *fairQueue) acquireWorker(req reconcile.Request, priority int) bool {
	worker := fair.Request[reconcile.Request]{
		Holder: req, Namespace: req.Namespace, Wake: func() { q.Add(req) },
		Limits: []fair.Limit{{Scope: req.Namespace, Permits: q.workers / workerShares, Bytes: MaxBytesPerNamespace}},
	}
	if priority < 0 { // an object of the initial list, which is less urgent than a new object
		worker.Priority = fair.ForBackground
	}
	if q.reconciler != nil {
		worker.Bytes = min(q.reconciler.EstimateReconcileBytes(req.NamespacedName), MaxBytesPerNamespace)
	}
	return q.running.TryAcquire(worker)
}

// Done releases the request's part of its namespace's share.
func (q *fairQueue) Done(req reconcile.Request) {
	q.running.Release(req)
	q.PriorityQueue.Done(req)
}
