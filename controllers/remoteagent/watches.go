// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package remoteagent

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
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
)

// workerCount is the number of concurrent reconciles. It is high because a worker blocks while it fetches a card.
const workerCount = 80

// SetupWithManager registers the controller and its watches. It requires cache.IndexDelegations and
// cache.IndexRemoteAgents.
func (r *Reconciler) SetupWithManager(mgr ctrl.Manager) error {
	r.backoff = newBackoff()

	healthEvents := watches.NewDelayedQueue()
	r.Agents.EnqueueAgent = healthEvents.AddAfter

	b := ctrl.NewControllerManagedBy(mgr)
	watches.AddSecrets(b, r.Agents, r.mapReference(auth.KindSecret))

	return b.Named("remoteagent").
		For(&v1alpha1.RemoteAgent{},
			builder.WithPredicates(predicate.Or(predicate.GenerationChangedPredicate{}, finalizersChanged))).
		Watches(&v1alpha1.Delegation{}, handler.EnqueueRequestsFromMapFunc(r.mapDelegation),
			builder.WithPredicates(watches.IgnoreInitialList)).
		WatchesMetadata(&corev1.ConfigMap{}, handler.EnqueueRequestsFromMapFunc(r.mapReference(auth.KindConfigMap))).
		WatchesRawSource(healthEvents).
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
func (r *Reconciler) mapDelegation(ctx context.Context, obj client.Object) []reconcile.Request {
	d := obj.(*v1alpha1.Delegation)
	name := d.AgentKey()
	if !r.Agents.WatchesNamespace(name.Namespace) {
		return nil
	}

	if len(d.Status.Delivery.Duplicates) == 0 && !r.isTerminating(ctx, name) {
		return nil
	}
	return []reconcile.Request{{NamespacedName: name}}
}

func (r *Reconciler) isTerminating(ctx context.Context, name types.NamespacedName) bool {
	agent := &v1alpha1.RemoteAgent{}
	if err := r.Client.Get(ctx, name, agent, client.DisableReadYourWritesConsistency); err != nil {
		return false
	}
	return agent.DeletionTimestamp != nil
}

// mapReference maps a Secret or ConfigMap to the RemoteAgents whose credentials it holds.
func (r *Reconciler) mapReference(kind string) handler.MapFunc {
	return func(ctx context.Context, o client.Object) []reconcile.Request {
		return watches.AgentsReferencing(ctx, r.Client, kind, o)
	}
}
