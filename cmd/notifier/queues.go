// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"

	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"
)

// maxPending limits the notifications of one namespace that wait for one recipient. They outlive their Delegations,
// so no quota limits them.
const maxPending = 10_000

// queues has a queue and a worker for each pair of a recipient and a namespace. So a recipient that hangs delays no
// other recipient, and a namespace with many events or failing writes delays no other namespace.
type queues struct {
	// deliver is called again, with a backoff, until it succeeds.
	deliver func(context.Context, *notification, *slog.Logger) error

	mu      sync.Mutex
	byKey   map[queueKey]*queue
	workers sync.WaitGroup
}

type queueKey struct{ recipient, namespace string }

type queue struct {
	workqueue.TypedRateLimitingInterface[*notification]
	// pending also counts the notifications that wait for their backoff.
	pending atomic.Int32
}

// add enqueues a notification. The first one of a queue starts a worker, which runs until ctx ends.
func (all *queues) add(ctx context.Context, m *notification) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if ctx.Err() != nil {
		return
	}
	key := queueKey{m.recipient, m.delegation.Namespace}
	q := all.byKey[key]
	if q == nil {
		backoff := workqueue.NewTypedItemExponentialFailureRateLimiter[*notification](minBackoff, maxBackoff)
		q = &queue{TypedRateLimitingInterface: workqueue.NewTypedRateLimitingQueue(backoff)}
		all.byKey[key] = q
		context.AfterFunc(ctx, q.ShutDown)
		all.workers.Go(func() { all.process(ctx, q) })
	}
	if q.pending.Load() >= maxPending {
		m.log().Error("notification dropped, because too many of its namespace wait; " +
			"restart the notifier to send those whose Delegations still exist")
		return
	}
	q.pending.Add(1)
	q.Add(m)
}

// wait returns when the notifications in progress are finished. Call it after add's context has ended.
func (all *queues) wait() {
	all.mu.Lock() // an add in progress may still start a worker
	defer all.mu.Unlock()
	all.workers.Wait()
}

func (all *queues) process(ctx context.Context, q *queue) {
	for {
		m, isShutDown := q.Get()
		if isShutDown || ctx.Err() != nil {
			return
		}
		log := m.log()
		if err := all.deliver(ctx, m, log); err == nil {
			q.Forget(m)
			q.pending.Add(-1)
		} else if ctx.Err() == nil {
			log.Error("notification failed and will be retried", "error", err)
			q.AddRateLimited(m)
		}
		q.Done(m)
	}
}

func (m *notification) log() *slog.Logger {
	return slog.With("delegation", cache.MetaObjectToName(m.delegation).String(), "event", m.key, "to", m.recipient)
}
