// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"context"
	"errors"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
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
	keys := slices.Compact(append([]string{wire.NormalizeContextID(e.ContextID)}, outbox.ListContextKeys(d)...))
	others, err := listInContext(ctx, r.Client, d, keys)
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
	ctx context.Context, c client.Reader, d *v1alpha1.Delegation, keys []string,
) (others []*v1alpha1.Delegation, _ error) {
	for _, key := range keys {
		listed, err := listCached(ctx, c, d.Namespace, byContext, key)
		if err != nil {
			return nil, err
		}
		for i := range listed {
			if listed[i].UID != d.UID {
				others = append(others, &listed[i])
			}
		}
	}
	return others, nil
}

// contextKey names a conversation at an agent.
type contextKey struct{ namespace, endpoint, id string }

// enterContext reserves the context for a call that needs it free, or returns a conflict. Two workers may each have
// seen the context free, and their journal writes don't conflict. The reservation lasts from the listing of the context
// to the end of the pass, and after an attempt until the cache has its journal.
func (r *DelegationReconciler) enterContext(ctx context.Context, p *pass, c outbox.Call) error {
	if !c.NeedsFreeContext {
		return nil
	}
	d, key := p.delegation, contextKey{p.name.Namespace, p.agent.Endpoint, wire.NormalizeContextID(c.Envelope.ContextID)}
	if holder, _ := r.enteredContexts.LoadOrStore(key, p.memory); holder == p.memory {
		if p.memory.enteredContext != key { // the pass has gone on to the context of a retry
			r.leaveContext(p.memory)
		}
		p.memory.enteredContext = key
		others, err := r.findInContext(ctx, d, c.Envelope, p.agent.Endpoint)
		if err != nil || outbox.FindContextBlocker(d, c.Envelope, others) == nil {
			return err
		}
	}
	resource := v1alpha1.GroupVersion.WithResource("delegations").GroupResource()
	return apierrors.NewConflict(resource, d.Name, errors.New("another message has entered the context"))
}

// leaveContext ends a Delegation's reservation, if it has one.
func (r *DelegationReconciler) leaveContext(m *memory) {
	r.enteredContexts.CompareAndDelete(m.enteredContext, m)
}

// listNextInContext returns the waiting messages that a change of d may let go on.
func (r *DelegationReconciler) listNextInContext(ctx context.Context, d *v1alpha1.Delegation) []reconcile.Request {
	if needsNoAgent(d) { // the event also has the version from before the end
		return nil
	}
	others, _ := listInContext(ctx, r.Client, d, outbox.ListContextKeys(d))
	var requests []reconcile.Request
	for _, next := range outbox.ListNextInContext(d, others) {
		requests = append(requests, reconcile.Request{NamespacedName: client.ObjectKeyFromObject(next)})
	}
	return requests
}
