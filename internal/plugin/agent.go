// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent"
	"github.com/delegation-dev/delegation-operator/internal/auth"
	"github.com/delegation-dev/delegation-operator/internal/plugin/probe"
	"github.com/delegation-dev/delegation-operator/internal/plugin/screen"
)

func (p *plugin) agent() *cobra.Command {
	c := &cobra.Command{Use: "agent", Short: "Describe or test an agent"}
	c.AddCommand(p.probeAgent(), &cobra.Command{
		Use: "describe [NAMESPACE/]REMOTEAGENT", Short: "Show an agent's health and skills, and whether it is safe to retry",
		Long: "Show what the operator knows of an agent. This reads the RemoteAgent and doesn't call the agent.",
		RunE: p.action(1, 1, func(ctx context.Context, args []string) error {
			ra, err := p.getAgent(ctx, args[0])
			if err == nil {
				p.printf("%s", screen.Agent(p.prompt, ra, p.namespace, time.Now()))
			}
			return err
		}),
		ValidArgsFunction: p.completeAgents(1),
	})
	return c
}

// getAgent reads the RemoteAgent [NAMESPACE/]NAME.
func (p *plugin) getAgent(ctx context.Context, arg string) (*v1alpha1.RemoteAgent, error) {
	ra, key := &v1alpha1.RemoteAgent{}, client.ObjectKey{Namespace: p.namespace, Name: trimKind(arg)}
	if namespace, name, ok := strings.Cut(key.Name, "/"); ok {
		key = client.ObjectKey{Namespace: namespace, Name: name}
	}
	return ra, p.client.Get(ctx, key, ra)
}

// probeCommand is kubectl delegation agent probe.
type probeCommand struct {
	*plugin
	target    probe.Agent
	apply     bool
	retention time.Duration
}

func (p *plugin) probeAgent() *cobra.Command {
	t := &probeCommand{plugin: p}
	c := &cobra.Command{
		Use: "probe REMOTEAGENT", Short: "Test whether it is safe to retry, by sending a harmless message twice",
		Long: "Send one harmless message twice with the same messageId, and report whether the agent deduplicates,\n" +
			"keeps a history, accepts contextIds and lists its tasks. The probe cancels its tasks afterwards.\n" +
			"It reads the RemoteAgent's credentials with your permissions and connects from this machine, so the\n" +
			"manager's egress policy doesn't apply. One trial isn't a guarantee: confirm it with the agent's owner.",
		RunE: p.action(1, 1, t.run), ValidArgsFunction: p.completeAgents(1),
	}
	c.Flags().BoolVarP(&p.yes, "yes", "y", false, "don't ask for confirmation")
	c.Flags().BoolVar(&t.apply, "apply", false, "write the findings into spec.contract")
	bindChoice(c, &p.format, "output", "o", "print only the patch, and the report to standard error", "yaml", "json")
	c.Flags().DurationVar(&t.target.Timeout, "timeout", 30*time.Second, "how long to wait for each response")
	c.Flags().DurationVar(&t.retention, "retention", 0,
		"how long the agent remembers a messageId; by default from the contract or the card, else 10m")
	return c
}

func (t *probeCommand) run(ctx context.Context, args []string) error {
	if t.target.Timeout <= 0 || t.retention != 0 && t.retention < time.Second {
		return errors.New("--timeout must be positive, and --retention at least 1s")
	}
	ra, err := t.getAgent(ctx, args[0])
	if err != nil {
		return err
	}
	if err := t.target.Connect(ctx, t.client, ra); err != nil {
		return err
	}
	defer t.target.Client.Close()
	e, messageID, contextID := t.target.Endpoint, probe.NewID(), probe.NewID()
	credentials := "without credentials"
	if t.target.HasCredentials {
		credentials = "with the credentials that it names"
	}
	t.note("This sends one message twice to the agent of RemoteAgent %s, from this machine, %s:", ra.Name, credentials)
	t.note("  to         %s (%s %s)", screen.Line(auth.PublicURL(e.URL), 200), e.ProtocolBinding, e.ProtocolVersion)
	t.note("  message    %s", agent.ProbeText)
	t.note("  messageId  %s", messageID)
	t.note("  contextId  %s", contextID)
	t.note("The agent may start one or two tasks. The probe tries to cancel them afterwards.")
	if err := t.askConfirmation(ctx, "Send it?"); err != nil {
		return err
	}
	evidence, err := t.target.Run(ctx, messageID, contextID)
	for _, id := range evidence.Tasks() {
		t.note("Task %s was made; %s.", screen.Line(id, 200), t.target.Cancel(ctx, id))
	}
	if len(evidence.Tasks()) == 0 {
		t.note("The agent reported no task for message %s.", evidence.MessageID)
	}
	if err != nil {
		return err
	}
	report, out := probe.Judge(evidence), t.Out
	if t.format != "" {
		out = t.ErrOut
	}
	_, _ = fmt.Fprintln(out, screen.Table(report.Lines()))
	if err := t.proposeContract(ctx, ra, report); err != nil {
		return err
	}
	_, err = fmt.Fprint(out, t.explainReport(ra, report))
	return err
}

// proposeContract prints the contract's patch, and applies it if the user asked for that.
func (t *probeCommand) proposeContract(ctx context.Context, ra *v1alpha1.RemoteAgent, report probe.Report) error {
	if d := ra.Spec.Contract.Deduplication; d != nil && d.Mode == v1alpha1.DeduplicationMessageID {
		t.retention = cmp.Or(t.retention, d.Retention.Duration)
	}
	contract, notes := report.Contract(ra.Spec.Contract, cmp.Or(t.retention, t.target.Retention, 10*time.Minute).String())
	if len(contract) == 0 {
		t.note("No finding is certain enough for spec.contract.")
		return nil
	}
	if t.format != "json" {
		t.printf("# Seen in one trial. Review it, then: kubectl patch remoteagent -n %s %s --type=merge --patch-file FILE\n",
			ra.Namespace, ra.Name)
		for _, note := range notes {
			t.printf("# %s\n", note)
		}
	}
	patch := map[string]any{"spec": map[string]any{"contract": contract}}
	if err := t.printValue(patch); err != nil || !t.apply {
		return err
	}
	// The findings hold only for the version that was read.
	patch["metadata"] = map[string]any{"resourceVersion": ra.ResourceVersion}
	text, err := json.Marshal(patch)
	if err != nil {
		return err
	}
	if err := t.client.Patch(ctx, ra, client.RawPatch(types.MergePatchType, text)); err != nil {
		return err
	}
	t.note("remoteagent.%s/%s patched", v1alpha1.GroupVersion.Group, ra.Name)
	return nil
}

// explainReport says what the findings mean, and what to do next.
func (t *probeCommand) explainReport(ra *v1alpha1.RemoteAgent, report probe.Report) string {
	command := t.prompt.Command("agent probe", ra)
	record := "Record the findings: " + command + " --apply"
	if t.apply {
		record = "The findings are recorded: " + t.prompt.Command("agent describe", ra)
	}
	recovery := "After a lost response the Delegation may become Unknown, and a person decides."
	if report.Lookup.Answer == probe.Yes {
		recovery = "After a lost response the operator can look the task up instead."
	}
	switch report.Deduplicates.Answer {
	case probe.Yes:
		return fmt.Sprintf("\nSafe to retry in this trial: sending a message again after a lost response starts "+
			"no second task.\nNext: ask the agent's owner how long it remembers a messageId, and record that: "+
			"%s --apply --retention DURATION\n", command)
	case probe.No:
		return fmt.Sprintf("\nNot safe to retry: a second copy of a message runs again. %s\n%s\n"+
			"Next: to make retries safe, put dedup-proxy in front of the agent and probe again.\n", recovery, record)
	default:
		return fmt.Sprintf("\nThis trial doesn't show whether it is safe to retry. %s\n"+
			"Next: ask the agent's owner whether it deduplicates by messageId, or put dedup-proxy in front of it.\n", recovery)
	}
}
