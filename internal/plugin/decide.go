// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/plugin/compose"
	"github.com/delegation-dev/delegation-operator/internal/plugin/state"
	"github.com/delegation-dev/delegation-operator/internal/retry"
)

func (p *plugin) cancel() *cobra.Command {
	c := &cobra.Command{
		Use: "cancel (NAME... | -l SELECTOR)", Short: "Cancel messages and their tasks",
		Long: `Set spec.cancel. The operator stops sending the message, and asks the agent to cancel its task.
This also cancels the latest try and ends automatic retries. It can't be undone.`,
		RunE: p.action(0, -1, func(ctx context.Context, names []string) error {
			list, err := p.findTargets(ctx, names)
			for _, d := range omitTries(list) {
				err = errors.Join(err, p.cancelWithTries(ctx, d))
			}
			return err
		}),
		ValidArgsFunction: p.completeDelegations(0, canCancel),
	}
	p.bindSelector(c)
	p.bindWrite(c)
	return c
}

func canCancel(d *v1alpha1.Delegation) bool { return !d.Status.Phase.Finished() || retry.IsActive(d) }

// cancelWithTries cancels the original first. After that write the operator records no further try.
func (p *plugin) cancelWithTries(ctx context.Context, d *v1alpha1.Delegation) error {
	if !canCancel(d) {
		p.note("%s is %s: there is nothing to cancel", d.Name, d.Status.Phase)
		return nil
	}
	// The patch has the UID and no resourceVersion: a task's progress must not prevent its cancellation.
	before := d.DeepCopy()
	before.UID, d.Spec.Cancel = "", true
	if retry.IsRequested(d) {
		d.Annotations[v1alpha1.RetryAnnotation] = strconv.Itoa(int(d.Status.Retries))
	}
	if err := p.patch(ctx, d, client.MergeFrom(before), "canceling"); err != nil || d.Status.Retries == 0 {
		return err
	}
	var try *v1alpha1.Delegation
	isCreated := func(ctx context.Context) (_ bool, err error) {
		try, err = p.findLatestTry(ctx, d)
		return try != nil || !retry.IsCreating(d), err
	}
	if err := wait.PollUntilContextTimeout(ctx, time.Second/4, 10*time.Second, true, isCreated); err != nil {
		return fmt.Errorf("the latest try of %s isn't canceled: %w; check that the operator runs, and repeat", d.Name, err)
	}
	if try == nil {
		return nil
	}
	return p.cancelWithTries(ctx, try)
}

// patch writes a changed Delegation and prints it.
func (p *plugin) patch(ctx context.Context, d *v1alpha1.Delegation, patch client.Patch, operation string) error {
	if p.dryRun != "client" {
		if err := p.writer.Patch(ctx, d, patch); err != nil {
			return err
		}
	}
	return p.printObject(d, operation)
}

func (p *plugin) resolve() *cobra.Command {
	var as, task string
	c := &cobra.Command{
		Use:   "resolve (NAME | -l SELECTOR) --as adopt|resend|abandon",
		Short: "Decide about Delegations whose outcome is unknown",
		Long: "Set spec.resolution of a Delegation in the phase Unknown, after checking the agent: adopt the task\n" +
			"that it has for the message; resend the same message, if it has none or a second task does no harm;\n" +
			"or abandon it. The decision is about the latest attempt and stays on record in status.resolution. A\n" +
			"Delegation that is Pending with WrongEndpoint can be resent too. With -l, all others are skipped.",
		Example: "  kubectl delegation resolve reconcile-2026-09 --as adopt --task 01a22b91-cbb8-792a-aad4-c430924ac390",
		RunE: p.action(0, 1, func(ctx context.Context, names []string) error {
			switch {
			case as == "":
				return errors.New("--as is missing; give adopt, resend or abandon, which --help explains")
			case (as == "adopt") != (task != ""):
				return errors.New("--as adopt and --task TASK need each other; give both or neither")
			case as == "adopt" && p.selector != "":
				return errors.New("--selector: a task belongs to one Delegation; give its NAME to adopt the task")
			}
			list, err := p.findTargets(ctx, names)
			if err == nil && len(names) > 0 {
				err = p.checkResolvable(list[0], as)
			}
			list = slices.DeleteFunc(list, func(d *v1alpha1.Delegation) bool { return p.checkResolvable(d, as) != nil })
			if err == nil && len(list) == 0 {
				p.note("None of the selected Delegations waits for this decision.")
			}
			for _, d := range list {
				err = errors.Join(err, p.patch(ctx, d, compose.Resolve(d, as, task), "resolved"))
			}
			return err
		}),
		ValidArgsFunction: p.completeDelegations(1, func(d *v1alpha1.Delegation) bool {
			return p.checkResolvable(d, "resend") == nil
		}),
	}
	bindChoice(c, &as, "as", "", "the decision", "adopt", "resend", "abandon")
	c.Flags().StringVar(&task, "task", "", "the agent's id of the task to adopt")
	p.bindSelector(c)
	p.bindWrite(c)
	return c
}

// checkResolvable says why a decision doesn't apply to a Delegation.
func (p *plugin) checkResolvable(d *v1alpha1.Delegation, action string) error {
	switch name := d.Name; {
	case d.Status.Phase == v1alpha1.PhasePending && d.Status.Delivery == v1alpha1.DeliveryWrongEndpoint:
		if action != "resend" {
			return fmt.Errorf("--as: the agent did not act on %s, so only resend applies. To give up: %s", name,
				p.prompt.Command("cancel", d))
		}
	case d.Status.Phase != v1alpha1.PhaseUnknown:
		return fmt.Errorf("%s is in the phase %q, and only Unknown is resolved: see %s", name, d.Status.Phase,
			p.prompt.Command("tree", d))
	case state.IsAbandoned(d):
		return fmt.Errorf("%s is abandoned, which is final: kubectl delete delegation -n %s %s removes it", name,
			d.Namespace, name)
	}
	return nil
}

func (p *plugin) retry() *cobra.Command {
	var onlyFailed, withDependents bool
	c := &cobra.Command{
		Use: "retry (NAME... | -l SELECTOR --failed)", Short: "Run finished work again",
		Long: `Request another try. The operator creates the Delegation NAME-retry-<n>, with the same message and labels
and a new messageId. The original keeps its phase and results. Deleting it deletes its tries.

Work that is in progress gets no further try, and concurrent commands make one. Replies can't be retried.
At an agent with fourEyes, only work that failed or was never sent can.`,
		Example: "  kubectl delegation retry -l batch=september --failed",
		RunE: p.action(0, -1, func(ctx context.Context, names []string) error {
			if len(names) == 0 && (p.selector == "" || !onlyFailed) {
				return errors.New("give either names, or -l SELECTOR --failed")
			}
			originals, err := p.findOriginals(ctx, names, onlyFailed)
			candidates := originals
			if err == nil && withDependents {
				candidates, _, err = p.listDelegations(ctx, "")
			}
			if err != nil {
				return err
			}
			if len(originals) == 0 {
				p.note("Nothing to retry: no matching Delegation in namespace %s has failed.", p.namespace)
			}
			for _, d := range orderSourcesFirst(originals, candidates) {
				if err := p.requestTry(ctx, d); err != nil {
					return err
				}
			}
			return nil
		}),
		ValidArgsFunction: p.completeDelegations(0, func(d *v1alpha1.Delegation) bool {
			return outbox.IsOver(&d.Status) && retry.CanRetry(d)
		}),
	}
	c.Flags().BoolVar(&onlyFailed, "failed", false, "only work whose latest try is Failed, Rejected or Undelivered")
	c.Flags().BoolVar(&withDependents, "with-dependents", false, "also all work that builds on its results")
	p.bindSelector(c)
	p.bindWrite(c)
	return c
}

// findOriginals returns the work to retry. The name of a try stands for its original.
func (p *plugin) findOriginals(ctx context.Context, names []string, onlyFailed bool) ([]*v1alpha1.Delegation, error) {
	failures := []v1alpha1.Phase{v1alpha1.PhaseFailed, v1alpha1.PhaseRejected, v1alpha1.PhaseUndelivered}
	var originals []*v1alpha1.Delegation
	list, err := p.findDelegations(ctx, names)
	for _, d := range list {
		if len(names) == 0 && !retry.CanRetry(d) {
			continue
		}
		if name := retry.NameOriginal(d); name != d.Name {
			if d, err = p.getDelegation(ctx, name); err != nil {
				return nil, err
			}
		}
		switch latest, err := p.findLatestTry(ctx, d); {
		case err != nil:
			return nil, err
		case d.Spec.Continues != nil:
			return nil, fmt.Errorf("%s is a reply to one question: retry %s instead", d.Name, d.Spec.Continues.Name)
		case d.DeletionTimestamp != nil:
			return nil, fmt.Errorf("%s is being deleted: create a new Delegation", d.Name)
		case !onlyFailed, latest != nil && slices.Contains(failures, latest.Status.Phase):
			originals = append(originals, d)
		}
	}
	return originals, err
}

// orderSourcesFirst returns the originals and the candidates that depend on them, each after all its sources. A try
// that is requested before its source's would take the old result.
func orderSourcesFirst(originals, candidates []*v1alpha1.Delegation) []*v1alpha1.Delegation {
	dependents := map[string][]*v1alpha1.Delegation{}
	for _, d := range candidates {
		for _, source := range state.ListSources(d) {
			if retry.CanRetry(d) {
				dependents[source] = append(dependents[source], d)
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
func (p *plugin) requestTry(ctx context.Context, d *v1alpha1.Delegation) error {
	latest, err := p.findLatestTry(ctx, d)
	isRunning := latest != nil && !outbox.IsOver(&latest.Status)
	switch {
	case err != nil:
		return err
	case isRunning && latest.Status.Phase == v1alpha1.PhaseUnknown:
		return fmt.Errorf("%s is Unknown, so its task may be running. Decide first: %s --as adopt|resend|abandon",
			latest.Name, p.prompt.Command("resolve", latest))
	case isRunning, latest == nil && retry.IsCreating(d):
		p.note("%s is in progress and isn't retried", retry.NameTry(d.Name, d.Status.Retries))
		return nil
	case latest != nil && latest.Status.TaskID != "" && !latest.Status.State.Terminal():
		p.note("warning: task %q of %s may still be running", latest.Status.TaskID, latest.Name)
	}
	// After a conflict the number stays the same, so concurrent commands make one try.
	n := d.Status.Retries + 1
	operation := "retried as " + retry.NameTry(d.Name, n)
	for d.Status.Retries < n && !retry.IsRequested(d) {
		patch := client.MergeFromWithOptions(d.DeepCopy(), client.MergeFromWithOptimisticLock{})
		metav1.SetMetaDataAnnotation(&d.ObjectMeta, v1alpha1.RetryAnnotation, strconv.Itoa(int(n)))
		if err := p.patch(ctx, d, patch, operation); !apierrors.IsConflict(err) {
			return err
		}
		if d, err = p.getDelegation(ctx, d.Name); err != nil {
			return err
		}
	}
	return p.printObject(d, operation)
}
