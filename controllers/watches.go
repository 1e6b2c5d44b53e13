// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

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
)

// This file has what the watches of several controllers share.

// watchSecrets watches the metadata of Secrets, if the operator may list them. The right to list Secrets is the right
// to read them all, so the operator also works with the right to get single ones. Then it reads them once a minute.
func watchSecrets(b *builder.Builder, agents *agentpool.Pool, mapped handler.MapFunc) {
	if !agents.UnwatchedSecrets {
		b.WatchesMetadata(&corev1.Secret{}, handler.EnqueueRequestsFromMapFunc(mapped))
	}
}

// afterStart ignores the objects that exist at the start. Each gets a pass of its own then.
var afterStart = predicate.Funcs{CreateFunc: func(e event.CreateEvent) bool { return !e.IsInInitialList }}

// ignoreNotifier ignores an update that changes nothing but the notifier's record. The cache drops that record from a
// finished Delegation.
var ignoreNotifier = predicate.Funcs{UpdateFunc: func(e event.UpdateEvent) bool {
	strip := func(o client.Object) v1alpha1.Delegation {
		d := *o.(*v1alpha1.Delegation)
		d.ResourceVersion, d.ManagedFields, d.Annotations = "", nil, maps.Clone(d.Annotations)
		delete(d.Annotations, v1alpha1.NotifiedAnnotation)
		return d
	}
	return !equality.Semantic.DeepEqual(strip(e.ObjectOld), strip(e.ObjectNew))
}}

// delayedQueue adds objects to the controller's queue that something happened to outside the API server.
type delayedQueue struct {
	queue workqueue.TypedRateLimitingInterface[reconcile.Request]
	ready chan struct{}
}

// Start implements source.Source.
func (q *delayedQueue) Start(_ context.Context, queue workqueue.TypedRateLimitingInterface[reconcile.Request]) error {
	q.queue = queue
	close(q.ready)
	return nil
}

func newDelayedQueue() *delayedQueue { return &delayedQueue{ready: make(chan struct{})} }

func (q *delayedQueue) add(name types.NamespacedName, after time.Duration) {
	<-q.ready // passes, and whatever follows from them, begin later
	q.queue.AddAfter(reconcile.Request{NamespacedName: name}, after)
}

// listAgentsWithReference lists the RemoteAgents whose credentials are in an object.
func listAgentsWithReference(ctx context.Context, c client.Reader, kind string, o client.Object) []reconcile.Request {
	list, reference := &v1alpha1.RemoteAgentList{}, client.MatchingFields{byCredentials: kind + "/" + o.GetName()}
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
