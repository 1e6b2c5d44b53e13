// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package remoteagent

import (
	"context"
	"fmt"

	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/controllers/internal/optimistic"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
)

// syncFinalizer adds the finalizer, or removes it from a deleted RemoteAgent once no Delegation needs the agent to
// cancel its task. It returns the Delegations that block the deletion, and whether it sent a patch.
func (r *Reconciler) syncFinalizer(
	ctx context.Context, agent *v1alpha1.RemoteAgent,
) (blocking []v1alpha1.Delegation, patched bool, err error) {
	if agent.DeletionTimestamp == nil {
		patched, err = r.patchFinalizer(ctx, agent, controllerutil.AddFinalizer)
		return nil, patched, err
	}

	blocking, err = r.listBlockingDelegations(ctx, agent)
	if err != nil {
		return nil, false, err
	}
	if len(blocking) > 0 {
		return blocking, false, nil
	}

	patched, err = r.patchFinalizer(ctx, agent, controllerutil.RemoveFinalizer)
	return nil, patched, err
}

// patchFinalizer adds or removes the finalizer, and reports whether that needed a patch.
func (r *Reconciler) patchFinalizer(
	ctx context.Context, agent *v1alpha1.RemoteAgent, mutate func(client.Object, string) bool,
) (bool, error) {
	modified := agent.DeepCopy()
	changed := mutate(modified, v1alpha1.InUseFinalizer)
	if !changed {
		return false, nil
	}

	return true, optimistic.Patch(ctx, r.Client, modified, agent)
}

// listBlockingDelegations lists the unfinished Delegations that may have sent a message to a RemoteAgent. It skips
// those that aren't allowed to use the agent, because any user can add the finalizer to a Delegation.
func (r *Reconciler) listBlockingDelegations(
	ctx context.Context, agent *v1alpha1.RemoteAgent,
) ([]v1alpha1.Delegation, error) {
	list := &v1alpha1.DelegationList{}
	key := client.ObjectKeyFromObject(agent).String()
	if err := r.Client.List(ctx, list, client.MatchingFields{cache.ByAgent: key}); err != nil {
		return nil, err
	}

	var blocking []v1alpha1.Delegation
	for i := range list.Items {
		d := &list.Items[i]
		if !controllerutil.ContainsFinalizer(d, v1alpha1.DeliveryFinalizer) {
			continue
		}

		allowedAgent, err := r.Agents.Find(ctx, d)
		if err != nil {
			return nil, err
		}
		if allowedAgent != nil {
			blocking = append(blocking, *d)
		}
	}

	return blocking, nil
}

// blockedDeletionMessage explains which Delegations the deletion of a RemoteAgent is waiting for.
func blockedDeletionMessage(blocking []v1alpha1.Delegation) string {
	d := &blocking[0]
	return fmt.Sprintf("deletion is waiting for %d Delegations that are in progress, such as %s in namespace %s",
		len(blocking), d.Name, d.Namespace)
}
