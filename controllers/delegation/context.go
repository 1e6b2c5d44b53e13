// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"
	"errors"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file is about A2A contexts, which are conversations with an agent. It finds the Delegations that share a
// context, and lets only one of them begin an attempt at a time.

// findInContext lists the other Delegations that may block d's context at an endpoint. The caller must not modify them.
func (r *Reconciler) findInContext(
	ctx context.Context, d *v1alpha1.Delegation, e record.Envelope, endpoint string,
) ([]*record.Summary, error) {
	if d.Spec.Continues != nil || e.ContextID == "" {
		return nil, nil
	}
	keys := slices.Compact(append([]string{wire.NormalizeContextID(e.ContextID)}, listContextKeys(d)...))
	others, err := listInContext(ctx, r.Client, d, keys)
	usesEndpoint := map[types.NamespacedName]bool{d.AgentKey(): true}
	for _, other := range others {
		if _, isKnown := usesEndpoint[other.Agent]; !isKnown && err == nil {
			usesEndpoint[other.Agent], err = r.Agents.UsesEndpoint(ctx, other, endpoint)
		}
	}
	return slices.DeleteFunc(others, func(other *record.Summary) bool { return !usesEndpoint[other.Agent] }), err
}

// listInContext lists the other Delegations of d's namespace that the index byContext has under the given keys.
func listInContext(
	ctx context.Context, c client.Reader, d *v1alpha1.Delegation, keys []string,
) (others []*record.Summary, _ error) {
	for _, key := range keys {
		listed, err := cache.ListSummaries(ctx, c, d.Namespace, byContext, key)
		if err != nil {
			return nil, err
		}
		others = append(others, listed...)
	}
	return slices.DeleteFunc(others, func(other *record.Summary) bool { return other.UID == d.UID }), nil
}

// contextKey names a conversation at an agent.
type contextKey struct{ namespace, endpoint, id string }

// reserveContext reserves the A2A context if the call needs it to be free, and returns a conflict if another Delegation
// uses it. Without the reservation, two workers could both see the context as free: they write the journals of
// different objects, so their writes don't conflict. The reservation lasts until the reconcile ends or, after an
// attempt, until the cache shows that attempt.
func (r *Reconciler) reserveContext(ctx context.Context, rc *reconciliation, c outbox.Call) error {
	if !c.NeedsFreeContext {
		return nil
	}
	d := rc.delegation
	key := contextKey{rc.name.Namespace, rc.agent.Endpoint, wire.NormalizeContextID(c.Envelope.ContextID)}
	if holder, _ := r.reservedContexts.LoadOrStore(key, rc.memory); holder == rc.memory {
		if rc.memory.reservedContext != key { // a retry has begun, which uses another context
			r.releaseContext(rc.memory)
		}
		rc.memory.reservedContext = key
		others, err := r.findInContext(ctx, d, c.Envelope, rc.agent.Endpoint)
		if err != nil || outbox.FindContextBlocker(record.Read(d), c.Envelope, others) == nil {
			return err
		}
	}
	resource := v1alpha1.GroupVersion.WithResource("delegations").GroupResource()
	return apierrors.NewConflict(resource, d.Name, errors.New("another message has entered the context"))
}

// releaseContext releases the context that a Delegation has reserved, if any.
func (r *Reconciler) releaseContext(m *delegationState) {
	r.reservedContexts.CompareAndDelete(m.reservedContext, m)
}

// listNextInContext returns the Delegations that wait for d's context, and that a change of d may unblock.
func (r *Reconciler) listNextInContext(ctx context.Context, d *v1alpha1.Delegation) []reconcile.Request {
	others, _ := listInContext(ctx, r.Client, d, listContextKeys(d)) // the handler also maps the old version
	if len(others) == 0 {
		return nil
	}
	var requests []reconcile.Request
	for _, next := range outbox.ListNextInContext(record.Summarize(d), others) {
		requests = append(requests, reconcile.Request{NamespacedName: next.Key()})
	}
	return requests
}

// byContext indexes the unfinished Delegations by their A2A context. It also has the canceled jobs whose question is
// still open at the agent.
const byContext = "status.contextId"

// indexContexts registers the byContext index.
func indexContexts(mgr ctrl.Manager) error {
	extract := func(o client.Object) []string { return listContextKeys(o.(*v1alpha1.Delegation)) }
	return mgr.GetFieldIndexer().IndexField(context.Background(), &v1alpha1.Delegation{}, byContext, extract)
}

func listContextKeys(d *v1alpha1.Delegation) []string {
	if record.IsDone(d) && !record.HasLeftQuestionOpen(d) {
		return nil
	}
	return outbox.ListContextKeys(record.Summarize(d))
}
