// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"
)

const (
	minBackoff = time.Second
	maxBackoff = 5 * time.Minute

	// maxPending limits the length of each queue. Notifications outlive their Delegations, so no quota bounds them.
	maxPending = 10_000
)

// queues holds a queue and a worker for each pair of recipient and namespace. This way, neither a recipient that hangs
// nor a namespace with many events or failing writes delays the others.
type queues struct {
	// deliver is retried with backoff until it succeeds.
	deliver func(context.Context, *notification, *slog.Logger) error

	mu      sync.Mutex
	byKey   map[queueKey]*queue
	workers sync.WaitGroup
}

type queueKey struct{ recipient, namespace string }

// queue holds notifications rather than object keys, because a TTL may delete a failed Delegation immediately.
type queue struct {
	workqueue.TypedRateLimitingInterface[*notification]

	// pending, unlike Len, includes the notifications that are backing off.
	pending atomic.Int32
}

// add enqueues a notification. The first one for a queue starts a worker, which runs until ctx is canceled.
func (qs *queues) add(ctx context.Context, m *notification) {
	qs.mu.Lock()
	defer qs.mu.Unlock()

	if ctx.Err() != nil {
		return
	}

	key := queueKey{recipient: m.recipient, namespace: m.delegation.Namespace}
	q := qs.byKey[key]
	if q == nil {
		q = qs.startQueue(ctx)
		qs.byKey[key] = q
	}

	if q.pending.Load() >= maxPending {
		m.log().Error("notification dropped, because its namespace's queue is full; " +
			"restart the notifier to send those whose Delegations still exist")
		return
	}

	q.pending.Add(1)
	q.Add(m)
}

// wait blocks until all in-flight notifications are finished. Call it after canceling the context passed to add.
func (qs *queues) wait() {
	qs.mu.Lock() // a concurrent add may still start a worker
	defer qs.mu.Unlock()

	qs.workers.Wait()
}

func (qs *queues) startQueue(ctx context.Context) *queue {
	backoff := workqueue.NewTypedItemExponentialFailureRateLimiter[*notification](minBackoff, maxBackoff)
	q := &queue{TypedRateLimitingInterface: workqueue.NewTypedRateLimitingQueue(backoff)}

	context.AfterFunc(ctx, q.ShutDown)
	qs.workers.Go(func() { qs.runWorker(ctx, q) })
	return q
}

func (qs *queues) runWorker(ctx context.Context, q *queue) {
	for {
		m, shutdown := q.Get()
		if shutdown || ctx.Err() != nil {
			return
		}
		qs.process(ctx, q, m)
	}
}

func (qs *queues) process(ctx context.Context, q *queue, m *notification) {
	defer q.Done(m)

	log := m.log()
	err := qs.deliver(ctx, m, log)
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		log.Error("notification failed and will be retried", "error", err)
		q.retry(m, err)
		return
	}

	q.Forget(m)
	q.pending.Add(-1)
}

// retry enqueues a notification again after a failed attempt.
func (q *queue) retry(m *notification, cause error) {
	if _, ok := errors.AsType[*retryAfterError](cause); ok {
		q.AddAfter(m, minBackoff) // the service's pause replaces the backoff
		return
	}
	q.AddRateLimited(m)
}

func (m *notification) log() *slog.Logger {
	return slog.With("delegation", cache.MetaObjectToName(m.delegation).String(), "event", m.key, "to", m.recipient)
}
