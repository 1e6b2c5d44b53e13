// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"cmp"
	"context"
	"errors"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
)

// This file finds the other Delegations of a message's context, and lets only one of them begin an attempt at a time.

// findInContext lists the other unfinished Delegations of d's context at an endpoint. They must not be changed.
func (r *DelegationReconciler) findInContext(
	ctx context.Context, d *v1alpha1.Delegation, e outbox.Envelope, endpoint string,
) ([]*v1alpha1.Delegation, error) {
	if d.Spec.Continues != nil || e.ContextID == "" {
		return nil, nil
	}
	keys := slices.Compact(append([]string{e.ContextID}, outbox.ListContextKeys(d)...))
	others, err := listInContext(ctx, r.Client, d, keys, client.DisableReadYourWritesConsistency)
	// Most messages are alone in a generated context, and must not wait until the cache shows all writes of this process.
	if err == nil && (len(others) > 0 || !outbox.HasOwnContext(d, e)) {
		others, err = listInContext(ctx, r.Client, d, keys)
	}
	leadsThere := map[types.NamespacedName]bool{d.AgentKey(): true}
	for _, other := range others {
		if _, isKnown := leadsThere[other.AgentKey()]; !isKnown && err == nil {
			leadsThere[other.AgentKey()], err = r.Agents.LeadsTo(ctx, other, endpoint)
		}
	}
	return slices.DeleteFunc(others, func(other *v1alpha1.Delegation) bool { return !leadsThere[other.AgentKey()] }), err
}

// listInContext lists the other Delegations of d's namespace under some keys of byContext.
func listInContext(
	ctx context.Context, c client.Reader, d *v1alpha1.Delegation, keys []string, opts ...client.ListOption,
) (others []*v1alpha1.Delegation, _ error) {
	opts = append(opts, client.InNamespace(d.Namespace), client.UnsafeDisableDeepCopy)
	for _, key := range keys {
		list := &v1alpha1.DelegationList{}
		if err := c.List(ctx, list, append(opts, client.MatchingFields{byContext: key})...); err != nil {
			return nil, err
		}
		for i := range list.Items {
			if list.Items[i].UID != d.UID {
				others = append(others, &list.Items[i])
			}
		}
	}
	return others, nil
}

// enterContext reserves the context for an attempt that has to wait for its turn there, until leave is called. Two
// workers may each have seen the context free, and their journal writes don't conflict. So it reads the context again,
// and the error is a conflict unless the context is still free.
func (r *DelegationReconciler) enterContext(ctx context.Context, p *pass, c outbox.Call) (leave func(), _ error) {
	if !c.NeedsFreeContext {
		return func() {}, nil
	}
	d, key := p.delegation, [3]string{p.name.Namespace, p.agent.Endpoint, c.Envelope.ContextID}
	resource := v1alpha1.GroupVersion.WithResource("delegations").GroupResource()
	taken := apierrors.NewConflict(resource, d.Name, errors.New("another message has entered the context"))
	if _, isEntered := r.enteredContexts.LoadOrStore(key, true); isEntered {
		return nil, taken
	}
	leave = func() { r.enteredContexts.Delete(key) }
	others, err := r.findInContext(ctx, d, c.Envelope, p.agent.Endpoint)
	if err == nil && outbox.FindContextBlocker(d, c.Envelope, others) == nil {
		return leave, nil
	}
	leave()
	return nil, cmp.Or[error](err, taken)
}

// listNextInContext returns the waiting messages that a change of d may let go on.
func (r *DelegationReconciler) listNextInContext(ctx context.Context, d *v1alpha1.Delegation) []reconcile.Request {
	if needsNoAgent(d) { // the event also has the version from before the end
		return nil
	}
	others, _ := listInContext(ctx, r.Client, d, outbox.ListContextKeys(d), client.DisableReadYourWritesConsistency)
	var requests []reconcile.Request
	for _, next := range outbox.ListNextInContext(d, others) {
		requests = append(requests, reconcile.Request{NamespacedName: client.ObjectKeyFromObject(next)})
	}
	return requests
}
