// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// This file lists Delegations.
//
// A selector is cheap only in the API server's watch cache, which keeps each object's labels and selectable fields.
// Beside 5,000 jobs, such a list takes about as much CPU time as reading one job. A list from etcd decodes the whole
// namespace whatever it selects, which takes a thousand times as long. Unless a list names a resourceVersion, it comes
// from etcd before Kubernetes 1.31, and with an etcd that can't report a watch's progress.
//
// So only the jobs that the user selects are listed at the latest version. All else comes from the watch cache.

// These are the resourceVersions with a special meaning in a query.
const (
	latestVersion = ""
	cachedVersion = "0"
)

// selectionKey is the key of the jobs that the user has selected in plugin.listings.
const selectionKey = "selection"

// query specifies a list of the Delegations in the command's namespaces.
type query struct {
	// labels is a label selector.
	labels string
	// fields only saves work. A server may not support it, so the caller has to filter the result too.
	fields []fields.Selector
	// notOlderThan is latestVersion, cachedVersion, or the resourceVersion of a Delegation. The version of another kind
	// or of a list won't do, because the watch cache may never reach it.
	notOlderThan string
}

// listing is the result of a query.
type listing struct {
	items []*v1alpha1.Delegation
	// version is the resourceVersion from which a watch continues the list.
	version string
	// isComplete is true if no selector has excluded a Delegation.
	isComplete bool
}

func (p *plugin) listDelegations(ctx context.Context, q query) (listing, error) {
	options, err := p.listOptions(q)
	if err != nil {
		return listing{}, err
	}

	list := &v1alpha1.DelegationList{}
	err = p.client.List(ctx, list, options)
	if apierrors.IsBadRequest(err) && len(q.fields) > 0 { // Kubernetes 1.30 has no selectable fields
		q.fields = nil
		return p.listDelegations(ctx, q)
	}
	if err != nil {
		return listing{}, err
	}

	result := listing{version: list.ResourceVersion, isComplete: q.labels == "" && len(q.fields) == 0}
	for i := range list.Items {
		result.items = append(result.items, &list.Items[i])
	}
	return result, nil
}

func (p *plugin) listOptions(q query) (*client.ListOptions, error) {
	parsed, err := labels.Parse(q.labels)
	if err != nil {
		return nil, fmt.Errorf("--selector: %w; write KEY=VALUE", err)
	}

	options := &client.ListOptions{LabelSelector: parsed, Raw: &metav1.ListOptions{}}
	if !p.allNamespaces {
		options.Namespace = p.namespace
	}
	if len(q.fields) > 0 {
		options.FieldSelector = fields.AndSelectors(q.fields...)
	}
	if q.notOlderThan != latestVersion {
		options.Raw.ResourceVersion = q.notOlderThan
		options.Raw.ResourceVersionMatch = metav1.ResourceVersionMatchNotOlderThan
	}
	return options, nil
}

// listRelated returns at least the Delegations that match the selectors. It reuses the command's earlier lists, so a
// watch can't use it.
func (p *plugin) listRelated(
	ctx context.Context, notOlderThan string, selectors ...fields.Selector,
) ([]*v1alpha1.Delegation, error) {
	key := fields.AndSelectors(selectors...).String()
	for earlierKey, earlier := range p.listings {
		if earlier.isComplete || earlierKey == key {
			return slices.Clone(earlier.items), nil
		}
	}

	result, err := p.listDelegations(ctx, query{fields: selectors, notOlderThan: notOlderThan})
	if err != nil {
		return nil, err
	}

	p.listings[key] = result
	return slices.Clone(result.items), nil
}

// exceptPhases selects the Delegations in all other phases. A field selector can't list alternatives.
func exceptPhases(phases ...v1alpha1.Phase) fields.Selector {
	var terms []fields.Selector
	for _, phase := range phases {
		terms = append(terms, fields.OneTermNotEqualSelector("status.phase", string(phase)))
	}
	return fields.AndSelectors(terms...)
}

// notFinal selects the Delegations that may be unfinished. A failed job is among them, since a retry may be pending.
func notFinal() fields.Selector { return exceptPhases(v1alpha1.PhaseCompleted, v1alpha1.PhaseCanceled) }

// inProgress selects the Delegations whose phase isn't a finished one.
func inProgress() fields.Selector {
	return fields.AndSelectors(notFinal(),
		exceptPhases(v1alpha1.PhaseFailed, v1alpha1.PhaseRejected, v1alpha1.PhaseUndelivered))
}

// atAgent selects the Delegations for the RemoteAgents that have this name, in any namespace.
func atAgent(name string) fields.Selector {
	return fields.OneTermEqualSelector("spec.agentRef.name", name)
}

// keepingAgentBusy selects the Delegations that may have an open send to d's agent.
func keepingAgentBusy(d *v1alpha1.Delegation) fields.Selector {
	attempted := fields.OneTermEqualSelector("spec.attempted", "true")
	return fields.AndSelectors(atAgent(d.Spec.AgentRef.Name), attempted, notFinal())
}

// repliesTo selects the replies to one job, or for several jobs all replies.
func repliesTo(jobs ...*v1alpha1.Delegation) fields.Selector {
	const field = "spec.continues.name"
	if len(jobs) == 1 {
		return fields.OneTermEqualSelector(field, jobs[0].Name)
	}
	return fields.OneTermNotEqualSelector(field, "")
}

// mayFollowUp selects the replies and refinements, and the jobs whose status doesn't show that they are neither.
func mayFollowUp() fields.Selector {
	return fields.OneTermNotEqualSelector("status.delivery.internal.standalone", "true")
}
