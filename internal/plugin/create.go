// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/json"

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
	c.Flags().BoolVar(&d.wait, "wait", false, "wait until it has finished or needs a person; the exit code says which")
	c.Flags().DurationVar(&d.timeout, "timeout", 0, "how long to wait at most with --wait; no limit by default")
}

const createExample = `  # Send a message with two tables that are in a ConfigMap
  %[1]s create reconcile-2026-09 --agent finance --text 'Reconcile September 2026' \
    --from-configmap september/ledger.csv --from-configmap september/bank.csv

  # Pass a result on to another agent, and wait. Running this again follows the same Delegation
  %[1]s create review-2026-09 --agent audit --from-artifact reconcile-2026-09/report.md --wait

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
		"contextId, the conversation; a new one by default")
	c.Flags().StringVar(&d.Continues, "continues", "", "Delegation whose question this replies to; see reply")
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
	err = k.Create(ctx, object, d.output.create()...)
	if apierrors.IsAlreadyExists(err) {
		return p.followExisting(ctx, k, d, object)
	}
	if err != nil {
		return explain(err)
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

// followExisting makes create --wait repeatable: it watches the Delegation that already has this name and message.
func (p *plugin) followExisting(ctx context.Context, k *cluster, d *draft, wanted *v1alpha1.Delegation) error {
	existing, err := k.delegation(ctx, wanted.Name)
	if err != nil {
		return err
	}
	switch field := d.findDifference(wanted, existing); {
	case existing.DeletionTimestamp != nil:
		return fmt.Errorf("%s already exists and is being deleted: wait for that, or use another name", existing.Name)
	case field != "":
		return fmt.Errorf("%s already exists with a different spec.%s: use another name, or see %s", existing.Name,
			field, k.prompt.Command("tree", existing))
	case !d.wait:
		return fmt.Errorf("%s already exists with this message: add --wait to follow it, or use another name to send "+
			"the message again", existing.Name)
	}
	d.output.NamePrintFlags.Operation = "unchanged"
	return p.showCreated(ctx, k, d, existing)
}

// findDifference names a field of the spec that makes two Delegations different messages; empty if there is none.
// Generated ids don't count.
func (d *draft) findDifference(wanted, existing *v1alpha1.Delegation) string {
	switch a, b := &wanted.Spec, &existing.Spec; {
	case wanted.AgentKey() != existing.AgentKey():
		return "agentRef"
	case !isSameJSON(a.Message, b.Message):
		return "message"
	case d.MessageID != "" && d.MessageID != b.MessageID:
		return "messageId"
	case d.ContextID != "" && d.ContextID != b.ContextID:
		return "contextId"
	case !isSameJSON(a.Continues, b.Continues):
		return "continues"
	case !slices.Equal(a.Refines, b.Refines):
		return "refines"
	case !slices.Equal(a.AcceptedOutputModes, b.AcceptedOutputModes):
		return "acceptedOutputModes"
	}
	return ""
}

// isSameJSON compares values as the API server stores them: it sorts the keys of data and rewrites its numbers.
func isSameJSON(a, b any) bool {
	var stored [2][]byte
	for i, value := range []any{a, b} {
		var decoded any
		text, err := json.Marshal(value)
		if err != nil || json.Unmarshal(text, &decoded) != nil {
			return false
		}
		stored[i], _ = json.Marshal(decoded) // it came from JSON
	}
	return bytes.Equal(stored[0], stored[1])
}

// checkArgCount checks the number of arguments. A negative most means no limit.
func (p *plugin) checkArgCount(least, most int, what string) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		switch {
		case len(args) < least:
			return fmt.Errorf("%s is missing: %s", what, c.UseLine())
		case most >= 0 && len(args) > most:
			return fmt.Errorf("unexpected argument %q; quote texts that contain spaces: %s", args[most], c.UseLine())
		}
		return nil
	}
}
