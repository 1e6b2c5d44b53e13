// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

const (
	// defaultProbeTimeout is how long the probe waits for each response or question.
	defaultProbeTimeout = 30 * time.Second
	// cautiousRetention is proposed if nobody has said how long the agent remembers a messageId.
	cautiousRetention = 10 * time.Minute
)

// probeCommand is kubectl delegation agent probe. Its findings are evidence, not a promise by the agent's owner.
type probeCommand struct {
	*plugin
	apply bool
	// questionText is a message that makes the agent ask a question; empty for none.
	questionText string
	callTimeout  time.Duration
}

func (p *plugin) probeAgent() *cobra.Command {
	t := &probeCommand{plugin: p}
	c := &cobra.Command{
		Use: "probe REMOTEAGENT", Short: "Test whether an agent deduplicates, by sending a harmless message twice",
		Long: "Send one harmless message twice with the same messageId, and report whether the agent deduplicates, keeps\n" +
			"a history, accepts contextIds, lists its tasks and holds its response. If the agent deduplicates and asks a\n" +
			"question in plain text, the probe replies no, twice. It cancels its tasks afterwards.\n" +
			"It reads the RemoteAgent's credentials with your permissions and connects from this machine, so the\n" +
			"manager's egress policy doesn't apply. One trial isn't a guarantee: confirm it with the agent's owner.",
		RunE: p.action(1, 1, t.run), ValidArgsFunction: p.completeAgents(1),
	}
	c.Flags().BoolVarP(&p.yes, "yes", "y", false, "don't ask for confirmation")
	c.Flags().BoolVar(&t.apply, "apply", false, "write the findings into spec.contract")
	c.Flags().StringVar(&t.questionText, "text", "",
		"a harmless message that makes the agent ask a question, to test replies; it is sent once")
	bindChoice(c, &p.format, "output", "o", "print only the patch, and the report to standard error", "yaml", "json")
	c.Flags().DurationVar(&t.callTimeout, "timeout", defaultProbeTimeout, "how long to wait for each response or question")
	return c
}

func (t *probeCommand) run(ctx context.Context, args []string) error {
	if t.callTimeout <= 0 {
		return errors.New("--timeout must be positive")
	}
	ra, err := t.getAgent(ctx, trimKind(args[0]))
	if err != nil {
		return err
	}
	c, err := t.connectToAgent(ctx, ra, t.callTimeout)
	if err != nil {
		return err
	}
	defer c.Close()

	trial := newTrial(c.Client, ra.Namespace, t.callTimeout)
	trial.canList = agentclient.CanListTasks(c.endpoint)
	t.announce(ra, c, trial.evidence)
	if err := t.askConfirmation(ctx, "Send it?", "nothing was sent"); err != nil {
		return err
	}
	err = trial.run(ctx, t.questionText)
	if trial.tasks.Len() == 0 {
		t.note("The agent reported no task for message %s.", trial.messageID)
	}
	for _, id := range sets.List(trial.tasks) { // also after an interrupt
		t.note("Task %s was made; %s.", screen.Line(id, 200), trial.cancelTask(context.WithoutCancel(ctx), id))
	}
	if err != nil {
		return err
	}
	return t.report(ctx, ra, c, trial.evidence)
}

// announce says what the probe will send.
func (t *probeCommand) announce(ra *v1alpha1.RemoteAgent, c *connection, e evidence) {
	endpoint, credentials := c.endpoint, "without credentials"
	if c.credentials.Authorize != nil || ra.Spec.TLS != nil && ra.Spec.TLS.ClientCertSecretRef != nil {
		credentials = "with the credentials that it names"
	}
	t.note("This sends one message twice to the agent of RemoteAgent %s, from this machine, %s:", ra.Name, credentials)
	t.note("  to         %s (%s %s)", screen.Line(egress.PublicURL(endpoint.URL), 200), endpoint.ProtocolBinding,
		endpoint.ProtocolVersion)
	t.note("  message    %s", probeText)
	t.note("  messageId  %s", e.messageID)
	t.note("  contextId  %s", e.contextID)
	if t.questionText != "" {
		t.note("If the agent deduplicates it, this is sent once, and the agent may act on it: %s", t.questionText)
	}
	t.note("A question in plain text may get this reply: %s", probeReply)
	t.note("The agent may start a few tasks. The probe tries to cancel them afterwards.")
}

// report prints the findings, the contract that follows from them, and what to do next.
func (t *probeCommand) report(ctx context.Context, ra *v1alpha1.RemoteAgent, c *connection, e evidence) error {
	out := t.Out
	if t.format != "" {
		out = t.ErrOut
	}
	row := func(question string, f finding) []string { return []string{question, f.answer, f.why} }
	_, _ = fmt.Fprintln(out, screen.Table([][]string{
		row("deduplicates by messageId", judgeDeduplication(e)), row("deduplicates replies", e.replies),
		row("keeps the history", judgeHistory(e)), row("takes the client's contextId", judgeContext(e)),
		row("lists the message", judgeLookup(e)), row("responds before it is done", judgeResponse(e)),
	}))
	promised := c.cardRetention
	if d := ra.Spec.Contract.Deduplication; d != nil && d.Mode == v1alpha1.DeduplicationMessageID {
		promised = d.Retention.Duration
	}
	contract := deriveContract(e, ra.Spec.Contract, promised > 0, cmp.Or(promised, cautiousRetention))
	if err := t.proposeContract(ctx, ra, contract); err != nil {
		return err
	}
	lines := slices.Concat(t.explainLostResponse(ra, c.endpoint, e, contract), adviseSettings(ra, e))
	if !t.apply && contract != (v1alpha1.Contract{}) {
		lines = append(lines, "Record the findings: "+t.repeatCommand(ra)+" --apply")
	}
	_, err := fmt.Fprintf(out, "\n%s\n", strings.Join(lines, "\n"))
	return err
}

func proposesMessageID(c v1alpha1.Contract) bool {
	return c.Deduplication != nil && c.Deduplication.Mode == v1alpha1.DeduplicationMessageID
}

// repeatCommand returns the command that makes the same trial again.
func (t *probeCommand) repeatCommand(ra *v1alpha1.RemoteAgent) string {
	if t.questionText != "" {
		return t.prompt.Command("agent probe", ra) + " --text " + state.QuoteForShell(t.questionText)
	}
	return t.prompt.Command("agent probe", ra)
}

// deriveContract returns the fields of spec.contract that the evidence decides. MessageID also covers replies, so it
// needs a trial of them, or the owner's promise. Authoritative is a promise that no trial can show or replace.
func deriveContract(
	e evidence, current v1alpha1.Contract, isPromised bool, retention time.Duration,
) (c v1alpha1.Contract) {
	switch first := judgeDeduplication(e).answer; {
	case first == no, e.replies.answer == no:
		c.Deduplication = &v1alpha1.Deduplication{Mode: v1alpha1.DeduplicationNone}
	case first == yes && (e.replies.answer == yes || isPromised):
		c.Deduplication = &v1alpha1.Deduplication{Mode: v1alpha1.DeduplicationMessageID}
		c.Deduplication.Retention.Duration = retention
	}
	switch {
	case e.lookup.Outcome == wire.Accepted && current.TaskLookup.Mode != v1alpha1.LookupAuthoritative:
		c.TaskLookup.Mode = v1alpha1.LookupBestEffort
	case e.isListingRefused(): // a listing without the message still shows whether a context is busy
		c.TaskLookup.Mode = v1alpha1.LookupNone
	}
	c.ContextID = map[string]v1alpha1.ContextIDOwner{
		yes: v1alpha1.ContextIDClient, no: v1alpha1.ContextIDServer,
	}[judgeContext(e).answer]
	return c
}

// proposeContract prints the contract's patch, and applies it if the user asked for that.
func (t *probeCommand) proposeContract(ctx context.Context, ra *v1alpha1.RemoteAgent, c v1alpha1.Contract) error {
	if c == (v1alpha1.Contract{}) {
		t.note("No finding is certain enough for spec.contract.")
		return nil
	}
	if t.format != "json" && !t.apply {
		t.printf("# Seen in one trial. Review it, then: kubectl patch remoteagent -n %s %s --type=merge --patch-file FILE\n",
			ra.Namespace, ra.Name)
	}
	patch := map[string]any{"spec": map[string]any{"contract": c}}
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

// explainLostResponse says what happens after a lost response, and what makes that better.
func (t *probeCommand) explainLostResponse(
	ra *v1alpha1.RemoteAgent, endpoint v1alpha1.AgentInterface, e evidence, c v1alpha1.Contract,
) []string {
	recovery := "After a lost response the operator asks you: the job becomes Unknown."
	if judgeLookup(e).answer == yes {
		recovery = "After a lost response the operator tries to look the task up, and asks you if that fails."
	}
	remedy := "put dedup-proxy in front of the agent and probe again. See " + docsURL + "dedup-proxy.md"
	if endpoint.ProtocolBinding == string(a2a.TransportProtocolGRPC) {
		remedy = "add the library pkg/idempotency to the agent. dedup-proxy doesn't speak gRPC."
	}
	const safe = "The agent deduplicated in this trial, so the operator can send again after a lost response."
	recordPromise := t.prompt.Command("agent set", ra) + " --deduplicates-for DURATION"
	askRetention := "Next: ask the agent's owner how long it remembers a messageId, and record that: " + recordPromise
	switch first := judgeDeduplication(e).answer; {
	case first == no:
		return []string{"The agent doesn't deduplicate: a second copy of a message runs again. " + recovery,
			"Next: to let the operator send again, " + remedy}
	case first == unclear:
		return []string{"This trial doesn't show whether the agent deduplicates. " + recovery,
			"Next: ask the agent's owner whether it deduplicates by messageId, or " + remedy}
	case e.replies.answer == no:
		return []string{"The agent deduplicates first messages, but a copy of a reply could answer " +
			"its next question. " + recovery, "Next: to let the operator send again, " + remedy}
	case e.replies.answer == yes:
		return []string{safe, askRetention}
	case proposesMessageID(c):
		return []string{safe + " For replies there is only the promise of the card or the contract.", askRetention}
	}
	lines := []string{
		"The agent deduplicates first messages. This trial doesn't show that for replies, so it doesn't propose MessageID.",
		recovery,
		"Next: if the agent never asks, or its owner promises to deduplicate replies too, record how long it remembers " +
			"a messageId: " + recordPromise,
	}
	if t.questionText == "" {
		lines = append(lines, "Or test replies, with a harmless message that makes the agent ask twice in plain text: "+
			t.prompt.Command("agent probe", ra)+" --text TEXT")
	}
	return lines
}

// adviseSettings names the fields of the RemoteAgent that the findings concern, other than those of the patch.
func adviseSettings(ra *v1alpha1.RemoteAgent, e evidence) (lines []string) {
	switch {
	case e.isListingRefused():
		lines = append(lines, "If the agent lists tasks only to known callers, set spec.authentication and probe again.")
	case e.lookup.Outcome == wire.Absent && ra.Spec.Contract.TaskLookup.Mode == v1alpha1.LookupAuthoritative:
		lines = append(lines, "spec.contract.taskLookup.mode is Authoritative, so a message that isn't listed is sent "+
			"again. Set it to BestEffort, unless the agent's owner confirms that tasks are only listed late.")
	}
	if judgeResponse(e).answer == no {
		lines = append(lines, fmt.Sprintf("The operator waits %s for a response. If the agent's work can take longer, "+
			"raise spec.delivery.attemptTimeout.", ra.EffectiveDelivery().AttemptTimeout.Duration))
	}
	return lines
}
