// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// This file finds the Delegations that the output about a job or a schedule depends on.

// concurrentReads hides the latency of a remote cluster from a job that waits for hundreds of results.
const concurrentReads = 16

// withRelatives adds the Delegations that the given ones reach through their references, and through followUps, which
// has the names of each job's replies and refinements and may be nil.
func (p *plugin) withRelatives(
	ctx context.Context, list []*v1alpha1.Delegation, followUps map[string][]string,
) ([]*v1alpha1.Delegation, error) {
	list = slices.Clone(list)
	visited := keysOf(list)

	var pending []client.ObjectKey
	enqueue := func(namespace string, names []string) {
		for _, name := range names {
			key := client.ObjectKey{Namespace: namespace, Name: name}
			if !visited.Has(key) {
				visited.Insert(key)
				pending = append(pending, key)
			}
		}
	}
	for _, d := range list {
		enqueue(d.Namespace, slices.Concat(state.RelatedNames(d), followUps[d.Name]))
	}

	for len(pending) > 0 {
		keys := pending
		pending = nil

		relatives, err := p.readAll(ctx, keys)
		if err != nil {
			return nil, err
		}
		list = append(list, relatives...)

		for _, key := range keys { // a tree also shows the follow-ups of a deleted job
			enqueue(key.Namespace, followUps[key.Name])
		}
		for _, d := range relatives {
			enqueue(d.Namespace, state.RelatedNames(d))
		}
	}

	return list, nil
}

// readAll returns those of the Delegations that exist.
func (p *plugin) readAll(ctx context.Context, keys []client.ObjectKey) ([]*v1alpha1.Delegation, error) {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(concurrentReads)

	found := make([]*v1alpha1.Delegation, len(keys))
	for i, key := range keys {
		group.Go(func() (err error) {
			found[i], err = compose.Find(ctx, p.client, key.Namespace, key.Name)
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}

	return filter(found, func(d *v1alpha1.Delegation) bool { return d != nil }), nil
}

// findConversation returns the Delegations that screen.Describe needs.
func (p *plugin) findConversation(ctx context.Context, d *v1alpha1.Delegation) ([]*v1alpha1.Delegation, error) {
	outlines, err := p.listOutlines(ctx, d.ResourceVersion, mayFollowUp())
	if err != nil {
		return nil, err
	}

	followUps := map[string][]string{}
	for _, outline := range outlines {
		for _, target := range state.Targets(outline) {
			followUps[target] = append(followUps[target], outline.Name)
		}
	}

	list, err := p.withRelatives(ctx, []*v1alpha1.Delegation{d}, followUps)
	if err != nil {
		return nil, err
	}

	if slices.ContainsFunc(list, isWaitingForContext) {
		return p.withMatching(ctx, list, notFinal())
	}
	if screen.IsIgnored(d, time.Now()) {
		return p.withMatching(ctx, list, keepingAgentBusy(d))
	}
	return list, nil
}

// findRuns returns the Delegations that screen.Schedule needs.
func (p *plugin) findRuns(ctx context.Context, s *v1alpha1.DelegationSchedule) ([]*v1alpha1.Delegation, error) {
	runs, err := p.listDelegations(ctx, query{labels: v1alpha1.ScheduleLabel + "=" + s.Name, notOlderThan: cachedVersion})
	if err != nil {
		return nil, err
	}

	list, err := p.withRelatives(ctx, runs.items, nil)
	if err != nil {
		return nil, err
	}

	dependsOnOthers := func(d *v1alpha1.Delegation) bool { return state.IsQueued(d) || isWaitingForContext(d) }
	if slices.ContainsFunc(list, dependsOnOthers) {
		return p.withMatching(ctx, list, notFinal())
	}
	if asking := filter(list, state.IsAsking); len(asking) > 0 {
		return p.withMatching(ctx, list, repliesTo(asking...), inProgress())
	}
	return list, nil
}

// withMatching adds at least the Delegations that match the selectors to a list, which must not be empty.
func (p *plugin) withMatching(
	ctx context.Context, list []*v1alpha1.Delegation, selectors ...fields.Selector,
) ([]*v1alpha1.Delegation, error) {
	matching, err := p.listRelated(ctx, list[0].ResourceVersion, selectors...)
	return union(list, matching), err
}

// union returns a list with those of the others that it lacks.
func union(list, others []*v1alpha1.Delegation) []*v1alpha1.Delegation {
	known := keysOf(list)
	isNew := func(d *v1alpha1.Delegation) bool { return !known.Has(client.ObjectKeyFromObject(d)) }
	return slices.Concat(list, filter(others, isNew))
}

func filter(list []*v1alpha1.Delegation, matches func(*v1alpha1.Delegation) bool) []*v1alpha1.Delegation {
	matching, _ := partition(list, matches)
	return matching
}

func keysOf(list []*v1alpha1.Delegation) sets.Set[client.ObjectKey] {
	keys := sets.New[client.ObjectKey]()
	for _, d := range list {
		keys.Insert(client.ObjectKeyFromObject(d))
	}
	return keys
}

// jobKey returns the key of a reply's job.
func jobKey(reply *v1alpha1.Delegation) client.ObjectKey {
	return client.ObjectKey{Namespace: reply.Namespace, Name: reply.Spec.Continues.Name}
}

func isWaitingForContext(d *v1alpha1.Delegation) bool {
	return d.Status.Reason() == v1alpha1.ReasonWaitingForContext && !record.IsFinished(d)
}
