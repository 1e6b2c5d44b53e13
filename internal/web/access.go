// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"errors"
	"fmt"

	authorizationv1 "k8s.io/api/authorization/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// checkAccess fails unless the client's user may list what an index holds. The answer is never cached, because nothing
// else keeps users from reading an index that was filled with another user's token.
func checkAccess(ctx context.Context, c client.Writer, key indexKey) error {
	review := &authorizationv1.SelfSubjectAccessReview{}
	review.Spec.ResourceAttributes = &authorizationv1.ResourceAttributes{
		Verb:      "list",
		Group:     key.kind.resource.Group,
		Version:   key.kind.resource.Version,
		Resource:  key.kind.resource.Resource,
		Namespace: key.namespace,
	}

	if err := c.Create(ctx, review); err != nil {
		return err
	}
	if !review.Status.Allowed {
		return forbidden(key)
	}
	return nil
}

// forbidden returns the error for a user who may not list what an index holds.
func forbidden(key indexKey) error {
	cause := fmt.Errorf("you may not list them in the namespace %q", key.namespace)
	if key.namespace == metav1.NamespaceAll {
		cause = errors.New("you may not list them cluster-wide")
	}
	return apierrors.NewForbidden(key.kind.resource.GroupResource(), "", cause)
}

// isDenied reports whether the API server has refused a token, or its user.
func isDenied(err error) bool {
	return apierrors.IsUnauthorized(err) || apierrors.IsForbidden(err)
}
