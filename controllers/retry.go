// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"context"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/workqueue"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/builder"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/predicate"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/retry"
)

const (
	retryAction  = "Retry"
	retryWorkers = 4
)

// setUpRetries registers the controller that creates tries. A Delegation whose tries have ended gets no pass, unless
// its spec was edited.
func (r *DelegationReconciler) setUpRetries(mgr ctrl.Manager) error {
	needsPass := predicate.NewPredicateFuncs(func(o client.Object) bool {
		d := o.(*v1alpha1.Delegation)
		return retry.IsActive(d) || d.Status.Retries > 0 && d.Status.ObservedGeneration != d.Generation
	})
	backoff := workqueue.NewTypedItemExponentialFailureRateLimiter[reconcile.Request](minWriteRetry, maxWriteBackoff)
	return ctrl.NewControllerManagedBy(mgr).Named("retry").
		For(&v1alpha1.Delegation{}, builder.WithPredicates(needsPass)).
		Owns(&v1alpha1.Delegation{}, builder.WithPredicates(afterStart)).
		WithOptions(controller.Options{MaxConcurrentReconciles: retryWorkers, RateLimiter: backoff}).
		Complete(reconcile.Func(r.reconcileRetry))
}

// reconcileRetry takes one step for an original. The event of its status write starts the next pass.
func (r *DelegationReconciler) reconcileRetry(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	original, err := r.find(ctx, req.Namespace, req.Name)
	if original == nil || err != nil {
		return ctrl.Result{}, err
	}
	latest, err := r.find(ctx, req.Namespace, retry.NameTry(req.Name, original.Status.Retries))
	if err != nil {
		return ctrl.Result{}, err
	}
	step := retry.Decide(r.Clock.Now(), original, latest)
	if step != (retry.Step{Wait: step.Wait}) {
		err = r.applyRetryStep(ctx, original, step)
	}
	if apierrors.IsConflict(err) {
		return ctrl.Result{RequeueAfter: conflictRetry}, nil
	}
	return ctrl.Result{RequeueAfter: step.Wait}, err
}

func (r *DelegationReconciler) applyRetryStep(ctx context.Context, cached *v1alpha1.Delegation, step retry.Step) error {
	original, err := r.getUncached(ctx, cached)
	if err != nil {
		return client.IgnoreNotFound(err)
	}
	switch {
	case step.Record:
		recordNextTry(original)
	case step.Create:
		if err := r.createTry(ctx, original); err != nil {
			emit(r.Recorder, original, nil, retryAction, outbox.Event{
				IsWarning: true, Reason: "RetryNotCreated", Message: "the operator keeps trying: " + err.Error(),
			})
			return err
		}
	case step.Finish != nil, step.Reopen:
		original.Status.LatestTry.CompletionTime = step.Finish
	}
	return client.IgnoreNotFound(r.Client.Status().Update(ctx, original))
}

func recordNextTry(original *v1alpha1.Delegation) {
	original.Status.Retries++
	original.Status.LatestTry = &v1alpha1.RetryStatus{Name: retry.NameTry(original.Name, original.Status.Retries)}
}

// createTry creates the recorded try, and notes the outcome in the original's status.
func (r *DelegationReconciler) createTry(ctx context.Context, original *v1alpha1.Delegation) (err error) {
	try := retry.BuildTry(original)
	if try.Spec.Author, err = r.chooseAuthor(ctx, original); err != nil {
		return err
	}
	if err := r.Client.Create(ctx, try); apierrors.IsAlreadyExists(err) {
		return r.adoptTry(ctx, original, try)
	} else if err != nil {
		return err
	}
	original.Status.LatestTry.Created = true
	emit(r.Recorder, original, try, retryAction,
		outbox.Event{Reason: "Retried", Message: "created Delegation " + try.Name})
	return nil
}

// adoptTry handles a Delegation that has the try's name. It is from before a crash, from a backup, or other work.
func (r *DelegationReconciler) adoptTry(ctx context.Context, original, try *v1alpha1.Delegation) error {
	found := &v1alpha1.Delegation{}
	if err := r.Live.Get(ctx, client.ObjectKeyFromObject(try), found); err != nil {
		return err
	}
	switch {
	case metav1.IsControlledBy(found, original):
	case found.DeletionTimestamp != nil:
		return fmt.Errorf("an earlier Delegation %s is still being deleted", try.Name)
	case found.Spec.MessageID != try.Spec.MessageID || found.AgentKey() != try.AgentKey():
		emit(r.Recorder, original, found, retryAction, outbox.Event{
			IsWarning: true, Reason: "RetryNameTaken", Message: try.Name + " is other work; the try gets the next number",
		})
		recordNextTry(original)
		return nil
	default:
		adopted := found.DeepCopy()
		adopted.OwnerReferences = try.OwnerReferences
		if err := patchWithLock(ctx, r.Client, adopted, found); err != nil {
			return err
		}
	}
	original.Status.LatestTry.Created = true
	return nil
}

// chooseAuthor returns the author of the recorded try. It has none, unless the agent rejects work without one.
func (r *DelegationReconciler) chooseAuthor(ctx context.Context, original *v1alpha1.Delegation) (string, error) {
	if original.Spec.Author == "" || !r.Agents.worksIn(original.AgentKey().Namespace) {
		return "", nil
	}
	ra := &v1alpha1.RemoteAgent{}
	if err := r.Client.Get(ctx, original.AgentKey(), ra); err != nil || !ra.Spec.FourEyes {
		return "", client.IgnoreNotFound(err)
	}
	previous, err := r.find(ctx, original.Namespace, retry.NameTry(original.Name, original.Status.Retries-1))
	if err != nil || !retry.CanKeepAuthor(original, previous) {
		return "", err
	}
	return original.Spec.Author, nil
}

// deleteAfterTries deletes a Delegation whose time to live is over. That time counts from the end of its last try.
func (r *DelegationReconciler) deleteAfterTries(ctx context.Context, p *pass) (ctrl.Result, error) {
	d := p.delegation
	if retry.IsActive(d) {
		return ctrl.Result{}, nil
	}
	if try := d.Status.LatestTry; try != nil && try.CompletionTime != nil {
		end := try.CompletionTime.Add(time.Duration(*d.Spec.TTLSecondsAfterFinished) * time.Second)
		if r.Clock.Now().Before(end) {
			return r.requeueAt(end), nil
		}
	}
	return r.endPass(p, r.delete(ctx, p))
}

// releaseIfRecorded keeps a deleted try until its original shows that it existed. Otherwise it would be created again.
func (r *DelegationReconciler) releaseIfRecorded(ctx context.Context, p *pass, s outbox.Release) (ctrl.Result, error) {
	if d := p.delegation; retry.NameOriginal(d) != d.Name {
		original, err := r.find(ctx, d.Namespace, retry.NameOriginal(d))
		if err != nil {
			return ctrl.Result{}, err
		}
		if original != nil && metav1.IsControlledBy(d, original) && retry.IsCreating(original) &&
			original.Status.LatestTry.Name == d.Name {
			return ctrl.Result{RequeueAfter: conflictRetry}, nil
		}
	}
	return r.endPass(p, r.release(ctx, p, s))
}
