// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/cli/probe"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
)

// defaultProbeTimeout is how long the probe waits for each response, question or task.
const defaultProbeTimeout = 30 * time.Second

// probeCommand is kubectl delegation agent probe.
type probeCommand struct {
	*plugin
	apply   bool
	options probe.Options
}

func (p *plugin) probeAgent() *cobra.Command {
	t := &probeCommand{plugin: p}
	c := &cobra.Command{
		Use:   "probe REMOTEAGENT",
		Short: "Test whether an agent deduplicates, by sending a harmless message twice",
		Long: `Send one harmless message twice with the same messageId, and report what happens after a lost response,
and what to do next. If the agent deduplicates and asks a question in plain text, the probe replies no, twice.
It waits for its tasks, and cancels only one that asks or outlasts --timeout.
It fails if the agent accepts neither message, or its task can't be polled. A task that fails causes a warning.
One trial isn't a guarantee: confirm the findings with the agent's owner.

The RemoteAgent must be ready. The probe reads its credentials with your permissions, and connects from this machine
to the endpoint in its status. The manager's egress policy doesn't apply here, so the probe names every address and
asks before the first request. It reaches a Service of the cluster through a port-forward.

-o wide adds the findings: whether the agent deduplicates, keeps a history, accepts contextIds, lists its tasks and
holds its response. -o yaml prints the patch that --apply would make, and the verdict goes to standard error.`,
		RunE:              p.action(1, 1, t.run),
		ValidArgsFunction: p.completeAgents(1),
	}

	c.Flags().BoolVarP(&p.yes, "yes", "y", false, "don't ask for confirmation")
	c.Flags().BoolVar(&t.apply, "apply", false, "write the findings into spec.contract")
	c.Flags().StringVar(&t.options.QuestionText, "text", "",
		"a harmless message that makes the agent ask a question, to test replies; it is sent once")
	c.Flags().DurationVar(&t.options.Timeout, "timeout", defaultProbeTimeout,
		"how long to wait for each response, question or task")
	p.bindReport(c)
	return c
}

func (t *probeCommand) run(ctx context.Context, args []string) error {
	if t.options.Timeout <= 0 {
		return errors.New("--timeout must be positive")
	}

	ra, err := t.getAgent(ctx, trimKind(args[0]))
	if err != nil {
		return err
	}

	trial := probe.NewTrial(ra, t.options)
	agent, err := t.connectToAgent(ctx, ra, t.plan(trial)...)
	if err != nil {
		return err
	}
	defer agent.Close()

	err = trial.Run(ctx, agent)
	t.cleanUp(context.WithoutCancel(ctx), trial) // also after an interrupt
	if err != nil {
		return err
	}

	for _, warning := range trial.Warnings() {
		t.note("warning: %s", warning)
	}
	return t.report(ctx, ra, trial.Verdict())
}

// plan describes what the probe will send, for a user who has yet to agree or wants the details.
func (t *probeCommand) plan(trial *probe.Trial) []string {
	if t.yes && !t.wide {
		return nil
	}
	return trial.Plan()
}

// cleanUp cancels the tasks that need it, and names those that may still run. With -o wide, it names all.
func (t *probeCommand) cleanUp(ctx context.Context, trial *probe.Trial) {
	ids := trial.TaskIDs()
	if len(ids) == 0 {
		t.note("The agent reported no task for message %s.", trial.MessageID())
	}

	for _, id := range ids {
		outcome, ended := trial.CleanUp(ctx, id)
		if !ended || t.wide {
			t.note("Task %s was created; %s.", screen.Line(id, 200), outcome)
		}
	}
}

// report records the findings if the user asked for that, and prints the verdict for the settings that then apply.
func (t *probeCommand) report(ctx context.Context, ra *v1alpha1.RemoteAgent, verdict *probe.Verdict) error {
	if !t.apply {
		return t.printVerdict(verdict)
	}
	if !verdict.HasProposal() {
		t.note("warning: no finding is certain enough for spec.contract")
		return t.printVerdict(verdict)
	}

	if err := verdict.Apply(ctx, t.client); err != nil {
		return errors.Join(err, t.printVerdict(verdict))
	}

	err := t.printVerdict(verdict)
	t.note("remoteagent.%s/%s patched", v1alpha1.GroupVersion.Group, ra.Name)
	return err
}

// printVerdict prints the verdict and the next step, followed by what -o asks for.
func (t *probeCommand) printVerdict(verdict *probe.Verdict) error {
	summary := verdict.Summary(t.prompt, t.options.QuestionText)
	if t.isForProgram() {
		t.note("%s", summary)
		return t.printPatch(verdict)
	}

	t.printf("%s\n", summary)
	if t.wide {
		t.printf("\n%s", verdict.Details())
	}
	return nil
}

func (t *probeCommand) printPatch(verdict *probe.Verdict) error {
	patch, err := verdict.Patch()
	if err != nil {
		return err
	}
	return t.printObject(patch)
}
