// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"fmt"
	"regexp"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

var kindPrefix = regexp.MustCompile(`^(dlg|(delegation|remoteagent)s?(\.a2a\.delegation\.dev)?)/`)

// trimKind returns the name in an argument such as delegation/NAME, dlg/NAME or NAME.
func trimKind(arg string) string { return kindPrefix.ReplaceAllString(arg, "") }

func (p *plugin) getDelegation(ctx context.Context, name string) (*v1alpha1.Delegation, error) {
	d := &v1alpha1.Delegation{}
	return d, p.client.Get(ctx, client.ObjectKey{Namespace: p.namespace, Name: trimKind(name)}, d)
}

// findDelegations returns the named Delegations, or else at least those that -l, -A and the field selectors select.
func (p *plugin) findDelegations(
	ctx context.Context, names []string, selectors []fields.Selector,
) ([]*v1alpha1.Delegation, error) {
	if len(names) == 0 {
		selected, err := p.listDelegations(ctx, query{labels: p.selection.labels, fields: selectors})
		p.listings[selectionKey] = selected
		return slices.Clone(selected.items), err
	}

	var list []*v1alpha1.Delegation
	for _, name := range names {
		d, err := p.getDelegation(ctx, name)
		if err != nil {
			return nil, p.explainNotFound(ctx, name, err)
		}
		list = append(list, d)
	}

	return list, nil
}

// explainNotFound points to the runs of a schedule whose name the user has given instead of a job's.
func (p *plugin) explainNotFound(ctx context.Context, name string, err error) error {
	schedule := &v1alpha1.DelegationSchedule{}
	key := client.ObjectKey{Namespace: p.namespace, Name: name}
	if !apierrors.IsNotFound(err) || p.client.Get(ctx, key, schedule) != nil {
		return err
	}

	return fmt.Errorf("%s is a schedule, not a job. To list its runs: %s", name, p.prompt.Command("describe", schedule))
}

// dropFinishedReplies removes the finished replies that a selector has found together with their jobs. A reply inherits
// its job's labels, and a rejected one would otherwise decide the exit code of completed work.
func (p *plugin) dropFinishedReplies(list []*v1alpha1.Delegation) []*v1alpha1.Delegation {
	if p.selection.labels == "" && p.selection.agent == "" {
		return list
	}

	selected := keysOf(list)
	return slices.DeleteFunc(list, func(d *v1alpha1.Delegation) bool {
		return d.Spec.Continues != nil && d.Status.Phase.Finished() && selected.Has(jobKey(d))
	})
}

// dropVoidClaims clears the claims of replies that were deleted or ended unaccepted. The operator gives their
// questions to the next reply.
func (p *plugin) dropVoidClaims(ctx context.Context, list ...*v1alpha1.Delegation) error {
	for _, d := range list {
		claim := state.Claim(d)
		if claim == nil {
			continue
		}

		holder, err := compose.Find(ctx, p.client, d.Namespace, claim.Name)
		if err != nil {
			return err
		}
		if !state.HasClaim(holder, claim) {
			d.Status.LatestQuestion().Reply = nil
		}
	}

	return nil
}

// refreshClaims drops the void claims, and then gives each open question to its pending reply, if it has one.
func (p *plugin) refreshClaims(ctx context.Context, list ...*v1alpha1.Delegation) error {
	if err := p.dropVoidClaims(ctx, list...); err != nil {
		return err
	}

	asking := filter(list, state.HasOpenQuestion)
	if len(asking) == 0 {
		return nil
	}

	// The user may be allowed to read only the named jobs.
	candidates, _ := p.listRelated(ctx, asking[0].ResourceVersion, repliesTo(asking...), inProgress())
	replies := map[client.ObjectKey][]*v1alpha1.Delegation{}
	for _, reply := range filter(candidates, state.IsUnfinishedReply) {
		replies[jobKey(reply)] = append(replies[jobKey(reply)], reply)
	}

	for _, d := range asking {
		*d = *state.WithPendingReply(d, replies[client.ObjectKeyFromObject(d)])
	}
	return nil
}

// noDelegationsError returns the error for a selection that must not be empty.
func (p *plugin) noDelegationsError() error {
	return fmt.Errorf("no Delegations found: %s lists them", p.suggestListingAll())
}

// suggestListingAll returns the command that lists the Delegations of all namespaces.
func (p *plugin) suggestListingAll() string {
	return p.prompt.Kubectl("get delegations", metav1.NamespaceAll, "-A --show-labels")
}
