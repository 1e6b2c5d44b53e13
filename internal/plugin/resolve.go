// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/plugin/compose"
	"github.com/delegation-dev/delegation-operator/internal/plugin/state"
)

func (p *plugin) cancel() *cobra.Command {
	s, o := &selection{}, newOutput("canceling")
	c := &cobra.Command{
		Use: "cancel (NAME... | -l SELECTOR)", Short: "Cancel messages and their tasks",
		Long: "Set spec.cancel. The operator stops sending the message, and asks the agent to cancel its task.\n" +
			"This can't be undone.",
		RunE: func(c *cobra.Command, args []string) error {
			if err := o.check(); err != nil {
				return err
			}
			k, list, err := p.findTargets(c, s, args)
			for i := range list {
				err = errors.Join(err, p.cancelOne(c.Context(), k, o, &list[i]))
			}
			return err
		},
		ValidArgsFunction: p.completeNames(delegations(func(d *v1alpha1.Delegation) bool {
			return !d.Status.Phase.Finished()
		}), 0),
	}
	s.bindSelector(c)
	o.bind(c, true)
	return c
}

func (p *plugin) cancelOne(ctx context.Context, k *cluster, o *output, d *v1alpha1.Delegation) error {
	if d.Status.Phase.Finished() {
		p.note("%s is %s: there is nothing to cancel", d.Name, d.Status.Phase)
		return nil
	}
	d.Spec.Cancel = true
	// A task's progress changes the resourceVersion, and must not prevent its cancellation.
	return p.patch(ctx, k, o, d, map[string]any{"uid": d.UID}, map[string]any{"cancel": true})
}

func (p *plugin) resolve() *cobra.Command {
	s, o := &selection{}, newOutput("resolved")
	var as, task string
	c := &cobra.Command{
		Use:   "resolve (NAME | -l SELECTOR) --as adopt|resend|abandon",
		Short: "Decide about Delegations whose outcome is unknown",
		Long: "Set spec.resolution of a Delegation in the phase Unknown, after checking the agent: adopt the task\n" +
			"that it has for the message; resend the same message, if it has none or a second task does no harm;\n" +
			"or abandon it. The decision is about the latest attempt and stays on record in status.resolution. A\n" +
			"Delegation that is Pending with WrongEndpoint can be resent too. With -l, all others are skipped.",
		Example: fmt.Sprintf("  %[1]s resolve reconcile-2026-09 --as adopt --task 01a22b91-cbb8-792a-aad4-c430924ac390",
			p.called),
		Args: p.checkArgCount(0, 1, "NAME"),
		RunE: func(c *cobra.Command, args []string) error {
			if err := o.check(); err != nil {
				return err
			}
			r, err := compose.Resolution(as, task, 0)
			if err != nil {
				return err
			}
			if s.selector != "" && r.Action == v1alpha1.ResolutionAdopt {
				return errors.New("--selector: a task belongs to one Delegation; give its NAME to adopt the task")
			}
			k, list, err := p.findTargets(c, s, args)
			if err != nil {
				return err
			}
			if s.selector != "" {
				list = slices.DeleteFunc(list, func(d v1alpha1.Delegation) bool { return checkResolvable(k, &d, r.Action) != nil })
			}
			if len(list) == 0 {
				p.note("None of the selected Delegations waits for this decision.")
			}
			for i := range list {
				err = errors.Join(err, p.resolveOne(c.Context(), k, o, &list[i], *r))
			}
			return err
		},
		ValidArgsFunction: p.completeNames(delegations(func(d *v1alpha1.Delegation) bool {
			return hasWrongEndpoint(d) || d.Status.Phase == v1alpha1.PhaseUnknown && !state.IsAbandoned(d)
		}), 1),
	}
	c.Flags().StringVar(&as, "as", "", "adopt, resend or abandon")
	c.Flags().StringVar(&task, "task", "", "the agent's id of the task to adopt")
	completeFlag(c, "as", completeValues("adopt", "resend", "abandon"))
	s.bindSelector(c)
	o.bind(c, true)
	return c
}

// checkResolvable says why a decision doesn't apply to a Delegation.
func checkResolvable(k *cluster, d *v1alpha1.Delegation, action v1alpha1.ResolutionAction) error {
	switch name := d.Name; {
	case hasWrongEndpoint(d):
		if action != v1alpha1.ResolutionResend {
			return fmt.Errorf("--as: the agent did not act on %s, so only resend applies. To give up: %s", name,
				k.prompt.Command("cancel", d))
		}
	case d.Status.Phase != v1alpha1.PhaseUnknown:
		return fmt.Errorf("%s is in the phase %q, and only Unknown is resolved: see %s", name, d.Status.Phase,
			k.prompt.Command("tree", d))
	case state.IsAbandoned(d):
		return fmt.Errorf("%s is abandoned, which is final: kubectl delete delegation -n %s %s removes it", name,
			d.Namespace, name)
	}
	return nil
}

func (p *plugin) resolveOne(
	ctx context.Context, k *cluster, o *output, d *v1alpha1.Delegation, r v1alpha1.Resolution,
) error {
	if err := checkResolvable(k, d, r.Action); err != nil {
		return err
	}
	r.Attempt = state.LatestAttempt(d)
	d.Spec.Resolution = &r
	// A merge patch keeps fields that it doesn't name, so clear those of an earlier decision.
	change := map[string]any{"action": r.Action, "taskId": nil, "attempt": nil}
	if r.TaskID != "" {
		change["taskId"] = r.TaskID
	}
	if r.Attempt > 0 {
		change["attempt"] = r.Attempt
	}
	return p.patch(ctx, k, o, d, map[string]any{"resourceVersion": d.ResourceVersion},
		map[string]any{"resolution": change})
}

// hasWrongEndpoint reports whether a message waits for its RemoteAgent to be corrected, or for a person's resend.
func hasWrongEndpoint(d *v1alpha1.Delegation) bool {
	return d.Status.Phase == v1alpha1.PhasePending && d.Status.Delivery == v1alpha1.DeliveryWrongEndpoint
}

// patch applies a merge patch to the spec, if the metadata matches the precondition. A client dry run prints d.
func (p *plugin) patch(
	ctx context.Context, k *cluster, o *output, d *v1alpha1.Delegation, precondition, spec map[string]any,
) error {
	if o.isClientDryRun() {
		return p.printObject(o, d)
	}
	text, err := json.Marshal(map[string]any{"metadata": precondition, "spec": spec})
	if err != nil {
		return err
	}
	if err := k.Patch(ctx, d, client.RawPatch(types.MergePatchType, text), o.patch()...); err != nil {
		return explain(err)
	}
	return p.printObject(o, d)
}
