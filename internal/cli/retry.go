// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
)

// retryCommand is kubectl delegation retry.
type retryCommand struct {
	*plugin
	onlyFailed, force bool
	author            string
}

func (p *plugin) retry() *cobra.Command {
	r := &retryCommand{plugin: p}
	c := &cobra.Command{
		Use: "retry (NAME... | -l SELECTOR --failed)", Short: "Run failed jobs again",
		Long: `Set spec.retryRequest of a job that is Failed, Rejected or Undelivered. The operator runs the job again in
the same Delegation. Messages that wait for its results continue when it completes.

If two people retry the same failure, the job runs again only once. If the work may have been done, the command
fails without --force. To repeat completed work, use kubectl delegation create --from.

With --wait, the command prints the result only if you name one job.`,
		Example: "  kubectl delegation retry -l batch=september --failed",
		RunE:    p.action(0, -1, r.run), ValidArgsFunction: p.completeDelegations(0, record.CanRetry),
	}
	c.Flags().BoolVar(&r.onlyFailed, "failed", false, "skip all but the jobs that are Failed, Rejected or Undelivered")
	c.Flags().BoolVar(&r.force, "force", false, "retry even if the work may have been done, so that it may be done twice")
	p.bindSelector(c)
	p.bindWait(c)
	p.bindWrite(c)
	return c
}

func (r *retryCommand) run(ctx context.Context, names []string) error {
	if len(names) == 0 && (strings.TrimSpace(r.selector) == "" || !r.onlyFailed) {
		return errors.New("give either names, or -l SELECTOR --failed")
	}
	list, err := r.findDelegations(ctx, names)
	if err == nil && r.dryRun != "client" {
		r.author, err = compose.CurrentUser(ctx, r.client)
	}
	if err != nil {
		return err
	}
	list = slices.DeleteFunc(list, func(d *v1alpha1.Delegation) bool { return r.onlyFailed && !record.CanRetry(d) })
	if len(list) == 0 {
		r.note("Nothing to retry: no matching job in namespace %s has failed.", r.namespace)
	}
	for _, d := range list {
		err = errors.Join(err, r.requestRetry(ctx, d))
	}
	if err != nil || !r.wait || r.isDryRun() || len(list) == 0 {
		return err
	}
	if len(names) == 1 {
		return r.awaitResult(ctx, list[0])
	}
	names = nil
	for _, d := range list {
		names = append(names, d.Name)
	}
	return r.newWatcher(r.ErrOut).run(ctx, names)
}

// requestRetry requests one retry for the failure that the command has read.
func (r *retryCommand) requestRetry(ctx context.Context, d *v1alpha1.Delegation) error {
	retry := compose.Retry{Failure: compose.FailureID(d), Force: r.force, Author: r.author, Prompt: r.prompt}
	err := retry.Request(ctx, r.client, d, func(d *v1alpha1.Delegation, patch client.Patch) error {
		return r.patch(ctx, d, patch, "retrying")
	})
	if errors.Is(err, compose.ErrInProgress) || errors.Is(err, compose.ErrRetried) {
		r.note("%v", err)
		return nil
	}
	return err
}
