// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/plugin/compose"
	"github.com/delegation-dev/delegation-operator/internal/plugin/state"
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

Commands that have seen the same failure cause one retry. If the work may have been done, the command requests no
retry without --force, and its exit code is 1. To repeat completed work, use kubectl delegation create --from.

With --wait, the command prints the result only if you name one job.`,
		Example: "  kubectl delegation retry -l batch=september --failed",
		RunE:    p.action(0, -1, r.run), ValidArgsFunction: p.completeDelegations(0, outbox.CanRetry),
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
		r.author, err = compose.FindAuthor(ctx, r.client)
	}
	if err != nil {
		return err
	}
	list = slices.DeleteFunc(list, func(d *v1alpha1.Delegation) bool { return r.onlyFailed && !outbox.CanRetry(d) })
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

// requestRetry requests one retry for the failure that the command has read. If somebody else's request comes first, it
// requests none, even if that retry has failed again by now.
func (r *retryCommand) requestRetry(ctx context.Context, d *v1alpha1.Delegation) error {
	uid, request := d.UID, outbox.NextRetryRequest(d)
	for d.UID == uid && outbox.NextRetryRequest(d) == request {
		if err := r.checkRetryable(d); err != nil {
			return err
		}
		if !outbox.IsOver(d) {
			r.note("%s is in progress and isn't retried", d.Name)
			return nil
		}
		patch := client.MergeFromWithOptions(d.DeepCopy(), client.MergeFromWithOptimisticLock{})
		d.Spec.RetryRequest = new(request)
		d.Spec.RetryRequest.Force, d.Spec.RetryRequest.Author = r.force, r.author
		err := r.patch(ctx, d, patch, "retrying")
		if !apierrors.IsConflict(err) {
			return err
		}
		if d, err = r.getDelegation(ctx, d.Name); err != nil {
			return err
		}
	}
	r.note("%s was retried or replaced meanwhile, and isn't retried again", d.Name)
	return nil
}

// checkRetryable says why a Delegation gets no retry, and what to do instead. It accepts a job that is in progress.
func (r *retryCommand) checkRetryable(d *v1alpha1.Delegation) error {
	newJob := &metav1.ObjectMeta{Namespace: d.Namespace, Name: "NEW-NAME"}
	create := r.prompt.Command("create", newJob) + " --from " + d.Name
	switch {
	case d.Spec.Continues != nil:
		return fmt.Errorf("%s is a reply to one question: reply again, or retry its job %s", d.Name, d.Spec.Continues.Name)
	case d.DeletionTimestamp != nil:
		return fmt.Errorf("%s is being deleted: create a new Delegation", d.Name)
	case state.NeedsDecision(d):
		return fmt.Errorf("%s is Unknown, so its task may be running. Decide first: %s", d.Name,
			state.SuggestCommand(r.prompt, d))
	case !outbox.IsOver(d):
		return nil
	case !d.Status.Phase.Retryable():
		return fmt.Errorf("%s is %s, and only a failed job is retried. To do the work once more as a new job: %s", d.Name,
			d.Status.Phase, create)
	case d.Spec.Cancel:
		return fmt.Errorf("%s was canceled, which is final. To do the work once more as a new job: %s", d.Name, create)
	case outbox.NeedsForce(d) && !r.force:
		return fmt.Errorf("%s isn't retried, because its work may have been done (%s). To run it again, perhaps for the "+
			"second time: %s --force", d.Name, state.Ready(d).Reason, r.prompt.Command("retry", d))
	}
	return nil
}
