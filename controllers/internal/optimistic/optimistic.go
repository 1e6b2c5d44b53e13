// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package optimistic writes objects with optimistic concurrency control, so that a decision based on a stale cache
// ends in a conflict instead of taking effect.
package optimistic

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// Patch writes the differences between modified and original, except for the status. It returns a conflict if the
// object has changed since original was read.
//
// An Update would rewrite every field in this program's format, such as 24h0m0s for a user's 24h. That would take
// ownership of those fields from the field manager that applied the manifest.
func Patch(ctx context.Context, c client.Client, modified, original client.Object) error {
	return c.Patch(ctx, modified, client.MergeFromWithOptions(original, client.MergeFromWithOptimisticLock{}))
}

// Delete deletes a Delegation. It returns a conflict if the object has changed since it was read.
func Delete(ctx context.Context, c client.Client, d *record.Summary) error {
	object := &v1alpha1.Delegation{ObjectMeta: metav1.ObjectMeta{Namespace: d.Namespace, Name: d.Name}}
	return c.Delete(ctx, object, client.Preconditions{UID: &d.UID, ResourceVersion: &d.ResourceVersion})
}

// RequeueIfStale returns the result of a reconcile whose last write returned err. A conflict or NotFound only means
// that the cache is behind, so it requeues the object without reporting an error.
func RequeueIfStale(err error) (ctrl.Result, error) {
	if apierrors.IsConflict(err) || apierrors.IsNotFound(err) {
		return ctrl.Result{RequeueAfter: backoff.AfterConflict, Priority: new(0)}, nil
	}
	return ctrl.Result{}, err
}
