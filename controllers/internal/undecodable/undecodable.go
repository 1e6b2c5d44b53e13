// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package undecodable handles objects that have a DecodeError, which means that the API server has stored a value that
// the Go type can't hold. The decoded object lacks that field, so the controllers don't act on the object. They write
// it only with patches, because an update would erase the field.
package undecodable

import (
	"context"
	"errors"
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
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// Reject returns nil if an object was decoded completely. Otherwise it reports the field in the object's conditions and
// returns a terminal error, or the write error if a retry may help. The next edit triggers another reconcile.
//
// For a Delegation that is being deleted, Reject removes the finalizer instead of reporting the field.
func Reject(ctx context.Context, c client.Client, obj client.Object, now time.Time) error {
	decodeError, _, _ := commonFields(obj)
	if decodeError == "" {
		return nil
	}

	// An Invalid error isn't retried: the API server rejects every write while an integer field holds a fraction.
	err := patch(ctx, c, obj, now)
	if client.IgnoreNotFound(err) != nil && !apierrors.IsInvalid(err) {
		return err
	}

	return reconcile.TerminalError(errors.Join(errors.New(decodeError), err))
}

// patch makes the one write that an undecodable object needs, if any.
func patch(ctx context.Context, c client.Client, obj client.Object, now time.Time) error {
	if d, ok := obj.(*v1alpha1.Delegation); ok {
		if d.DeletionTimestamp != nil {
			return removeFinalizer(ctx, c, d)
		}
		if d.Status.Phase.Finished() {
			// The conditions hold the outcome, which must not change.
			return nil
		}
	}

	decodeError, _, _ := commonFields(obj)
	problem := record.Report{
		Reason:  v1alpha1.ReasonInvalidSpec,
		Summary: "a field has an invalid value",
		Message: decodeError + ", so the operator ignores this object. Correct the field, or delete the object",
	}
	if _, ok := obj.(*v1alpha1.Delegation); ok {
		problem.Message += ", which doesn't cancel its task"
	}

	return MarkStalled(ctx, c, obj, problem, now)
}

// MarkStalled reports a problem in an object's status. It preserves the fields that this manager can't decode.
func MarkStalled(
	ctx context.Context, c client.Client, original client.Object, problem record.Report, now time.Time,
) error {
	stalled := original.DeepCopyObject().(client.Object)
	_, conds, observedGeneration := commonFields(stalled)

	*observedGeneration = original.GetGeneration()
	*conds = slices.DeleteFunc(*conds, func(cond metav1.Condition) bool { return cond.LastTransitionTime.IsZero() })
	writer := conditions.Writer{Conditions: conds, Generation: original.GetGeneration(), Now: now}

	switch obj := stalled.(type) {
	case *v1alpha1.Delegation:
		writer.Report(problem.Reason, problem.Message)
		obj.Status.Summary = problem.Summary
	case *v1alpha1.DelegationSchedule:
		writer.Report(problem.Reason, problem.Message)
	case *v1alpha1.RemoteAgent:
		writer.ReportNotConfigured(problem.Reason, problem.Message)
		obj.Status.Internal.ProblemSummary = "invalid RemoteAgent"
	}

	if equality.Semantic.DeepEqual(original, stalled) {
		return nil
	}
	return c.Status().Patch(ctx, stalled, client.MergeFromWithOptions(original, client.MergeFromWithOptimisticLock{}))
}

func removeFinalizer(ctx context.Context, c client.Client, d *v1alpha1.Delegation) error {
	modified := d.DeepCopy()
	removed := controllerutil.RemoveFinalizer(modified, v1alpha1.DeliveryFinalizer)
	if !removed {
		return nil
	}

	return optimistic.Patch(ctx, c, modified, d)
}

// commonFields returns an object's DecodeError, and the status fields that report it.
func commonFields(obj client.Object) (decodeError string, conds *[]metav1.Condition, observedGeneration *int64) {
	switch obj := obj.(type) {
	case *v1alpha1.Delegation:
		return obj.DecodeError, &obj.Status.Conditions, &obj.Status.ObservedGeneration
	case *v1alpha1.RemoteAgent:
		return obj.DecodeError, &obj.Status.Conditions, &obj.Status.ObservedGeneration
	case *v1alpha1.DelegationSchedule:
		return obj.DecodeError, &obj.Status.Conditions, &obj.Status.ObservedGeneration
	default:
		return "", nil, nil
	}
}
