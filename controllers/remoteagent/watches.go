// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package remoteagent

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/controllers/internal/watches"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/workers"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
)

// This file defines which events trigger a reconcile of which RemoteAgent.

// SetupWithManager registers the controller, its watches and its index.
func (r *Reconciler) SetupWithManager(mgr ctrl.Manager) error {
	listReferences := func(o client.Object) []string {
		var values []string
		for _, ref := range auth.References(o.(*v1alpha1.RemoteAgent)) {
			values = append(values, ref.Kind+"/"+ref.Name)
		}
		return values
	}
	err := mgr.GetFieldIndexer().IndexField(context.Background(), &v1alpha1.RemoteAgent{}, cache.ByCredentials, listReferences)
	if err != nil {
		return err
	}
	queue := watches.NewDelayedQueue()
	r.retries, r.Agents.EnqueueAgent = newCardRetries(), queue.AddAfter
	b := ctrl.NewControllerManagedBy(mgr)
	watches.AddSecrets(b, r.Agents, r.mapReference(auth.KindSecret))
	return b.Named("remoteagent").
		For(&v1alpha1.RemoteAgent{},
			builder.WithPredicates(predicate.Or(predicate.GenerationChangedPredicate{}, finalizersChanged))).
		Watches(&v1alpha1.Delegation{}, handler.EnqueueRequestsFromMapFunc(r.mapDelegation),
			builder.WithPredicates(watches.IgnoreInitialList)).
		WatchesMetadata(&corev1.ConfigMap{}, handler.EnqueueRequestsFromMapFunc(r.mapReference(auth.KindConfigMap))).
		WatchesRawSource(queue).
		WithOptions(workers.FairOptions(workerCount, nil)).
		Complete(r)
}

// finalizersChanged accepts updates of the finalizers. Reconcile returns after it has patched the finalizer, and relies
// on this event to continue.
var finalizersChanged = predicate.Funcs{
	UpdateFunc: func(e event.UpdateEvent) bool {
		return !slices.Equal(e.ObjectOld.GetFinalizers(), e.ObjectNew.GetFinalizers())
	},
}

// mapDelegation returns the RemoteAgent of a Delegation in two cases: the Delegation has recorded duplicate tasks, or
// the RemoteAgent is being deleted and may be waiting for the Delegation.
func (r *Reconciler) mapDelegation(ctx context.Context, o client.Object) []reconcile.Request {
	d := o.(*v1alpha1.Delegation)
	name := d.AgentKey()
	if !r.Agents.WorksIn(name.Namespace) {
		return nil
	}
	if len(d.Status.Delivery.Duplicates) == 0 {
		ra := &v1alpha1.RemoteAgent{}
		err := r.Client.Get(ctx, name, ra, client.DisableReadYourWritesConsistency)
		if err != nil || ra.DeletionTimestamp == nil {
			return nil
		}
	}
	return []reconcile.Request{{NamespacedName: name}}
}

// mapReference returns the RemoteAgents whose credentials are in a Secret or ConfigMap.
func (r *Reconciler) mapReference(kind string) handler.MapFunc {
	return func(ctx context.Context, o client.Object) []reconcile.Request {
		return watches.AgentsReferencing(ctx, r.Client, kind, o)
	}
}
