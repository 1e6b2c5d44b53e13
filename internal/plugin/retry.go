// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/retry"
)

type retryCommand struct {
	*plugin
	cluster                    *cluster
	output                     *output
	selector                   string
	onlyFailed, withDependents bool
}

func (p *plugin) retry() *cobra.Command {
	r := &retryCommand{plugin: p, output: newOutput("retried")}
	c := &cobra.Command{
		Use: "retry (NAME... | -l SELECTOR --failed)", Short: "Run finished work again",
		Long: "Request another try. The operator creates the Delegation NAME-retry-<n>, with the same message\n" +
			"and a new messageId. Work that is in progress gets no further try.",
		Example: fmt.Sprintf("  %[1]s retry -l batch=september --failed\n  %[1]s retry extract --with-dependents", p.called),
		RunE:    func(c *cobra.Command, args []string) error { return r.run(c.Context(), parseNames(args)) },
		ValidArgsFunction: p.completeNames(delegations(func(d *v1alpha1.Delegation) bool {
			return outbox.IsOver(&d.Status) && d.Spec.Continues == nil
		}), 0),
	}
	c.Flags().StringVarP(&r.selector, "selector", "l", "", "label selector; needs --failed")
	c.Flags().BoolVar(&r.onlyFailed, "failed", false, "only work whose latest try is Failed, Rejected or Undelivered")
	c.Flags().BoolVar(&r.withDependents, "with-dependents", false, "also all work that builds on its results")
	r.output.bind(c, true)
	return c
}

func (r *retryCommand) run(ctx context.Context, names []string) (err error) {
	if (len(names) > 0) == (r.selector != "") || r.selector != "" && !r.onlyFailed {
		return errors.New("give either names, or -l SELECTOR --failed")
	}
	if err := r.output.check(); err != nil {
		return err
	}
	if r.cluster, err = r.connect(); err != nil {
		return err
	}
	originals, err := r.selectOriginals(ctx, names)
	if err != nil {
		return err
	}
	if len(originals) == 0 {
		r.note("Nothing to retry: no matching Delegation in namespace %s has failed.", r.cluster.namespace)
	}
	candidates := originals
	if r.withDependents {
		if candidates, err = r.listOriginals(ctx, ""); err != nil {
			return err
		}
	}
	for _, d := range orderSourcesFirst(originals, candidates) {
		if err := r.requestTry(ctx, d); err != nil {
			return err
		}
	}
	return nil
}

// selectOriginals returns the work that the command line selects. The name of a try stands for its original.
func (r *retryCommand) selectOriginals(ctx context.Context, names []string) (all []*v1alpha1.Delegation, err error) {
	for _, name := range names {
		d, err := r.cluster.delegation(ctx, name)
		if err == nil && retry.NameOriginal(d) != name {
			d, err = r.cluster.delegation(ctx, retry.NameOriginal(d))
		}
		switch {
		case err != nil:
			return nil, err
		case d.Spec.Continues != nil:
			return nil, fmt.Errorf("%s is a reply, which belongs to one question: retry %s instead", name, d.Spec.Continues.Name)
		case d.DeletionTimestamp != nil:
			return nil, fmt.Errorf("%s is being deleted: create a new Delegation", d.Name)
		}
		all = append(all, d)
	}
	if r.selector != "" {
		all, err = r.listOriginals(ctx, r.selector)
	}
	if err != nil || !r.onlyFailed {
		return all, err
	}
	return r.keepFailed(ctx, all)
}

func (r *retryCommand) keepFailed(ctx context.Context, all []*v1alpha1.Delegation) ([]*v1alpha1.Delegation, error) {
	phases := []v1alpha1.Phase{v1alpha1.PhaseFailed, v1alpha1.PhaseRejected, v1alpha1.PhaseUndelivered}
	var failed []*v1alpha1.Delegation
	for _, d := range all {
		latest, err := r.findLatest(ctx, d)
		if err != nil {
			return nil, err
		}
		if latest != nil && slices.Contains(phases, latest.Status.Phase) {
			failed = append(failed, d)
		}
	}
	return failed, nil
}

func (r *retryCommand) listOriginals(ctx context.Context, selector string) ([]*v1alpha1.Delegation, error) {
	parsed, err := labels.Parse(selector)
	if err != nil {
		return nil, fmt.Errorf("--selector: %w", err)
	}
	list := &v1alpha1.DelegationList{}
	err = r.cluster.List(ctx, list, &client.ListOptions{Namespace: r.cluster.namespace, LabelSelector: parsed})
	var originals []*v1alpha1.Delegation
	for i := range list.Items {
		if d := &list.Items[i]; retry.CanRetry(d) {
			originals = append(originals, d)
		}
	}
	return originals, explain(err)
}

// findLatest returns the latest try; nil if it doesn't exist.
func (r *retryCommand) findLatest(ctx context.Context, original *v1alpha1.Delegation) (*v1alpha1.Delegation, error) {
	if original.Status.Retries == 0 {
		return original, nil
	}
	latest, err := r.cluster.delegation(ctx, retry.NameTry(original.Name, original.Status.Retries))
	if err != nil {
		return nil, client.IgnoreNotFound(err)
	}
	return latest, nil
}

// orderSourcesFirst returns the originals and the candidates that depend on them, each after all its sources. A try
// that is requested before its source's would take the old result.
func orderSourcesFirst(originals, candidates []*v1alpha1.Delegation) []*v1alpha1.Delegation {
	dependents := map[string][]*v1alpha1.Delegation{}
	for _, d := range candidates {
		for _, part := range d.Spec.Message.Parts {
			if from := part.ValueFrom; from != nil && from.ArtifactRef != nil {
				dependents[from.ArtifactRef.Delegation] = append(dependents[from.ArtifactRef.Delegation], d)
			}
		}
	}
	var order []*v1alpha1.Delegation
	var visit func([]*v1alpha1.Delegation)
	seen := map[string]bool{}
	visit = func(list []*v1alpha1.Delegation) {
		for _, d := range slices.Backward(list) {
			if !seen[d.Name] {
				seen[d.Name] = true
				visit(dependents[d.Name])
				order = append(order, d)
			}
		}
	}
	visit(originals)
	slices.Reverse(order)
	return order
}

// requestTry requests the next try, unless the latest one is unfinished.
func (r *retryCommand) requestTry(ctx context.Context, d *v1alpha1.Delegation) error {
	latest, err := r.findLatest(ctx, d)
	isRunning := latest != nil && !outbox.IsOver(&latest.Status)
	switch {
	case err != nil:
		return err
	case isRunning && latest.Status.Phase == v1alpha1.PhaseUnknown:
		return fmt.Errorf("%s is Unknown, so its task may be running. Decide first: %s --as adopt|resend|abandon",
			latest.Name, r.cluster.prompt.Command("resolve", latest))
	case isRunning, latest == nil && retry.IsCreating(d):
		r.note("%s is in progress and isn't retried", retry.NameTry(d.Name, d.Status.Retries))
		return nil
	case latest != nil && latest.Status.TaskID != "" && !latest.Status.State.Terminal():
		r.note("warning: task %q of %s may still be running", latest.Status.TaskID, latest.Name)
	}
	return r.writeRequest(ctx, d, d.Status.Retries+1)
}

// writeRequest requests try n. After a conflict the number stays the same, so concurrent commands make one try.
func (r *retryCommand) writeRequest(ctx context.Context, d *v1alpha1.Delegation, n int32) error {
	for d.Status.Retries < n && !retry.IsRequested(d) {
		patch := client.MergeFromWithOptions(d.DeepCopy(), client.MergeFromWithOptimisticLock{})
		metav1.SetMetaDataAnnotation(&d.ObjectMeta, v1alpha1.RetryAnnotation, strconv.Itoa(int(n)))
		if r.output.isClientDryRun() {
			break
		}
		err := r.cluster.Patch(ctx, d, patch, r.output.patch()...)
		if err == nil {
			break
		}
		if !apierrors.IsConflict(err) {
			return explain(err)
		}
		if d, err = r.cluster.delegation(ctx, d.Name); err != nil {
			return err
		}
	}
	r.output.NamePrintFlags.Operation = "retried as " + retry.NameTry(d.Name, n)
	return r.printObject(r.output, d)
}
