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
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

const cancelHelp = `Set spec.cancel. The operator stops sending the message, and asks the agent to cancel its task.
A canceled job can never be retried, so a job that has already failed is canceled only by name, --failed or --phase.
Queued jobs are canceled first, so that none of them starts. Canceling a reply by name only withdraws that reply.`

// cancelCommand is kubectl delegation cancel.
type cancelCommand struct {
	jobSelection
}

func (p *plugin) cancel() *cobra.Command {
	cmd := &cancelCommand{jobSelection{plugin: p}}
	c := &cobra.Command{
		Use:               "cancel [NAME...]",
		Short:             "Cancel jobs and their tasks",
		Long:              cancelHelp + selectionHelp,
		Example:           "  kubectl delegation cancel --agent finance --phase Pending",
		RunE:              p.action(0, -1, cmd.run),
		ValidArgsFunction: p.completeDelegations(0, compose.CanCancel),
	}

	cmd.bindSelection(c)
	p.bindWrite(c)
	c.Flags().BoolVar(&p.wait, "wait", false, "wait until the jobs have finished; exit with 0 if all have")
	c.Flags().DurationVar(&p.timeout, "timeout", 0, "time limit for --wait; none by default")
	return c
}

func (c *cancelCommand) run(ctx context.Context, names []string) error {
	list, err := c.selectJobs(ctx, names)
	if err != nil {
		return err
	}
	if len(list) == 0 && c.selector != "" {
		return errors.New("no job matches the flags; check them and --selector with kubectl get delegations --show-labels")
	}

	if len(names) == 0 {
		list = slices.DeleteFunc(list, c.skipsInBulk)
	}
	if len(list) == 0 {
		c.note("Nothing to cancel.")
		return nil
	}

	for _, d := range unsentFirst(list) {
		err = errors.Join(err, c.cancelOne(ctx, d))
	}
	if err != nil || !c.wait || c.isDryRun() {
		return err
	}

	return c.awaitEnd(ctx, list)
}

// skipsInBulk reports whether a Delegation is left alone although it matches the flags.
func (c *cancelCommand) skipsInBulk(d *v1alpha1.Delegation) bool {
	// Skip replies, or --phase Pending would withdraw the approval of a job that isn't selected.
	if d.Spec.Continues != nil || !compose.CanCancel(d) {
		return true
	}

	// Stopping a batch must not rule out retrying its earlier failures.
	return record.IsFinished(d) && !c.selectsByState()
}

// awaitEnd watches canceled Delegations. Any terminal phase is a success, because a task may complete anyway.
func (p *plugin) awaitEnd(ctx context.Context, list []*v1alpha1.Delegation) error {
	ctx, cancel := p.applyTimeout(ctx)
	defer cancel()

	w := p.newWatcher(p.ErrOut)
	for _, d := range list {
		w.names = append(w.names, d.Name)
	}
	err := w.follow(ctx, list...)

	isUnfinished := func(d *v1alpha1.Delegation) bool { return !record.IsFinished(d) && !w.isDeleted(d) }
	if err == nil && !slices.ContainsFunc(w.oldestFirst(), isUnfinished) {
		return nil
	}
	return w.conclude(ctx, err)
}

// unsentFirst moves the Delegations that the agent may have to the end. Canceling one of those frees its permit and its
// context, which would start a job that has yet to be canceled.
func unsentFirst(list []*v1alpha1.Delegation) []*v1alpha1.Delegation {
	var unsent, sent []*v1alpha1.Delegation
	for _, d := range list {
		if state.MayBeAtAgent(d) {
			sent = append(sent, d)
		} else {
			unsent = append(unsent, d)
		}
	}

	return append(unsent, sent...)
}

func (p *plugin) cancelOne(ctx context.Context, d *v1alpha1.Delegation) error {
	if !compose.CanCancel(d) {
		p.note("%s is %s: there is nothing to cancel", d.Name, d.Status.Phase)
		return nil
	}

	if state.NeedsDecision(d) {
		p.note("%s is Unknown, so the operator has no task to cancel. To end it: %s (--adopt TASK | --done | --abandon)",
			d.Name, p.prompt.Command("resolve", d))
	}
	return p.patch(ctx, d, compose.Cancel(d), "canceling")
}

// patch writes a changed object and prints it.
func (p *plugin) patch(ctx context.Context, object client.Object, patch client.Patch, operation string) error {
	if p.dryRun != "client" {
		if err := p.writer.Patch(ctx, object, patch); err != nil {
			return err
		}
	}
	return p.printObject(object, operation)
}
