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

func (p *plugin) cancel() *cobra.Command {
	c := &cobra.Command{
		Use: "cancel (NAME... | -l SELECTOR)", Short: "Cancel messages and their tasks",
		Long: `Set spec.cancel. The operator stops sending the message, and asks the agent to cancel its task.
A canceled job is never retried, also if it has failed already. Canceling a reply only withdraws the reply.
It can't be undone. Of several jobs, those that wait are canceled first, so that none of them starts.`,
		RunE: p.action(0, -1, func(ctx context.Context, names []string) error {
			list, err := p.findTargets(ctx, names)
			for _, d := range putWaitingFirst(list) {
				err = errors.Join(err, p.cancelOne(ctx, d))
			}
			if err != nil || !p.wait || p.isDryRun() {
				return err
			}
			return p.awaitEnd(ctx, list)
		}),
		ValidArgsFunction: p.completeDelegations(0, compose.CanCancel),
	}
	p.bindSelector(c)
	p.bindWrite(c)
	c.Flags().BoolVar(&p.wait, "wait", false, "wait until they have ended; exit with 0 if all have")
	c.Flags().DurationVar(&p.timeout, "timeout", 0, "how long to wait at most with --wait; no limit by default")
	return c
}

// awaitEnd follows canceled Delegations. Any end counts as a success, since an agent may finish a task anyway.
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

// putWaitingFirst moves the Delegations that the agent may have to the end. Canceling such a Delegation frees its place
// and its context, which would start a job that is still to be canceled.
func putWaitingFirst(list []*v1alpha1.Delegation) []*v1alpha1.Delegation {
	var waiting, sent []*v1alpha1.Delegation
	for _, d := range list {
		if state.MayBeAtAgent(d) {
			sent = append(sent, d)
		} else {
			waiting = append(waiting, d)
		}
	}
	return append(waiting, sent...)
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
