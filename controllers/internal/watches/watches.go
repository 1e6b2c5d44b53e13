// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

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

// This file has what the watches of several controllers share.

// AddSecrets watches the metadata of Secrets, if the operator may list them. Permission to list Secrets reveals all
// of them, so an administrator may grant only get on single Secrets. The controllers then read a Secret that they wait
// for once a minute.
func AddSecrets(b *builder.Builder, agents *agentpool.Pool, mapped handler.MapFunc) {
	if !agents.UnwatchedSecrets {
		b.WatchesMetadata(&corev1.Secret{}, handler.EnqueueRequestsFromMapFunc(mapped))
	}
}

// IgnoreInitialList filters out the create events of the informer's initial list. The objects that these events would
// be mapped to are reconciled at startup anyway.
var IgnoreInitialList = predicate.Funcs{CreateFunc: func(e event.CreateEvent) bool { return !e.IsInInitialList }}

// IgnoreNotifier filters out an update that changes nothing but the notifier's annotation.
var IgnoreNotifier = predicate.Funcs{UpdateFunc: func(e event.UpdateEvent) bool {
	strip := func(o client.Object) v1alpha1.Delegation {
		d := *o.(*v1alpha1.Delegation)
		d.ResourceVersion, d.ManagedFields, d.Annotations = "", nil, maps.Clone(d.Annotations)
		delete(d.Annotations, v1alpha1.NotifiedAnnotation)
		return d
	}
	return !equality.Semantic.DeepEqual(strip(e.ObjectOld), strip(e.ObjectNew))
}}

// DelayedQueue is a source that lets other components enqueue an object after a delay, for example when a poll is due.
type DelayedQueue struct {
	queue workqueue.TypedRateLimitingInterface[reconcile.Request]
	ready chan struct{}
}

// Start implements source.Source.
func (q *DelayedQueue) Start(_ context.Context, queue workqueue.TypedRateLimitingInterface[reconcile.Request]) error {
	q.queue = queue
	close(q.ready)
	return nil
}

func NewDelayedQueue() *DelayedQueue { return &DelayedQueue{ready: make(chan struct{})} }

func (q *DelayedQueue) AddAfter(name types.NamespacedName, after time.Duration) {
	<-q.ready // this is brief: callers act on reconciles, which begin after Start
	q.queue.AddAfter(reconcile.Request{NamespacedName: name}, after)
}

// AgentsReferencing lists the RemoteAgents whose credentials are in an object.
func AgentsReferencing(ctx context.Context, c client.Reader, kind string, o client.Object) []reconcile.Request {
	list, reference := &v1alpha1.RemoteAgentList{}, client.MatchingFields{cache.ByCredentials: kind + "/" + o.GetName()}
	if err := c.List(ctx, list, client.InNamespace(o.GetNamespace()), reference,
		client.UnsafeDisableDeepCopy, client.DisableReadYourWritesConsistency); err != nil {
		ctrl.LoggerFrom(ctx).Error(err, "Can't list RemoteAgents", "kind", kind, "name", o.GetName())
	}
	var requests []reconcile.Request
	for i := range list.Items {
		requests = append(requests, reconcile.Request{NamespacedName: client.ObjectKeyFromObject(&list.Items[i])})
	}
	return requests
}
