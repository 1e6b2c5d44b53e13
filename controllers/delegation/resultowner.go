// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/predicate"

	"github.com/delegation-dev/delegation-operator/controllers/internal/optimistic"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/workers"
	"github.com/delegation-dev/delegation-operator/internal/results"
)

// resultOwnerWorkers is the number of concurrent reconciles of the ResultOwnerReconciler.
const resultOwnerWorkers = 8

// ResultOwnerReconciler restores the owner references of result ConfigMaps that come back from a backup, so that they
// are deleted with their Delegation. Reconciler can't do that, because it skips finished Delegations.
type ResultOwnerReconciler struct {
	// Client reads from the cache.
	Client client.Client
	// APIReader reads from the API server.
	APIReader client.Reader
}

// Reconcile sets the owner reference of one ConfigMap.
func (r *ResultOwnerReconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	store := &results.Store{Client: r.Client, APIReader: r.APIReader}
	delay, err := store.Adopt(ctx, req.NamespacedName)
	if err != nil {
		return optimistic.RequeueIfStale(err)
	}

	return ctrl.Result{RequeueAfter: delay}, nil
}

// SetupWithManager registers the controller.
func (r *ResultOwnerReconciler) SetupWithManager(mgr ctrl.Manager) error {
	return ctrl.NewControllerManagedBy(mgr).
		Named("resultowner").
		For(&corev1.ConfigMap{}, builder.OnlyMetadata, builder.WithPredicates(predicate.NewPredicateFuncs(isUnownedResult))).
		WithOptions(workers.FairOptions(resultOwnerWorkers, nil)).
		Complete(r)
}

func isUnownedResult(obj client.Object) bool {
	return len(obj.GetOwnerReferences()) == 0 && results.DelegationName(obj.GetName()) != ""
}
