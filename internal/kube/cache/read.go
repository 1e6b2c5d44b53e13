// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cache

import (
	"context"
	"errors"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/retention"
)

// GetDelegation returns a Delegation, or nil and no error if it doesn't exist.
func GetDelegation(
	ctx context.Context, c client.Reader, namespace, name string, opts ...client.GetOption,
) (*v1alpha1.Delegation, error) {
	d := &v1alpha1.Delegation{}
	if err := c.Get(ctx, client.ObjectKey{Namespace: namespace, Name: name}, d, opts...); err != nil {
		return nil, client.IgnoreNotFound(err)
	}
	return d, nil
}

// GetSummary returns the summary of a Delegation, or nil and no error if it doesn't exist.
func GetSummary(
	ctx context.Context, c client.Reader, namespace, name string, opts ...client.GetOption,
) (*record.Summary, error) {
	d, err := GetDelegation(ctx, c, namespace, name, opts...)
	return record.Summarize(d), err
}

// GetFull returns a Delegation with its whole message and status. If the cache has trimmed the Delegation,
// GetFull reads it from the API server, and returns a conflict if it has changed since it was cached. Call it
// before a status update, which would otherwise erase the fields that the cache has dropped.
func GetFull(
	ctx context.Context, apiReader client.Reader, cached *v1alpha1.Delegation,
) (*v1alpha1.Delegation, error) {
	if !record.IsDone(cached) && DroppedBytes(cached) == 0 {
		return cached, nil
	}

	d := &v1alpha1.Delegation{}
	if err := apiReader.Get(ctx, client.ObjectKeyFromObject(cached), d); err != nil {
		return nil, err
	}
	if d.UID != cached.UID || d.ResourceVersion != cached.ResourceVersion {
		resource := v1alpha1.GroupVersion.WithResource("delegations").GroupResource()
		return nil, apierrors.NewConflict(resource, d.Name, errors.New("the object has changed"))
	}

	return d, nil
}

// ListDelegations lists the Delegations under an index key. An empty namespace means all namespaces. The items share
// memory with the cache, so the caller must not modify them. They may not reflect this process's latest writes.
func ListDelegations(
	ctx context.Context, c client.Reader, namespace, index, key string,
) ([]v1alpha1.Delegation, error) {
	list := &v1alpha1.DelegationList{}
	err := c.List(ctx, list,
		client.InNamespace(namespace),
		client.MatchingFields{index: key},
		client.UnsafeDisableDeepCopy,
		client.DisableReadYourWritesConsistency,
	)
	return list.Items, err
}

// ListSummaries is like ListDelegations, but returns summaries.
func ListSummaries(ctx context.Context, c client.Reader, namespace, index, key string) ([]*record.Summary, error) {
	listed, err := ListDelegations(ctx, c, namespace, index, key)
	summaries := make([]*record.Summary, len(listed))
	for i := range listed {
		summaries[i] = record.Summarize(&listed[i])
	}
	return summaries, err
}

// HasDependents reports whether d has to stay because an unfinished Delegation needs it. See retention.FindDependent.
func HasDependents(ctx context.Context, c client.Reader, d *v1alpha1.Delegation) (bool, error) {
	dependent, err := retention.FindDependent(d, func(namespace, key string) ([]v1alpha1.Delegation, error) {
		return ListDelegations(ctx, c, namespace, ByDependency, key)
	})
	return dependent != "", err
}
