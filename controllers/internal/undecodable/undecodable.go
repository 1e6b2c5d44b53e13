// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package undecodable

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/controllers/internal/optimistic"
	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
)

// This file handles objects that have a DecodeError: the API server has stored a value that the Go type can't hold. The
// decoded object lacks that field, so the controllers don't act on it. They only patch it, since an update would erase
// the field.

// Reject returns nil if an object was decoded completely. Otherwise it reports the field in the object's
// conditions, and returns an error that ends the reconcile. The next edit of the object triggers another reconcile. If
// the object is a Delegation that is being deleted, Reject removes its finalizer instead of reporting.
func Reject(ctx context.Context, c client.Client, o client.Object, now time.Time) error {
	problem, _, _ := findDecodeFields(o)
	if problem == "" {
		return nil
	}
	var err error
	switch d, isDelegation := o.(*v1alpha1.Delegation); {
	case isDelegation && d.DeletionTimestamp != nil:
		if released := d.DeepCopy(); controllerutil.RemoveFinalizer(released, v1alpha1.DeliveryFinalizer) {
			err = optimistic.Patch(ctx, c, released, d)
		}
	case isDelegation && d.Status.Phase.Finished(): // its conditions hold its outcome, which must not change
	default:
		err = reportUndecodable(ctx, c, o, now)
	}
	// The API server refuses every write while an integer has a fraction. Repeating the write wouldn't help.
	if client.IgnoreNotFound(err) != nil && !apierrors.IsInvalid(err) {
		return err
	}
	return reconcile.TerminalError(errors.Join(errors.New(problem), err))
}

func reportUndecodable(ctx context.Context, c client.Client, read client.Object, now time.Time) error {
	stalled := read.DeepCopyObject().(client.Object)
	problem, list, observedGeneration := findDecodeFields(stalled)
	message := fmt.Sprintf("%s, so the operator does nothing for this object. "+
		"Correct the field with kubectl edit, or delete the object", problem)
	if _, isDelegation := read.(*v1alpha1.Delegation); isDelegation {
		message += ", which cancels no task"
	}
	*list = slices.DeleteFunc(*list, func(c metav1.Condition) bool { return c.LastTransitionTime.IsZero() })
	*observedGeneration = read.GetGeneration()
	writer := conditions.Writer{Conditions: list, Generation: read.GetGeneration(), Now: now}
	writer.Report(v1alpha1.ReasonInvalidSpec, message)
	if equality.Semantic.DeepEqual(read, stalled) {
		return nil
	}
	return c.Status().Patch(ctx, stalled, client.MergeFromWithOptions(read, client.MergeFromWithOptimisticLock{}))
}

// findDecodeFields returns an object's DecodeError, and the fields of its status that report it.
func findDecodeFields(o client.Object) (problem string, list *[]metav1.Condition, observedGeneration *int64) {
	switch o := o.(type) {
	case *v1alpha1.Delegation:
		return o.DecodeError, &o.Status.Conditions, &o.Status.ObservedGeneration
	case *v1alpha1.RemoteAgent:
		return o.DecodeError, &o.Status.Conditions, &o.Status.ObservedGeneration
	case *v1alpha1.DelegationSchedule:
		return o.DecodeError, &o.Status.Conditions, &o.Status.ObservedGeneration
	}
	return "", nil, nil
}
