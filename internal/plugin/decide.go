// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
	"github.com/delegation-dev/delegation-operator/internal/plugin/compose"
	"github.com/delegation-dev/delegation-operator/internal/plugin/state"
)

func (p *plugin) cancel() *cobra.Command {
	c := &cobra.Command{
		Use: "cancel (NAME... | -l SELECTOR)", Short: "Cancel messages and their tasks",
		Long: `Set spec.cancel. The operator stops sending the message, and asks the agent to cancel its task.
A canceled job is never retried, also if it has failed already. Canceling a reply only withdraws the reply.
It can't be undone.`,
		RunE: p.action(0, -1, func(ctx context.Context, names []string) error {
			list, err := p.findTargets(ctx, names)
			for _, d := range list {
				err = errors.Join(err, p.cancelOne(ctx, d))
			}
			return err
		}),
		ValidArgsFunction: p.completeDelegations(0, compose.CanCancel),
	}
	p.bindSelector(c)
	p.bindWrite(c)
	return c
}

func (p *plugin) cancelOne(ctx context.Context, d *v1alpha1.Delegation) error {
	if !compose.CanCancel(d) {
		p.note("%s is %s: there is nothing to cancel", d.Name, d.Status.Phase)
		return nil
	}
	return p.patch(ctx, d, compose.Cancel(d), "canceling")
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
	var task string
	var resend, abandon bool
	c := &cobra.Command{
		Use:   "resolve (NAME | -l SELECTOR) (--adopt TASK | --resend | --abandon)",
		Short: "Decide about Delegations whose outcome is unknown",
		Long: `A Delegation is Unknown if its message may have reached the agent, and the operator can't find out.
kubectl delegation tree NAME shows the messageId. Ask the agent's owner about it, and then record your decision.

The decision is about the latest attempt, and stays on record in status.delivery. You can also resend a Delegation
that is Pending with the reason WrongEndpoint. With -l, the command skips Delegations that need no decision.`,
		Example: "  kubectl delegation resolve reconcile-2026-09 --adopt 01a22b91-cbb8-792a-aad4-c430924ac390",
		RunE: p.action(0, 1, func(ctx context.Context, names []string) error {
			var action string
			switch {
			case resend:
				action = "resend"
			case abandon:
				action = "abandon"
			case task == "":
				return errors.New("the decision is missing; give --adopt TASK, --resend or --abandon, which --help explains")
			case p.selector != "":
				return errors.New("--selector: a task belongs to one Delegation; give its NAME to adopt the task")
			default:
				action = "adopt"
			}
			list, err := p.findTargets(ctx, names)
			if err == nil && len(names) > 0 {
				err = p.checkResolvable(list[0], action)
			}
			list = slices.DeleteFunc(list, func(d *v1alpha1.Delegation) bool { return p.checkResolvable(d, action) != nil })
			if err == nil && len(list) == 0 {
				p.note("None of the selected Delegations waits for this decision.")
			}
			return errors.Join(err, p.resolveAll(ctx, list, action, task))
		}),
		ValidArgsFunction: p.completeDelegations(1, func(d *v1alpha1.Delegation) bool {
			return p.checkResolvable(d, "resend") == nil
		}),
	}
	c.Flags().StringVar(&task, "adopt", "", "follow the `TASK` that the agent has for the message, by its id")
	c.Flags().BoolVar(&resend, "resend", false, "send the message again; if the agent has it, the work may be done twice")
	c.Flags().BoolVar(&abandon, "abandon", false, "give up; the phase stays Unknown")
	c.MarkFlagsMutuallyExclusive("adopt", "resend", "abandon")
	p.bindSelector(c)
	p.bindWrite(c)
	return c
}

func (p *plugin) resolveAll(ctx context.Context, list []*v1alpha1.Delegation, action, task string) error {
	author, err := compose.FindAuthor(ctx, p.client)
	if err != nil {
		return err
	}
	for _, d := range list {
		err = errors.Join(err, p.patch(ctx, d, compose.Resolve(d, action, task, author), "resolved"))
	}
	return err
}

// checkResolvable says why a decision doesn't apply to a Delegation.
func (p *plugin) checkResolvable(d *v1alpha1.Delegation, action string) error {
	switch name := d.Name; {
	case d.Status.Phase == v1alpha1.PhasePending && d.Status.Delivery.LastError.Code == wire.CodeWrongEndpoint:
		if action != "resend" {
			return fmt.Errorf("the agent did not act on %s, so only --resend applies. To give up: %s", name,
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
