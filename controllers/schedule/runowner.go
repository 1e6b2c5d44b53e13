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

// RunOwnerReconciler makes each run the owner of its replies. The garbage collector then deletes a reply with the run,
// no matter who created the reply or what deletes the run.
type RunOwnerReconciler struct {
	// Client reads from the cache.
	Client client.Client
}

// Reconcile sets the owner reference of one reply, if the job that it replies to is a run.
func (r *RunOwnerReconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	reply, err := cache.GetDelegation(ctx, r.Client, req.Namespace, req.Name)
	if err != nil {
		return ctrl.Result{}, err
	}
	if reply == nil || !isUnownedReply(reply) {
		return ctrl.Result{}, nil
	}

	job, err := cache.GetDelegation(ctx, r.Client, reply.Namespace, reply.Spec.Continues.Name)
	if err != nil {
		return ctrl.Result{}, err
	}
	isRun := job != nil && schedule.OwnerName(job) != ""
	if !isRun || job.DeletionTimestamp != nil {
		return ctrl.Result{}, nil
	}

	owned := reply.DeepCopy()
	if err := controllerutil.SetOwnerReference(job, owned, r.Client.Scheme()); err != nil {
		return ctrl.Result{}, err
	}
	return optimistic.RequeueIfStale(optimistic.Patch(ctx, r.Client, owned, reply))
}

// SetupWithManager registers the controller.
func (r *RunOwnerReconciler) SetupWithManager(mgr ctrl.Manager) error {
	return ctrl.NewControllerManagedBy(mgr).
		Named("runowner").
		For(&v1alpha1.Delegation{}, builder.WithPredicates(predicate.NewPredicateFuncs(isUnownedReply))).
		WithOptions(workers.FairOptions(workerCount, nil)).
		Complete(r)
}

func isUnownedReply(obj client.Object) bool {
	d := obj.(*v1alpha1.Delegation)
	if d.Spec.Continues == nil || d.DeletionTimestamp != nil {
		return false
	}

	return !slices.ContainsFunc(d.OwnerReferences, func(owner metav1.OwnerReference) bool {
		return owner.Kind == "Delegation"
	})
}
