// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/plugin/compose"
	"github.com/delegation-dev/delegation-operator/internal/plugin/reply"
)

// draft is a Delegation that is about to be created.
type draft struct {
	compose.Options
	message compose.Message
	output  *output
	wait    bool
	timeout time.Duration
	// schedule names the DelegationSchedule whose template replaces the flags.
	schedule string
}

func newDraft() *draft { return &draft{output: newOutput("created")} }

func (d *draft) bind(c *cobra.Command) {
	bindMessage(c, &d.message)
	bindOptions(c, &d.Options)
	d.output.bind(c, true)
	c.Flags().BoolVar(&d.wait, "wait", false, "watch it until it rests, and exit with its code")
	c.Flags().DurationVar(&d.timeout, "timeout", 0, "how long to wait at most with --wait; for ever by default")
}

const createExample = `  # Send a message with two tables that are in a ConfigMap
  %[1]s create reconcile-2026-09 --agent finance --text 'Reconcile September 2026' \
    --from-configmap september/ledger.csv --from-configmap september/bank.csv

  # A manifest for Git. Its messageId is in it, so it means this one message wherever it is applied
  %[1]s create reconcile-2026-09 --agent finance --text 'Reconcile September 2026' --dry-run=client -o yaml`

func (p *plugin) create() *cobra.Command {
	d := newDraft()
	c := &cobra.Command{
		Use:     "create NAME --agent AGENT (--text TEXT | --data JSON | --file PATH | -f PARTS)",
		Short:   "Create a Delegation, or print its manifest",
		Example: fmt.Sprintf(createExample, p.called),
		Args:    p.checkArgCount(1, 1, "NAME"),
		RunE: func(c *cobra.Command, args []string) error {
			d.Name = parseNames(args)[0]
			return p.submit(c.Context(), d)
		},
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	c.Flags().StringVar(&d.Agent, "agent", "",
		"RemoteAgent that the message goes to; NAMESPACE/NAME for one of another namespace")
	c.Flags().StringVar(&d.ContextID, "context-id", "",
		"contextId, the conversation; the operator makes one where it is empty")
	c.Flags().StringVar(&d.Continues, "continues", "", "Delegation whose question this answers; see reply")
	c.Flags().StringArrayVar(&d.Refines, "refines", nil, "Delegation that this follows up; may be repeated; see refine")
	d.bind(c)
	d.bindSchedule(c)
	completeFlag(c, "agent", p.completeNames(remoteAgents, 0))
	completeFlag(c, "continues", p.completeNames(delegations(nil), 0))
	completeFlag(c, "refines", p.completeNames(delegations(nil), 0))
	return c
}

// submit creates the Delegation, or shows what would be created.
func (p *plugin) submit(ctx context.Context, d *draft) error {
	if err := d.output.check(); err != nil {
		return err
	}
	var err error
	if d.Namespace, d.Written, err = p.namespace(); err != nil {
		return explain(err)
	}
	object, err := p.buildDelegation(ctx, d)
	if err != nil {
		return err
	}
	if d.output.isClientDryRun() {
		return p.printObject(d.output, object)
	}
	k, err := p.connect()
	if err != nil {
		return err
	}
	object.Namespace = k.namespace
	if object.Spec.Author, err = reply.FindAuthor(ctx, k); err != nil {
		return explain(err)
	}
	if err := k.Create(ctx, object, d.output.create()...); err != nil {
		return k.explainRefusal(object, err)
	}
	return p.showCreated(ctx, k, d, object)
}

// showCreated prints a new Delegation, and watches it if the user asked for that.
func (p *plugin) showCreated(ctx context.Context, k *cluster, d *draft, object *v1alpha1.Delegation) error {
	if err := p.printObject(d.output, object); err != nil || !d.wait || d.output.dryRun == "server" {
		return err
	}
	w := &watchCommand{plugin: p, cluster: k, names: []string{object.Name}, timeout: d.timeout,
		quiet: d.output.isForProgram()}
	return w.run(ctx)
}

func (c *cluster) explainRefusal(d *v1alpha1.Delegation, err error) error {
	if apierrors.IsAlreadyExists(err) {
		return fmt.Errorf("%w: its message is sent once, whatever is applied; "+
			"give another name for another message, or see %s", err, c.prompt.Command("tree", d))
	}
	return explain(err)
}

// checkArgCount checks the number of arguments. A negative most means no limit.
func (p *plugin) checkArgCount(least, most int, what string) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		switch {
		case len(args) < least:
			return fmt.Errorf("%s is missing: %s", what, c.UseLine())
		case most >= 0 && len(args) > most:
			return fmt.Errorf("%q is too much, put texts with blanks into quotes: %s", args[most], c.UseLine())
		}
		return nil
	}
}
