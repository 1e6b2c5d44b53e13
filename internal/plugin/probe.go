// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/google/uuid"
	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent"
	"github.com/delegation-dev/delegation-operator/internal/auth"
	"github.com/delegation-dev/delegation-operator/internal/plugin/compose"
	"github.com/delegation-dev/delegation-operator/internal/plugin/probe"
	"github.com/delegation-dev/delegation-operator/internal/plugin/screen"
)

// probeCommand holds the flags of the agent probe command.
type probeCommand struct {
	*plugin
	yes, apply bool
	format     string
	timeout    time.Duration
	retention  string
}

func (p *plugin) probeAgent() *cobra.Command {
	t := &probeCommand{plugin: p}
	c := &cobra.Command{
		Use: "probe REMOTEAGENT", Short: "Test whether it is safe to retry, by sending a harmless message twice",
		Long: "Send one harmless message twice with the same messageId, and report whether the agent deduplicates,\n" +
			"keeps a history, accepts contextIds and lists its tasks. The probe cancels its tasks afterwards.\n" +
			"It reads the RemoteAgent's credentials with your permissions and connects from this machine, so the\n" +
			"manager's egress policy doesn't apply. One trial isn't a guarantee: confirm it with the agent's owner.",
		Example: fmt.Sprintf("  %[1]s agent probe finance\n  %[1]s agent probe finance --yes -o yaml > contract.yaml\n"+
			"  kubectl patch remoteagent finance --type=merge --patch-file contract.yaml", p.called),
		Args:              p.checkArgCount(1, 1, "REMOTEAGENT"),
		RunE:              func(c *cobra.Command, args []string) error { return t.run(c.Context(), parseNames(args)[0]) },
		ValidArgsFunction: p.completeNames(remoteAgents, 1),
	}
	c.Flags().BoolVarP(&t.yes, "yes", "y", false, "don't ask for confirmation")
	c.Flags().BoolVar(&t.apply, "apply", false, "write the findings into spec.contract")
	c.Flags().StringVarP(&t.format, "output", "o", "",
		"yaml or json: print the patch of the RemoteAgent; the report goes to standard error then")
	c.Flags().DurationVar(&t.timeout, "timeout", 30*time.Second, "how long to wait for each response")
	c.Flags().StringVar(&t.retention, "retention", "",
		"how long the agent remembers a messageId; by default from the contract or the card, else 10m")
	completeFlag(c, "output", completeValues("yaml", "json"))
	return c
}

func (t *probeCommand) check() error {
	if t.format != "" && t.format != "yaml" && t.format != "json" {
		return &compose.Error{Field: "--output", Problem: fmt.Sprintf("there is no %q", t.format),
			Remedy: "give yaml or json"}
	}
	if t.timeout <= 0 {
		return &compose.Error{Field: "--timeout", Problem: "it is not positive", Remedy: "give a time such as 30s"}
	}
	if t.retention == "" {
		return nil
	}
	if d, err := time.ParseDuration(t.retention); err != nil || d < time.Second {
		return &compose.Error{Field: "--retention", Problem: fmt.Sprintf("%q is not a duration of at least 1s", t.retention),
			Remedy: "write one such as 72h"}
	}
	return nil
}

func (t *probeCommand) run(ctx context.Context, name string) error {
	if err := t.check(); err != nil {
		return err
	}
	k, err := t.connect()
	if err != nil {
		return err
	}
	ra := &v1alpha1.RemoteAgent{}
	if err := k.Get(ctx, client.ObjectKey{Namespace: k.namespace, Name: name}, ra); err != nil {
		return explain(err)
	}
	target, err := t.connectAgent(ctx, k, ra)
	if err != nil {
		return err
	}
	defer target.client.Close()
	messageID, contextID, fallback := "probe-"+uuid.NewString(), "probe-"+uuid.NewString(), "probe-"+uuid.NewString()
	t.warn(ra, target, messageID, contextID)
	if err := t.askConfirmation(ctx, "Send it?", t.yes); err != nil {
		return err
	}
	agent := probe.Agent{Client: target.client, Lists: agent.CanListTasks(target.endpoint), Timeout: t.timeout}
	evidence, err := agent.Run(ctx, messageID, contextID, fallback)
	t.cleanUp(ctx, agent, evidence)
	if err != nil {
		return err
	}
	report := probe.Judge(evidence)
	t.printReport("%s", screen.Table(report.Lines()))
	if err := t.proposeContract(ctx, k, ra, report, target.retention); err != nil {
		return err
	}
	t.printConclusion(k, ra, report)
	return nil
}

// printConclusion says what the findings mean, and what to do next.
func (t *probeCommand) printConclusion(k *cluster, ra *v1alpha1.RemoteAgent, report probe.Report) {
	command := k.prompt.Command("agent probe", ra)
	record := "Record the findings: " + command + " --apply"
	if t.apply {
		record = "The findings are recorded: " + k.prompt.Command("agent describe", ra)
	}
	recovery := "After a lost response the Delegation may become Unknown, and a person decides."
	if report.Lookup.Answer == probe.Yes {
		recovery = "After a lost response the operator can look the task up instead."
	}
	switch report.Deduplicates.Answer {
	case probe.Yes:
		t.printReport("\nSafe to retry in this trial: sending a message again after a lost response starts no second task.\n"+
			"Next: ask the agent's owner how long it remembers a messageId, and record that: %s --apply --retention DURATION\n",
			command)
	case probe.No:
		t.printReport("\nNot safe to retry: a second copy of a message runs again. %s\n%s\n"+
			"Next: to make retries safe, put dedup-proxy in front of the agent and probe again.\n", recovery, record)
	default:
		t.printReport("\nThis trial doesn't show whether it is safe to retry. %s\n"+
			"Next: ask the agent's owner whether it deduplicates by messageId, or put dedup-proxy in front of it.\n", recovery)
	}
}

// warn describes the message before it is sent.
func (t *probeCommand) warn(ra *v1alpha1.RemoteAgent, target *target, messageID, contextID string) {
	e := target.endpoint
	t.note("This sends one message twice to the agent of RemoteAgent %s, from this machine%s:", ra.Name, target.as)
	t.note("  to         %s (%s %s)", screen.Line(auth.PublicURL(e.URL), 200), e.ProtocolBinding, e.ProtocolVersion)
	t.note("  message    %s", agent.ProbeText)
	t.note("  messageId  %s", messageID)
	t.note("  contextId  %s", contextID)
	t.note("The agent may start one or two tasks. The probe tries to cancel them afterwards.")
}

// cleanUp cancels the probe's tasks. It uses its own timeout, so that it also works after an interrupt.
func (t *probeCommand) cleanUp(ctx context.Context, agent probe.Agent, e probe.Evidence) {
	ids := e.Tasks()
	if len(ids) == 0 {
		t.note("The agent reported no task for message %s.", e.MessageID)
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*t.timeout)
	defer cancel()
	for _, id := range ids {
		t.note("Task %s was made; %s.", screen.Line(id, 200), agent.Cancel(ctx, id))
	}
}

// proposeContract prints the contract's patch, and applies it if the user asked for that.
func (t *probeCommand) proposeContract(
	ctx context.Context, k *cluster, ra *v1alpha1.RemoteAgent, report probe.Report, card string,
) error {
	retention := card
	if d := ra.Spec.Contract.Deduplication; d != nil && d.Mode == v1alpha1.DeduplicationMessageID &&
		d.Retention.Duration > 0 {
		retention = d.Retention.Duration.String()
	}
	if t.retention != "" {
		retention = t.retention
	}
	if retention == "" {
		retention = "10m"
	}
	contract, notes := report.Contract(ra.Spec.Contract, retention)
	if len(contract) == 0 {
		t.note("No finding is certain enough for spec.contract.")
		return nil
	}
	patch := map[string]any{"spec": map[string]any{"contract": contract}}
	if err := t.print(ra, patch, notes); err != nil {
		return err
	}
	if !t.apply {
		return nil
	}
	// The findings hold only for the version that was read. The printed patch has no version, since a person reviews it
	// first.
	patch["metadata"] = map[string]any{"resourceVersion": ra.ResourceVersion}
	text, err := json.Marshal(patch)
	if err != nil {
		return err
	}
	if err := k.Patch(ctx, ra, client.RawPatch(types.MergePatchType, text)); err != nil {
		return explain(err)
	}
	t.note("remoteagent.%s/%s patched", v1alpha1.GroupVersion.Group, ra.Name)
	return nil
}

// print shows the patch to be reviewed.
func (t *probeCommand) print(ra *v1alpha1.RemoteAgent, patch map[string]any, notes []string) error {
	if t.format == "json" {
		text, err := json.MarshalIndent(patch, "", "    ")
		t.printf("%s\n", text)
		return err
	}
	text, err := yaml.Marshal(patch)
	if err != nil {
		return err
	}
	head := fmt.Sprintf("# Seen in one trial. Review it, then: "+
		"kubectl patch remoteagent -n %s %s --type=merge --patch-file FILE\n", ra.Namespace, ra.Name)
	for _, n := range notes {
		head += "# " + n + "\n"
	}
	if t.format == "" {
		t.printReport("\n")
	}
	t.printf("%s%s", head, text)
	return nil
}

// printReport prints a line for people: to standard error if the output is for a program.
func (t *probeCommand) printReport(format string, args ...any) {
	if t.format != "" {
		_, _ = fmt.Fprintf(t.ErrOut, format, args...)
		return
	}
	t.printf(format, args...)
}
