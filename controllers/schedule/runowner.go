// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"context"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"
	"sigs.k8s.io/controller-runtime/pkg/predicate"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/controllers/internal/optimistic"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/workers"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/internal/schedule"
)

// RunOwnerReconciler gives each reply to a run of a DelegationSchedule an owner reference to that run. The garbage
// collector then deletes the reply with the run, no matter who created the reply or what deletes the run.
type RunOwnerReconciler struct {
	Client client.Client
}

// SetupWithManager registers the controller.
func (r *RunOwnerReconciler) SetupWithManager(mgr ctrl.Manager) error {
	return ctrl.NewControllerManagedBy(mgr).Named("runowner").
		For(&v1alpha1.Delegation{}, builder.WithPredicates(predicate.NewPredicateFuncs(isUnownedReply))).
		WithOptions(workers.FairOptions(workerCount, nil)).
		Complete(r)
}

func isUnownedReply(o client.Object) bool {
	d := o.(*v1alpha1.Delegation)
	isOwned := slices.ContainsFunc(d.OwnerReferences, func(o metav1.OwnerReference) bool { return o.Kind == "Delegation" })
	return d.Spec.Continues != nil && !isOwned && d.DeletionTimestamp == nil
}

// Reconcile sets the owner reference of one reply, if the job that it replies to is a run.
func (r *RunOwnerReconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	d, err := cache.GetDelegation(ctx, r.Client, req.Namespace, req.Name)
	if d == nil || !isUnownedReply(d) {
		return ctrl.Result{}, err
	}
	run, err := cache.GetDelegation(ctx, r.Client, d.Namespace, d.Spec.Continues.Name)
	if run == nil || schedule.FindScheduleName(run) == "" || run.DeletionTimestamp != nil {
		return ctrl.Result{}, err
	}
	owned := d.DeepCopy()
	if err = controllerutil.SetOwnerReference(run, owned, r.Client.Scheme()); err == nil {
		err = optimistic.Patch(ctx, r.Client, owned, d)
	}
	return optimistic.RequeueIfStale(err)
}
