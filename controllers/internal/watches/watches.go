// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package watches has the predicates, event sources and map functions that several controllers share.
package watches

import (
	"context"
	"maps"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/workqueue"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agentpool"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
)

// IgnoreInitialList filters out the create events of the informer's initial list. The objects that these events would
// be mapped to are reconciled at startup anyway.
var IgnoreInitialList = predicate.Funcs{
	CreateFunc: func(e event.CreateEvent) bool { return !e.IsInInitialList },
}

// IgnoreNotifier filters out Delegation updates that change nothing but the notifier's annotation.
var IgnoreNotifier = predicate.Funcs{
	UpdateFunc: func(e event.UpdateEvent) bool {
		return !equality.Semantic.DeepEqual(withoutNotifierFields(e.ObjectOld), withoutNotifierFields(e.ObjectNew))
	},
}

// withoutNotifierFields returns a shallow copy of a Delegation without the fields that the notifier's patch changes.
func withoutNotifierFields(obj client.Object) v1alpha1.Delegation {
	d := *obj.(*v1alpha1.Delegation)
	d.ResourceVersion = ""
	d.ManagedFields = nil
	d.Annotations = maps.Clone(d.Annotations)
	delete(d.Annotations, v1alpha1.NotifiedAnnotation)
	return d
}

// AddSecrets adds a watch on Secret metadata, if the operator may list Secrets. That permission reveals all of them, so
// an administrator may instead grant get on individual Secrets. The controllers then poll for a Secret that they are
// waiting for once a minute.
func AddSecrets(b *builder.Builder, agents *agentpool.Pool, mapFunc handler.MapFunc) {
	if agents.UnwatchedSecrets {
		return
	}
	b.WatchesMetadata(&corev1.Secret{}, handler.EnqueueRequestsFromMapFunc(mapFunc))
}

// AgentsReferencing returns a request for each RemoteAgent whose credentials are in the given Secret or ConfigMap. It
// logs errors, because a map function can't return them.
func AgentsReferencing(ctx context.Context, c client.Reader, kind string, obj client.Object) []reconcile.Request {
	list := &v1alpha1.RemoteAgentList{}
	err := c.List(ctx, list,
		client.InNamespace(obj.GetNamespace()),
		client.MatchingFields{cache.ByCredentials: kind + "/" + obj.GetName()},
		client.UnsafeDisableDeepCopy,
		client.DisableReadYourWritesConsistency,
	)
	if err != nil {
		ctrl.LoggerFrom(ctx).Error(err, "Can't list RemoteAgents", "kind", kind, "name", obj.GetName())
	}

	var requests []reconcile.Request
	for i := range list.Items {
		requests = append(requests, reconcile.Request{NamespacedName: client.ObjectKeyFromObject(&list.Items[i])})
	}
	return requests
}

// DelayedQueue is a source that lets other components enqueue an object after a delay, for example when a poll is due.
type DelayedQueue struct {
	// queue is the controller's work queue.
	queue workqueue.TypedRateLimitingInterface[reconcile.Request]
	// ready is closed once Start has set queue.
	ready chan struct{}
}

// NewDelayedQueue returns a source to pass to the WatchesRawSource method of one controller's builder.
func NewDelayedQueue() *DelayedQueue {
	return &DelayedQueue{ready: make(chan struct{})}
}

// Start implements source.Source.
func (q *DelayedQueue) Start(_ context.Context, queue workqueue.TypedRateLimitingInterface[reconcile.Request]) error {
	q.queue = queue
	close(q.ready)
	return nil
}

// AddAfter enqueues an object after a delay. It blocks until the source has started. That wait is brief, because
// callers act on reconciles, which begin after Start.
func (q *DelayedQueue) AddAfter(name types.NamespacedName, delay time.Duration) {
	<-q.ready
	q.queue.AddAfter(reconcile.Request{NamespacedName: name}, delay)
}
