// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/retention"
)

func (p *plugin) prune() *cobra.Command {
	var age time.Duration
	c := &cobra.Command{
		Use: "prune --older-than AGE", Short: "Delete old jobs", SuggestFor: []string{"delete", "clean"},
		Long: `Delete the jobs that have ended more than AGE ago, with their replies and their results in the cluster.
A job stays if an unfinished Delegation needs it, or if Helm, Argo CD or Flux would create it again.
To delete a particular job, use kubectl delete delegation NAME.`,
		Example: "  kubectl delegation prune --older-than 30d", ValidArgsFunction: cobra.NoFileCompletions,
		RunE: p.action(0, 0, func(ctx context.Context, _ []string) error {
			return p.pruneOlderThan(ctx, age)
		}),
	}
	c.Flags().Func("older-than", "the `AGE` of a job's end, such as 30d", func(text string) (err error) {
		age, err = parseAge(text)
		return err
	})
	utilruntime.Must(c.MarkFlagRequired("older-than"))
	p.bindSelector(c)
	p.bindWrite(c)
	return c
}

func (p *plugin) pruneOlderThan(ctx context.Context, age time.Duration) error {
	selected, _, err := p.listDelegations(ctx, p.selector)
	if err != nil {
		return err
	}

	// A dependent counts even if the selector doesn't match it.
	all := selected
	if p.selector != "" {
		all, _, err = p.listDelegations(ctx, "")
		if err != nil {
			return err
		}
	}

	index := indexDependents(all)
	for _, d := range pruneCandidates(selected, all, age) {
		err = errors.Join(err, p.pruneOne(ctx, d, index))
	}

	return err
}

// pruneCandidates returns the selected Delegations that finished more than age ago. It omits the replies whose job
// exists, because the manager deletes them with that job.
func pruneCandidates(selected, all []*v1alpha1.Delegation, age time.Duration) []*v1alpha1.Delegation {
	existing := sets.New[client.ObjectKey]()
	for _, d := range all {
		existing.Insert(client.ObjectKeyFromObject(d))
	}

	var candidates []*v1alpha1.Delegation
	for _, d := range selected {
		job := d.Spec.Continues
		if job != nil && existing.Has(client.ObjectKey{Namespace: d.Namespace, Name: job.Name}) {
			continue
		}

		end := d.Status.CompletionTime
		old := end != nil && time.Since(end.Time) > age
		if old && record.IsDone(d) {
			candidates = append(candidates, d)
		}
	}

	return candidates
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
		p.note("%s stays, because %s would create it again: remove its manifest instead", d.Name, tool)
		return nil
	}

	dependent, err := retention.FindDependent(d, index)
	if err != nil {
		return err
	}
	if dependent != "" {
		p.note("%s stays until %s has finished", d.Name, dependent)
		return nil
	}

	if p.dryRun != "client" {
		// Somebody may have retried the job meanwhile.
		isUnchanged := client.Preconditions{ResourceVersion: &d.ResourceVersion}
		if err := p.writer.Delete(ctx, d, isUnchanged); client.IgnoreNotFound(err) != nil {
			return err
		}
	}
	return p.printObject(d, "deleted")
}
