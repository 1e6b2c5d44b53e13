// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/plugin/compose"
	"github.com/delegation-dev/delegation-operator/internal/plugin/state"
)

func (p *plugin) cancel() *cobra.Command {
	o := newOutput("canceling")
	c := &cobra.Command{
		Use: "cancel NAME...", Short: "Cancel messages and their tasks",
		Long: "Set spec.cancel. A message that was not accepted yet is not sent any more; if it has a task, the\n" +
			"operator asks the agent to cancel that until it answers. It can't be taken back.",
		Args: p.checkArgCount(1, -1, "NAME"),
		RunE: func(c *cobra.Command, args []string) error {
			k, err := p.connect()
			if err != nil {
				return err
			}
			if err := o.check(); err != nil {
				return err
			}
			for _, name := range parseNames(args) {
				if err := p.cancelOne(c.Context(), k, o, name); err != nil {
					return err
				}
			}
			return nil
		},
		ValidArgsFunction: p.completeNames(delegations(func(d *v1alpha1.Delegation) bool {
			return !d.Status.Phase.Finished()
		}), 0),
	}
	o.bind(c, true)
	return c
}

func (p *plugin) cancelOne(ctx context.Context, k *cluster, o *output, name string) error {
	d, err := k.delegation(ctx, name)
	if err != nil {
		return err
	}
	if d.Status.Phase.Finished() {
		p.note("%s is %s: there is nothing to cancel", name, d.Status.Phase)
		return nil
	}
	return p.patch(ctx, k, o, d, map[string]any{"spec": map[string]any{"cancel": true}}, func() { d.Spec.Cancel = true })
}

func (p *plugin) resolve() *cobra.Command {
	o := newOutput("resolved")
	var as, task string
	c := &cobra.Command{
		Use: "resolve NAME --as adopt|resend|abandon", Short: "Decide about a Delegation whose outcome is unknown",
		Long: "Set spec.resolution of a Delegation in the phase Unknown, after checking the agent: adopt the task\n" +
			"that it has for the message; resend the same message, if it has none or a second task does no harm;\n" +
			"or abandon it. The decision is about the latest attempt and stays on record in status.resolution. A\n" +
			"Delegation that is Pending with WrongEndpoint can be resent too.",
		Example: fmt.Sprintf("  %[1]s resolve reconcile-2026-09 --as adopt --task 01a22b91-cbb8-792a-aad4-c430924ac390",
			p.called),
		Args: p.checkArgCount(1, 1, "NAME"),
		RunE: func(c *cobra.Command, args []string) error {
			return p.resolveOne(c.Context(), o, parseNames(args)[0], as, task)
		},
		ValidArgsFunction: p.completeNames(delegations(func(d *v1alpha1.Delegation) bool {
			return hasWrongEndpoint(d) || d.Status.Phase == v1alpha1.PhaseUnknown && !state.IsAbandoned(d)
		}), 1),
	}
	c.Flags().StringVar(&as, "as", "", "adopt, resend or abandon")
	c.Flags().StringVar(&task, "task", "", "the agent's id of the task to adopt")
	completeFlag(c, "as", completeValues("adopt", "resend", "abandon"))
	o.bind(c, true)
	return c
}

func (p *plugin) resolveOne(ctx context.Context, o *output, name, as, task string) error {
	if err := o.check(); err != nil {
		return err
	}
	// Check the flags first: their errors need no cluster.
	if _, err := compose.Resolution(as, task, 0); err != nil {
		return err
	}
	k, err := p.connect()
	if err != nil {
		return err
	}
	d, err := k.delegation(ctx, name)
	if err != nil {
		return err
	}
	switch {
	case hasWrongEndpoint(d):
		if !strings.EqualFold(as, string(v1alpha1.ResolutionResend)) {
			return fmt.Errorf("--as: the agent did not act on %s, so only resend applies. To give up: %s", name,
				k.prompt.Command("cancel", d))
		}
	case d.Status.Phase != v1alpha1.PhaseUnknown:
		return fmt.Errorf("%s is in the phase %q, and only Unknown is resolved: %s shows how it is", name, d.Status.Phase,
			k.prompt.Command("tree", d))
	case state.IsAbandoned(d):
		return fmt.Errorf("%s is abandoned, which is final: kubectl delete delegation -n %s %s removes it", name,
			d.Namespace, name)
	}
	r, err := compose.Resolution(as, task, state.LatestAttempt(d))
	if err != nil {
		return err
	}
	// A merge patch keeps fields that it doesn't name, so clear those of an earlier decision.
	change := map[string]any{"action": r.Action, "taskId": nil, "attempt": nil}
	if r.TaskID != "" {
		change["taskId"] = r.TaskID
	}
	if r.Attempt > 0 {
		change["attempt"] = r.Attempt
	}
	return p.patch(ctx, k, o, d, map[string]any{"spec": map[string]any{"resolution": change}},
		func() { d.Spec.Resolution = r })
}

// hasWrongEndpoint reports whether a message waits for its RemoteAgent to be corrected, or for a person's resend.
func hasWrongEndpoint(d *v1alpha1.Delegation) bool {
	return d.Status.Phase == v1alpha1.PhasePending && d.Status.Delivery == v1alpha1.DeliveryWrongEndpoint
}

// patch applies a merge patch, unless the Delegation has changed since it was read.
func (p *plugin) patch(
	ctx context.Context, k *cluster, o *output, d *v1alpha1.Delegation, change map[string]any, apply func(),
) error {
	if o.isClientDryRun() {
		apply()
		return p.printObject(o, d)
	}
	change["metadata"] = map[string]any{"resourceVersion": d.ResourceVersion}
	text, err := json.Marshal(change)
	if err != nil {
		return err
	}
	if err := k.Patch(ctx, d, client.RawPatch(types.MergePatchType, text), o.patch()...); err != nil {
		return explain(err)
	}
	return p.printObject(o, d)
}
