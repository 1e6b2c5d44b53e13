// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/events"
	"k8s.io/utils/clock"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/retry"
)

// retryAction is the action of Events.
const retryAction = "Retry"

// RetryReconciler runs failed work again: it creates the tries that internal/retry decides on.
type RetryReconciler struct {
	Client client.Client
	// Live reads from the API server.
	Live     client.Reader
	Recorder events.EventRecorder
	Clock    clock.PassiveClock
	Agents   *Agents
}

// Reconcile takes one step for an original. The event of its write starts the next pass.
func (r *RetryReconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	original, err := findDelegation(ctx, r.Client, req.Namespace, req.Name)
	if original == nil || err != nil {
		return ctrl.Result{}, err
	}
	latest, err := findDelegation(ctx, r.Client, req.Namespace, retry.NameTry(req.Name, original.Status.Retries))
	if err != nil {
		return ctrl.Result{}, err
	}
	step := retry.Decide(r.Clock.Now(), original, latest)
	if step == (retry.Step{Wait: step.Wait}) {
		return ctrl.Result{RequeueAfter: step.Wait}, nil
	}
	if step.Adopt {
		return requeueIfStale(r.setOwner(ctx, latest, original))
	}
	return requeueIfStale(r.applyStep(ctx, original, step))
}

func (r *RetryReconciler) applyStep(ctx context.Context, cached *v1alpha1.Delegation, step retry.Step) error {
	original, err := getUncached(ctx, r.Live, cached)
	if err != nil {
		return err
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
	return r.Client.Status().Update(ctx, original)
}

func recordNextTry(original *v1alpha1.Delegation) {
	original.Status.Retries++
	original.Status.LatestTry = &v1alpha1.RetryStatus{Name: retry.NameTry(original.Name, original.Status.Retries)}
}

// createTry creates the recorded try, and notes the outcome in the original's status.
func (r *RetryReconciler) createTry(ctx context.Context, original *v1alpha1.Delegation) (err error) {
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
func (r *RetryReconciler) adoptTry(ctx context.Context, original, try *v1alpha1.Delegation) error {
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
		if err := r.setOwner(ctx, found, original); err != nil {
			return err
		}
	}
	original.Status.LatestTry.Created = true
	return nil
}

func (r *RetryReconciler) setOwner(ctx context.Context, try, original *v1alpha1.Delegation) error {
	owned := try.DeepCopy()
	owned.OwnerReferences = retry.BuildTry(original).OwnerReferences
	return patchWithLock(ctx, r.Client, owned, try)
}

// chooseAuthor returns the author of the recorded try. It has none, unless the agent rejects work without one.
func (r *RetryReconciler) chooseAuthor(ctx context.Context, original *v1alpha1.Delegation) (string, error) {
	if original.Spec.Author == "" || !r.Agents.worksIn(original.AgentKey().Namespace) {
		return "", nil
	}
	ra := &v1alpha1.RemoteAgent{}
	if err := r.Client.Get(ctx, original.AgentKey(), ra); err != nil || !ra.Spec.FourEyes {
		return "", client.IgnoreNotFound(err)
	}
	name := retry.NameTry(original.Name, original.Status.Retries-1)
	previous, err := findDelegation(ctx, r.Client, original.Namespace, name)
	if err != nil || !retry.CanKeepAuthor(original, previous) {
		return "", err
	}
	return original.Spec.Author, nil
}
