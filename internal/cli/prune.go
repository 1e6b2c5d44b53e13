// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

func (p *plugin) prune() *cobra.Command {
	var age time.Duration
	c := &cobra.Command{
		Use: "prune --older-than AGE", Short: "Delete old jobs", SuggestFor: []string{"delete", "clean"},
		Long: `Delete the jobs and replies that have ended more than AGE ago, with their results in the cluster.
Those that Argo CD or Flux have applied stay, because the tool would create them again: remove them from Git.
To delete a particular job, use kubectl delete delegation NAME.`,
		Example: "  kubectl delegation prune --older-than 30d", ValidArgsFunction: cobra.NoFileCompletions,
		RunE: p.action(0, 0, func(ctx context.Context, _ []string) error {
			list, err := p.findDelegations(ctx, nil)
			for _, d := range list {
				if end := d.Status.CompletionTime; record.IsFinished(d) && end != nil && time.Since(end.Time) > age {
					err = errors.Join(err, p.pruneOne(ctx, d))
				}
			}
			return err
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

func (p *plugin) pruneOne(ctx context.Context, d *v1alpha1.Delegation) error {
	if isFromGit(d) {
		p.note("%s stays, because it is from Git: remove it there", d.Name)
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

// isFromGit knows the same marks as the admission policy that refuses a time to live.
func isFromGit(d *v1alpha1.Delegation) bool {
	isArgoCD := func(e metav1.ManagedFieldsEntry) bool { return e.Manager == "argocd-controller" }
	return d.Annotations["argocd.argoproj.io/tracking-id"] != "" || slices.ContainsFunc(d.ManagedFields, isArgoCD) ||
		d.Labels["kustomize.toolkit.fluxcd.io/name"] != "" || d.Labels["helm.toolkit.fluxcd.io/name"] != ""
}
