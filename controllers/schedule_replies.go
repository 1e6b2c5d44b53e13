// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"context"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/schedule"
)

// setUpRunOwners registers the controller that makes a run the owner of its replies. The garbage collector
// then removes them with the run, no matter who created them and what deletes the run.
func (r *ScheduleReconciler) setUpRunOwners(mgr ctrl.Manager) error {
	return ctrl.NewControllerManagedBy(mgr).Named("runowner").
		For(&v1alpha1.Delegation{}, builder.WithPredicates(predicate.NewPredicateFuncs(canBelongToRun))).
		WithOptions(shareWorkers(scheduleWorkers, nil)).
		Complete(reconcile.Func(r.setRunAsOwner))
}

func canBelongToRun(o client.Object) bool {
	d := o.(*v1alpha1.Delegation)
	isOwned := slices.ContainsFunc(d.OwnerReferences, func(o metav1.OwnerReference) bool { return o.Kind == "Delegation" })
	return d.Spec.Continues != nil && !isOwned && d.DeletionTimestamp == nil
}

func (r *ScheduleReconciler) setRunAsOwner(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	d, err := findDelegation(ctx, r.Client, req.Namespace, req.Name)
	if d == nil || !canBelongToRun(d) {
		return ctrl.Result{}, err
	}
	run, err := findDelegation(ctx, r.Client, d.Namespace, d.Spec.Continues.Name)
	if run == nil || schedule.FindScheduleName(run) == "" || run.DeletionTimestamp != nil {
		return ctrl.Result{}, err
	}
	owned := d.DeepCopy()
	if err = controllerutil.SetOwnerReference(run, owned, r.Client.Scheme()); err == nil {
		err = patchWithLock(ctx, r.Client, owned, d)
	}
	return requeueIfStale(err)
}
