// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"math"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/controller/priorityqueue"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/delegation-dev/delegation-operator/internal/agentpool/slots"
)

const (
	// A call to an agent occupies a worker, and so do the reading of a card and a write that waits for a webhook.
	delegationWorkers = 1000
	agentWorkers      = 80
	scheduleWorkers   = 8
	// workerShares says that one namespace gets at most a quarter of a controller's workers.
	workerShares = 4
	// maxPassBytesPerNamespace bounds the large objects that the passes of one namespace hold concurrently.
	maxPassBytesPerNamespace = 16 << 20
)

// fairQueue keeps one namespace from occupying all workers of a controller. It holds back a request beyond the
// namespace's share, and offers it again when it is its turn.
type fairQueue struct {
	priorityqueue.PriorityQueue[reconcile.Request]
	passes  *slots.Pool
	workers int
	taker   turnTaker
}

// turnTaker is a reconciler whose objects are large, or hold something while they wait for a pass.
type turnTaker interface {
	// countPassBytes returns about how much memory the object takes in a pass.
	countPassBytes(name types.NamespacedName) int
	// postponePass returns what others may need until the object gets its pass.
	postponePass(name types.NamespacedName)
}

// shareWorkers returns the options of a controller with a fairQueue. The taker may be nil.
func shareWorkers(workers int, taker turnTaker) controller.Options {
	type queue = workqueue.TypedRateLimitingInterface[reconcile.Request]
	newQueue := func(name string, backoff workqueue.TypedRateLimiter[reconcile.Request]) queue {
		inner := priorityqueue.New(name, func(o *priorityqueue.Opts[reconcile.Request]) { o.RateLimiter = backoff })
		return &fairQueue{PriorityQueue: inner, workers: workers, taker: taker, passes: slots.NewPool(slots.Budget{
			SlotsPerNamespace: workers / workerShares, BytesPerNamespace: maxPassBytesPerNamespace,
			BytesPerAgent: math.MaxInt, Bytes: math.MaxInt,
		})}
	}
	return controller.Options{MaxConcurrentReconciles: workers, NewQueue: newQueue}
}

// GetWithPriority returns the next request whose namespace is within its share.
func (q *fairQueue) GetWithPriority() (_ reconcile.Request, priority int, isShutDown bool) {
	for {
		req, priority, isShutDown := q.PriorityQueue.GetWithPriority()
		if isShutDown || q.acquireTurn(req, priority) {
			return req, priority, isShutDown
		}
		if q.taker != nil {
			q.taker.postponePass(req.NamespacedName)
		}
		q.PriorityQueue.Done(req)
	}
}

func (q *fairQueue) acquireTurn(req reconcile.Request, priority int) bool {
	turn := slots.Request{
		Holder: req.String(), Namespace: req.Namespace, Limits: slots.Limits{InFlight: q.workers},
		Wake: func() { q.Add(req) },
	}
	if priority < 0 { // an object of the first list, which a new one overtakes
		turn.Priority = slots.ForPoll
	}
	if q.taker != nil {
		turn.Bytes = q.taker.countPassBytes(req.NamespacedName)
	}
	return q.passes.Acquire(turn)
}

// Done ends the turn of a request.
func (q *fairQueue) Done(req reconcile.Request) {
	q.passes.Release(req.String())
	q.PriorityQueue.Done(req)
}
