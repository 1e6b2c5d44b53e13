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

// ResultOwnerReconciler makes a Delegation the owner of its restored ConfigMaps again, so that they are deleted with
// it. Reconciler can't do that, because it skips finished Delegations.
type ResultOwnerReconciler struct {
	Client    client.Client
	APIReader client.Reader
}

// SetupWithManager registers the controller.
func (r *ResultOwnerReconciler) SetupWithManager(mgr ctrl.Manager) error {
	isUnownedResult := predicate.NewPredicateFuncs(func(o client.Object) bool {
		return len(o.GetOwnerReferences()) == 0 && results.FindDelegationName(o.GetName()) != ""
	})
	return ctrl.NewControllerManagedBy(mgr).Named("resultowner").
		For(&corev1.ConfigMap{}, builder.OnlyMetadata, builder.WithPredicates(isUnownedResult)).
		WithOptions(workers.FairOptions(resultOwnerWorkers, nil)).
		Complete(r)
}

// Reconcile sets the owner reference of one ConfigMap.
func (r *ResultOwnerReconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	delay, err := (&results.Store{Client: r.Client, APIReader: r.APIReader}).Adopt(ctx, req.NamespacedName)
	if err != nil {
		return optimistic.RequeueIfStale(err)
	}
	return ctrl.Result{RequeueAfter: delay}, nil
}

const resultOwnerWorkers = 8
