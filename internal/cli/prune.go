// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/retention"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
)

const pruneHelp = `Delete finished jobs, with their replies and their results in the cluster.
A job is kept if an unfinished Delegation needs it, or if Helm, Argo CD or Flux would recreate it.`

func (p *plugin) prune() *cobra.Command {
	c := &cobra.Command{
		Use:               "prune [NAME...]",
		Short:             "Delete finished jobs",
		SuggestFor:        []string{"delete", "clean"},
		Long:              pruneHelp,
		Example:           "  kubectl delegation prune --older-than 30d",
		RunE:              p.action(0, -1, p.runPrune),
		ValidArgsFunction: p.completeDelegations(0, record.IsDone),
	}

	p.bindSelection(c)
	p.bindWrite(c)
	return c
}

func (p *plugin) runPrune(ctx context.Context, names []string) error {
	selected, err := p.selectTargets(ctx, names)
	if len(selected) == 0 {
		return err
	}

	candidates, err := p.findPruneCandidates(ctx, selected)
	if err != nil {
		return err
	}
	if len(candidates) == 0 {
		p.note("Nothing to prune: no matching job has finished.")
		return nil
	}

	for _, d := range selected {
		if len(names) > 0 && !slices.Contains(candidates, d) {
			p.note("%s is kept, because it isn't a finished job", d.Name)
		}
	}

	// A dependent counts even if it isn't selected.
	dependents, err := p.listRelated(ctx, selected[0].ResourceVersion, notFinal())
	if err != nil {
		return err
	}

	index := indexDependents(dependents)
	for _, d := range candidates {
		err = errors.Join(err, p.pruneOne(ctx, d, index))
	}

	return err
}

// findPruneCandidates returns the selected Delegations that have finished. It omits the replies whose job exists,
// because the manager deletes them with that job.
func (p *plugin) findPruneCandidates(
	ctx context.Context, selected []*v1alpha1.Delegation,
) ([]*v1alpha1.Delegation, error) {
	listed := keysOf(slices.Concat(selected, p.listings[selectionKey].items))

	var candidates []*v1alpha1.Delegation
	for _, d := range selected {
		if d.Status.CompletionTime == nil || !record.IsDone(d) {
			continue
		}
		if d.Spec.Continues == nil {
			candidates = append(candidates, d)
			continue
		}
		if listed.Has(jobKey(d)) {
			continue
		}

		job, err := compose.Find(ctx, p.client, d.Namespace, d.Spec.Continues.Name)
		if err != nil {
			return nil, err
		}
		if job == nil {
			candidates = append(candidates, d)
		}
	}

	return candidates, nil
}

func indexDependents(all []*v1alpha1.Delegation) retention.Index {
	dependents := map[string][]v1alpha1.Delegation{}
	for _, d := range all {
		for _, key := range retention.IndexKeys(d) {
			namespaced := d.Namespace + "/" + key
			dependents[namespaced] = append(dependents[namespaced], *d)
		}
	}

	return func(namespace, key string) ([]v1alpha1.Delegation, error) {
		return dependents[namespace+"/"+key], nil
	}
}

func (p *plugin) pruneOne(ctx context.Context, d *v1alpha1.Delegation, index retention.Index) error {
	if tool := retention.RecreatedBy(d); tool != "" {
		p.note("%s is kept, because %s would recreate it: remove its manifest instead", d.Name, tool)
		return nil
	}

	dependent, err := retention.FindDependent(d, index)
	if err != nil {
		return err
	}
	if dependent != "" {
		p.note("%s is kept until %s has finished", d.Name, dependent)
		return nil
	}

	if p.dryRun != "client" {
		// The job may have been retried since it was listed.
		unchanged := client.Preconditions{ResourceVersion: &d.ResourceVersion}
		if err := p.writer.Delete(ctx, d, unchanged); client.IgnoreNotFound(err) != nil {
			return err
		}
	}
	return p.printWritten(d, "deleted")
}
