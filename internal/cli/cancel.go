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

func (p *plugin) cancel() *cobra.Command {
	c := &cobra.Command{
		Use:               "cancel [NAME...]",
		Short:             "Cancel jobs and their tasks",
		Long:              cancelHelp,
		Example:           "  kubectl delegation cancel --agent finance --phase Pending",
		RunE:              p.action(0, -1, p.runCancel),
		ValidArgsFunction: p.completeDelegations(0, compose.CanCancel),
	}

	p.bindSelection(c)
	p.bindWait(c, "wait until the jobs have finished; exit with 0 if all have")
	p.bindWrite(c)
	return c
}

func (p *plugin) runCancel(ctx context.Context, names []string) error {
	list, err := p.selectTargets(ctx, names)
	if len(list) == 0 {
		return err
	}

	if len(names) == 0 {
		list = slices.DeleteFunc(list, p.isSparedInBulk)
	}
	if len(list) == 0 {
		p.note("Nothing to cancel.")
		return nil
	}

	author, err := p.currentAuthor(ctx)
	if err != nil {
		return err
	}

	for _, d := range unsentFirst(list) {
		err = errors.Join(err, p.cancelOne(ctx, d, author))
	}
	if err != nil || !p.wait || p.isDryRun() {
		return err
	}

	return p.awaitEnd(ctx, list, len(names) == 1)
}

// isSparedInBulk reports whether cancel leaves a Delegation alone although it matches the flags.
func (p *plugin) isSparedInBulk(d *v1alpha1.Delegation) bool {
	// Skip replies, or --phase Pending would withdraw the approval of a job that isn't selected.
	if d.Spec.Continues != nil || !compose.CanCancel(d) {
		return true
	}

	// Stopping a batch must not rule out retrying its earlier failures.
	return record.IsFinished(d) && !p.selection.selectsByState()
}

// awaitEnd watches canceled Delegations. Any terminal phase is a success, because a task may complete anyway.
func (p *plugin) awaitEnd(ctx context.Context, list []*v1alpha1.Delegation, single bool) error {
	ctx, cancel := p.applyTimeout(ctx)
	defer cancel()

	w := p.newWatcher(p.ErrOut)
	w.single = single
	w.restrictTo(list...)
	err := w.follow(ctx, list...)

	isUnfinished := func(d *v1alpha1.Delegation) bool { return !record.IsFinished(d) && !w.isDeleted(d) }
	if err == nil && !slices.ContainsFunc(w.oldestFirst(), isUnfinished) {
		return w.printLastStates()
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

func (p *plugin) cancelOne(ctx context.Context, d *v1alpha1.Delegation, author string) error {
	if !compose.CanCancel(d) {
		p.note("%s is %s: there is nothing to cancel", d.Name, d.Status.Phase)
		return nil
	}

	if state.NeedsDecision(d) {
		p.note("%s is Unknown, so the operator has no task to cancel. To end it: %s (--adopt TASK | --done | --abandon)",
			d.Name, p.prompt.Command("resolve", d))
	}

	err := p.patch(ctx, d, compose.Cancel(d, author), "canceling")
	if err != nil && compose.IsCanceled(ctx, p.client, d) {
		p.note("%s is already canceled", d.Name)
		return nil
	}
	return err
}

// currentAuthor returns the user's name, or "" in a dry run that makes no write.
func (p *plugin) currentAuthor(ctx context.Context) (string, error) {
	if p.dryRun == "client" {
		return "", nil
	}
	return compose.CurrentUser(ctx, p.client)
}

// patch writes a changed object and prints it.
func (p *plugin) patch(ctx context.Context, object client.Object, patch client.Patch, operation string) error {
	if p.dryRun != "client" {
		if err := p.writer.Patch(ctx, object, patch); err != nil {
			return err
		}
	}
	return p.printWritten(object, operation)
}
