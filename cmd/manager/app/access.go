// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package app

import (
	"cmp"
	"context"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// accessRetryInterval is the delay between access reviews while the API server is unavailable.
const accessRetryInterval = time.Second

// access describes the manager's identity and permissions at startup. A permission that is granted later takes effect
// after a restart.
type access struct {
	// user is the manager's user name.
	user string
	// canWatchSecrets is true if the manager may watch Secrets wherever it may watch Delegations.
	canWatchSecrets bool
}

// reviewAccessWithRetry calls reviewAccess until it succeeds. If ctx ends first, it returns the last review's error.
func reviewAccessWithRetry(ctx context.Context, c client.Client, namespaces []string) (access, error) {
	var self access
	var lastErr error
	err := wait.PollUntilContextCancel(ctx, accessRetryInterval, true, func(ctx context.Context) (bool, error) {
		self, lastErr = reviewAccess(ctx, c, namespaces)
		return lastErr == nil, nil
	})
	if err != nil {
		return access{}, cmp.Or(lastErr, err)
	}

	return self, nil
}

func reviewAccess(ctx context.Context, c client.Client, namespaces []string) (access, error) {
	review := &authenticationv1.SelfSubjectReview{}
	if err := c.Create(ctx, review); err != nil {
		return access{}, err
	}
	self := access{user: review.Status.UserInfo.Username}

	if len(namespaces) == 0 {
		namespaces = []string{metav1.NamespaceAll}
	}
	for _, namespace := range namespaces {
		accessible, err := canWatch(ctx, c, namespace, v1alpha1.GroupVersion.Group, "delegations")
		if err != nil {
			return access{}, err
		}
		if !accessible {
			// An inaccessible namespace implies nothing about the permissions in the others.
			continue
		}

		self.canWatchSecrets, err = canWatch(ctx, c, namespace, corev1.GroupName, "secrets")
		if err != nil {
			return access{}, err
		}
		if !self.canWatchSecrets {
			break
		}
	}

	return self, nil
}

// canWatch reports whether the manager may get, list and watch a resource.
func canWatch(ctx context.Context, c client.Client, namespace, group, resource string) (bool, error) {
	for _, verb := range []string{"get", "list", "watch"} {
		review := &authorizationv1.SelfSubjectAccessReview{}
		review.Spec.ResourceAttributes = &authorizationv1.ResourceAttributes{
			Namespace: namespace,
			Verb:      verb,
			Group:     group,
			Resource:  resource,
		}

		if err := c.Create(ctx, review); err != nil {
			return false, err
		}
		if !review.Status.Allowed {
			return false, nil
		}
	}

	return true, nil
}
