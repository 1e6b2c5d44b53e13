// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentpool

import (
	"context"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file says which namespace may use which RemoteAgent.

// Find returns the RemoteAgent that a Delegation names; nil if there is none that its namespace may use. An accepted
// task keeps its RemoteAgent: it is polled to its end, also after the permission to create tasks was withdrawn.
func (p *Pool) Find(ctx context.Context, d *v1alpha1.Delegation) (*v1alpha1.RemoteAgent, error) {
	return p.find(ctx, d.AgentKey(), d.Namespace, d.Status.TaskID != "")
}

func (p *Pool) find(
	ctx context.Context, key types.NamespacedName, namespace string, hasTask bool,
) (*v1alpha1.RemoteAgent, error) {
	if !p.WorksIn(key.Namespace) {
		return nil, nil
	}
	ra := &v1alpha1.RemoteAgent{}
	if err := p.Client.Get(ctx, key, ra); err != nil {
		return nil, client.IgnoreNotFound(err)
	}
	if hasTask {
		return ra, nil
	}
	if isAllowed, err := p.allows(ctx, ra, namespace); err != nil || !isAllowed {
		return nil, err
	}
	return ra, nil
}

// IsExcluded reports whether a Delegation's RemoteAgent limits its tasks, and doesn't allow the Delegation's namespace.
func (p *Pool) IsExcluded(ctx context.Context, d *v1alpha1.Delegation) (bool, error) {
	if !d.UsesCrossNamespaceAgent() {
		return false, nil
	}
	ra, err := p.find(ctx, d.AgentKey(), d.Namespace, true)
	if ra == nil || ra.Spec.Delivery.MaxActiveTasks == 0 {
		return false, err
	}
	isAllowed, err := p.allows(ctx, ra, d.Namespace)
	return !isAllowed, err
}

// UsesEndpoint reports whether the current endpoint of a Delegation's RemoteAgent has the given digest.
func (p *Pool) UsesEndpoint(ctx context.Context, d *record.Summary, endpoint string) (bool, error) {
	ra, err := p.find(ctx, d.Agent, d.Namespace, d.TaskID != "")
	return ra != nil && ra.Status.Endpoint != nil && digestEndpoint(ra.Status.Endpoint) == endpoint, err
}

// WorksEverywhere reports whether the manager works in all namespaces.
func (p *Pool) WorksEverywhere() bool { return len(p.Namespaces) == 0 }

// WorksIn reports whether the manager works in a namespace.
func (p *Pool) WorksIn(namespace string) bool {
	return p.WorksEverywhere() || slices.Contains(p.Namespaces, namespace)
}

// allows reports whether the Delegations of a namespace may use a RemoteAgent.
func (p *Pool) allows(ctx context.Context, ra *v1alpha1.RemoteAgent, namespace string) (bool, error) {
	if namespace == ra.Namespace {
		return true, nil
	}
	if from := ra.Spec.AllowedNamespaces.From; from != v1alpha1.NamespacesFromSelector {
		return from == v1alpha1.NamespacesFromAll, nil
	}
	// A manager of some namespaces may not list Namespaces, as the cache would.
	ns, err := p.getMetadata(ctx, "Namespace", types.NamespacedName{Name: namespace}, p.WorksEverywhere())
	if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
		return false, nil
	}
	selector, invalid := metav1.LabelSelectorAsSelector(ra.Spec.AllowedNamespaces.Selector) // its status says so
	return err == nil && invalid == nil && selector.Matches(labels.Set(ns.Labels)), err
}

// getMetadata reads the metadata of a core object, from the cache if its kind is watched.
func (p *Pool) getMetadata(
	ctx context.Context, kind string, name types.NamespacedName, isWatched bool,
) (*metav1.PartialObjectMetadata, error) {
	object := &metav1.PartialObjectMetadata{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: kind}}
	if isWatched {
		return object, p.Client.Get(ctx, name, object)
	}
	return object, p.APIReader.Get(ctx, name, object)
}

// isShared reports whether other namespaces may use a RemoteAgent.
func isShared(ra *v1alpha1.RemoteAgent) bool {
	from := ra.Spec.AllowedNamespaces.From
	return from == v1alpha1.NamespacesFromAll || from == v1alpha1.NamespacesFromSelector
}

// explainNotFound returns the Agent for a RemoteAgent that doesn't exist, or that the namespace may not use. The two
// cases look the same, so that a namespace can't find out which RemoteAgents exist.
func (p *Pool) explainNotFound(d *v1alpha1.Delegation) Agent {
	key := d.AgentKey()
	v := Agent{Problem: &record.Report{Reason: v1alpha1.ReasonObjectNotFound}}
	v.Problem.Message = fmt.Sprintf(
		"spec.agentRef: RemoteAgent %q is not in namespace %s. Create it, and the Delegation goes on",
		key.Name, key.Namespace)
	if d.UsesCrossNamespaceAgent() {
		v.Problem.Message = fmt.Sprintf("spec.agentRef: namespace %s has no RemoteAgent %q that namespace %s may use. "+
			"When it exists and its owner allows %s in its spec.allowedNamespaces, the Delegation goes on",
			key.Namespace, key.Name, d.Namespace, d.Namespace)
		if !p.WorksEverywhere() {
			v.Recheck = UnwatchedRetry
		}
	}
	return v
}
