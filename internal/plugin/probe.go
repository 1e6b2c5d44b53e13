// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"
	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent"
	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
	"github.com/delegation-dev/delegation-operator/internal/auth"
	"github.com/delegation-dev/delegation-operator/internal/egress"
	"github.com/delegation-dev/delegation-operator/internal/plugin/screen"
)

// probeBackoff repeats lookups and cancellations. Some agents list a task late, or can't cancel it while it starts.
var probeBackoff = wait.Backoff{Steps: 5, Duration: time.Second}

// probeCommand is kubectl delegation agent probe. Its findings are evidence, not a promise by the agent's owner.
type probeCommand struct {
	*plugin
	apply                  bool
	callTimeout, retention time.Duration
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
	c.Flags().DurationVar(&t.callTimeout, "timeout", 30*time.Second, "how long to wait for each response")
	c.Flags().DurationVar(&t.retention, "retention", 0,
		"how long the agent remembers a messageId; by default from the contract or the card, else 10m")
	return c
}

func (t *probeCommand) run(ctx context.Context, args []string) error {
	if t.callTimeout <= 0 || t.retention != 0 && t.retention < time.Second {
		return errors.New("--timeout must be positive, and --retention at least 1s")
	}
	ra, err := t.getAgent(ctx, args[0])
	if err != nil {
		return err
	}
	if d := ra.Spec.Contract.Deduplication; d != nil && d.Mode == v1alpha1.DeduplicationMessageID {
		t.retention = cmp.Or(t.retention, d.Retention.Duration)
	}
	// The client is the operator's, but with the user's permissions.
	creds, err := (&auth.Keeper{Live: t.client, Cluster: t.client, Clock: clock.RealClock{}}).For(ctx, ra)
	if err == nil {
		err = creds.Check(ctx)
	}
	if err != nil {
		return fmt.Errorf("credentials of RemoteAgent %s: %w", ra.Name, err)
	}
	network := agent.Network{TLS: creds.TLS}
	endpoint, err := t.findEndpoint(ctx, network, ra)
	if err != nil {
		return err
	}
	c, err := agent.New(agent.Config{
		Network: network, Interface: endpoint, Authorize: creds.Authorize, Renew: creds.Renew, Secrets: creds.Secrets,
		Deduplicates: true, // sends the idempotency key, for a proxy in front of the agent
	})
	if err != nil {
		return err
	}
	defer c.Close()

	// The contextId is a UUID like those of the operator, because some agents accept no others.
	e := evidence{messageID: newProbeID(), contextID: uuid.NewString(), canList: agent.CanListTasks(endpoint)}
	credentials := "without credentials"
	if creds.Authorize != nil || ra.Spec.TLS != nil && ra.Spec.TLS.ClientCertSecretRef != nil {
		credentials = "with the credentials that it names"
	}
	t.note("This sends one message twice to the agent of RemoteAgent %s, from this machine, %s:", ra.Name, credentials)
	t.note("  to         %s (%s %s)", screen.Line(egress.PublicURL(endpoint.URL), 200), endpoint.ProtocolBinding,
		endpoint.ProtocolVersion)
	t.note("  message    %s", agent.ProbeText)
	t.note("  messageId  %s", e.messageID)
	t.note("  contextId  %s", e.contextID)
	t.note("The agent may start one or two tasks. The probe tries to cancel them afterwards.")
	if err := t.askConfirmation(ctx, "Send it?"); err != nil {
		return err
	}
	err = t.sendTwice(ctx, c, &e)
	t.cancelTasks(ctx, c, e)
	if err != nil {
		return err
	}
	return t.report(ctx, ra, e)
}

// findEndpoint returns where the operator would send the credentials. If the card must be signed, that is the endpoint
// which the operator verified: a card read here could be forged. The card's retention becomes the default.
func (t *probeCommand) findEndpoint(
	ctx context.Context, network agent.Network, ra *v1alpha1.RemoteAgent,
) (none v1alpha1.AgentInterface, _ error) {
	switch {
	case len(ra.Spec.Interfaces) > 0:
		return ra.Spec.Interfaces[0], nil
	case ra.Spec.Verification == nil:
		ctx, cancel := context.WithTimeout(ctx, t.callTimeout)
		defer cancel()
		card, err := agent.FetchCard(ctx, network, ra, nil)
		if err != nil {
			return none, fmt.Errorf("spec.cardURL of RemoteAgent %s, as seen from this machine: %w", ra.Name, err)
		}
		t.retention = cmp.Or(t.retention, card.Retention)
		return agent.SelectInterface(card, ra)
	case ra.Status.Endpoint == nil, ra.Status.ObservedGeneration != ra.Generation,
		!meta.IsStatusConditionTrue(ra.Status.Conditions, v1alpha1.ConditionReady):
		return none, fmt.Errorf("spec.verification: the operator hasn't verified a card for this spec; "+
			"run kubectl wait --for=condition=Ready -n %s remoteagent/%s", ra.Namespace, ra.Name)
	}
	if d := ra.Status.Deduplication; d != nil && d.Source == v1alpha1.DeduplicationAgentCard && d.Retention != nil {
		t.retention = cmp.Or(t.retention, d.Retention.Duration)
	}
	return *ra.Status.Endpoint, nil
}

// newProbeID returns an id that the agent's owner can recognize as a probe's.
func newProbeID() string { return "probe-" + uuid.NewString() }

// evidence has the agent's responses.
type evidence struct {
	// messageID and contextID were sent. contextID is empty if the agent refused it.
	messageID, contextID string
	// contextRefusal is the agent's refusal of a message with a contextId, which had another messageId.
	contextRefusal *wire.Exchange
	// first and second are the responses to the two copies, poll that to GetTask; zero if the call wasn't made.
	first, second, poll, lookup wire.Exchange
	// canList says that the protocol has ListTasks.
	canList bool
}

// sendTwice collects the evidence. If the agent refuses the message, it tries another one without a contextId.
func (t *probeCommand) sendTwice(ctx context.Context, c *agent.Client, e *evidence) error {
	call := func(f func(context.Context) wire.Exchange) wire.Exchange {
		ctx, cancel := context.WithTimeout(ctx, t.callTimeout)
		defer cancel()
		return f(ctx)
	}
	send := func(ctx context.Context) wire.Exchange { return c.SendProbe(ctx, e.messageID, e.contextID) }
	if e.first = call(send); e.first.Outcome == wire.Refused {
		e.contextRefusal, e.messageID, e.contextID = new(e.first), newProbeID(), ""
		e.first = call(send)
	}
	switch e.first.Outcome {
	case wire.NotSent, wire.WrongEndpoint, wire.Refused, wire.Unauthorized:
		return errors.New("the agent did not take the message: " + describeExchange(e.first))
	}
	e.second = call(send)
	query, task := wire.Query{MessageID: e.messageID, ContextID: e.contextID}, cmp.Or(e.first.Task, e.second.Task)
	if task != nil {
		query.ContextID = cmp.Or(task.ContextID, e.contextID) // the agent may have chosen its own
		e.poll = call(func(ctx context.Context) wire.Exchange { return c.GetTask(ctx, task.ID) })
	}
	if e.canList && (task != nil || query.ContextID != "") {
		_ = wait.ExponentialBackoffWithContext(ctx, probeBackoff, func(context.Context) (bool, error) {
			e.lookup = call(func(ctx context.Context) wire.Exchange { return c.FindTask(ctx, query) })
			return e.lookup.Outcome != wire.Absent, nil
		})
	}
	return ctx.Err()
}

// cancelTasks cancels all known tasks of the probe, also after an interrupt.
func (t *probeCommand) cancelTasks(ctx context.Context, c *agent.Client, e evidence) {
	ids := sets.New[string]()
	for _, ex := range []wire.Exchange{e.first, e.second, e.lookup} {
		ids.Insert(ex.Others...).Insert(ptr.Deref(ex.Task, wire.Task{}).ID)
	}
	if len(ids.Delete("")) == 0 {
		t.note("The agent reported no task for message %s.", e.messageID)
	}
	for _, id := range sets.List(ids) {
		t.note("Task %s was made; %s.", screen.Line(id, 200), t.cancelTask(context.WithoutCancel(ctx), c, id))
	}
}

// cancelTask describes its outcome.
func (t *probeCommand) cancelTask(ctx context.Context, c *agent.Client, id string) string {
	ctx, cancel := context.WithTimeout(ctx, t.callTimeout)
	defer cancel()
	var ex wire.Exchange
	hasEnded := func() bool { return ex.Task != nil && ex.Task.State.Terminal() }
	_ = wait.ExponentialBackoffWithContext(ctx, probeBackoff, func(ctx context.Context) (bool, error) {
		ex = c.CancelTask(ctx, id)
		return hasEnded() || ex.Outcome == wire.Absent || ex.Outcome == wire.Refused, nil
	})
	switch {
	case hasEnded():
		return "ended as " + string(ex.Task.State)
	case ex.Outcome == wire.Absent:
		return "the agent no longer has it"
	case ex.Outcome == wire.Accepted:
		return "the agent is canceling it"
	}
	return "the agent didn't cancel it (" + describeExchange(ex) + "): ask its owner"
}

// report prints the findings, the contract that follows from them, and what to do next.
func (t *probeCommand) report(ctx context.Context, ra *v1alpha1.RemoteAgent, e evidence) error {
	out := t.Out
	if t.format != "" {
		out = t.ErrOut
	}
	row := func(question string, f finding) []string { return []string{question, f.answer, f.why} }
	_, _ = fmt.Fprintln(out, screen.Table([][]string{
		row("deduplicates by messageId", judgeDeduplication(e)), row("keeps the history", judgeHistory(e)),
		row("takes the client's contextId", judgeContext(e)), row("lists the message", judgeLookup(e)),
	}))
	contract := deriveContract(e, ra.Spec.Contract, cmp.Or(t.retention, 10*time.Minute))
	if err := t.proposeContract(ctx, ra, contract); err != nil {
		return err
	}
	_, err := fmt.Fprint(out, t.explainFindings(ra, e))
	return err
}

// deriveContract returns the fields of spec.contract that the evidence decides. Authoritative is the owner's promise,
// which no trial can show or replace.
func deriveContract(e evidence, current v1alpha1.Contract, retention time.Duration) (c v1alpha1.Contract) {
	switch judgeDeduplication(e).answer {
	case yes:
		c.Deduplication = &v1alpha1.Deduplication{Mode: v1alpha1.DeduplicationMessageID}
		c.Deduplication.Retention.Duration = retention
	case no:
		c.Deduplication = &v1alpha1.Deduplication{Mode: v1alpha1.DeduplicationNone}
	}
	switch answer := judgeLookup(e).answer; {
	case answer == yes && current.TaskLookup.Mode != v1alpha1.LookupAuthoritative:
		c.TaskLookup.Mode = v1alpha1.LookupBestEffort
	case answer == no:
		c.TaskLookup.Mode = v1alpha1.LookupNone
	}
	switch judgeContext(e).answer {
	case yes:
		c.ContextID = v1alpha1.ContextIDClient
	case no:
		c.ContextID = v1alpha1.ContextIDServer
	}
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

// explainFindings says what the findings mean, and what to do next.
func (t *probeCommand) explainFindings(ra *v1alpha1.RemoteAgent, e evidence) string {
	command := t.prompt.Command("agent probe", ra)
	record := "Record the findings: " + command + " --apply"
	if t.apply {
		record = "The findings are recorded: " + t.prompt.Command("agent describe", ra)
	}
	recovery := "After a lost response the Delegation may become Unknown, and a person decides."
	if judgeLookup(e).answer == yes {
		recovery = "After a lost response the operator can look the task up instead."
	}
	switch judgeDeduplication(e).answer {
	case yes:
		return fmt.Sprintf("\nSafe to retry in this trial: sending a message again after a lost response starts "+
			"no second task.\nNext: ask the agent's owner how long it remembers a messageId, and record that: "+
			"%s --apply --retention DURATION\n", command)
	case no:
		return fmt.Sprintf("\nNot safe to retry: a second copy of a message runs again. %s\n%s\n"+
			"Next: to make retries safe, put dedup-proxy in front of the agent and probe again.\n", recovery, record)
	default:
		return fmt.Sprintf("\nThis trial doesn't show whether it is safe to retry. %s\n"+
			"Next: ask the agent's owner whether it deduplicates by messageId, or put dedup-proxy in front of it.\n", recovery)
	}
}

// finding is the answer to one question about the agent, with its reason.
type finding struct{ answer, why string }

const yes, no, open = "yes", "no", "open"

func judgeDeduplication(e evidence) finding {
	one, two := e.first.Task, e.second.Task
	switch {
	case one != nil && two != nil && one.ID != two.ID:
		return finding{no, "the second copy made another task"}
	case len(e.lookup.Others) > 0:
		return finding{no, "the agent lists several tasks that have the message"}
	case countInHistory(e.poll, e.messageID) > 1:
		return finding{no, "the one task has the message twice in its history"}
	case one != nil && two != nil && countInHistory(e.poll, e.messageID) == 0:
		return finding{open,
			"both copies returned the same task, and it shows no messageId: the second may have become part of it"}
	case one != nil && two != nil:
		return finding{yes, "both copies returned the same task, one after the other; concurrent copies were not tried"}
	case e.first.Response != nil || e.second.Response != nil:
		return finding{open, "the agent responds without a task, so there are no task ids to compare"}
	case one == nil && two != nil:
		return finding{open, "there was no usable response to the first copy: " + describeExchange(e.first)}
	}
	return finding{open, "the second copy returned no task: " + describeExchange(e.second)}
}

// countInHistory returns how often the task shows the message.
func countInHistory(poll wire.Exchange, messageID string) int {
	n := 0
	for _, id := range ptr.Deref(poll.Task, wire.Task{}).History {
		if id == messageID {
			n++
		}
	}
	return n
}

func judgeHistory(e evidence) finding {
	switch {
	case e.poll.Task == nil:
		return finding{open, "there was no task to read"}
	case countInHistory(e.poll, e.messageID) > 0:
		return finding{yes, "the task's history has the messageId"}
	case len(e.poll.Task.History) == 0:
		return finding{no, "the task shows no history"}
	}
	return finding{no, "the task's history has other messageIds only"}
}

func judgeContext(e evidence) finding {
	task := cmp.Or(e.first.Task, e.second.Task)
	switch {
	case e.contextRefusal != nil && task != nil:
		return finding{no, "the agent took the message only without a contextId: " + describeExchange(*e.contextRefusal)}
	case task == nil || task.ContextID == "":
		return finding{open, "no task shows a contextId"}
	case task.ContextID == e.contextID:
		return finding{yes, "the task has the contextId that was sent"}
	}
	return finding{no, "the task has another contextId than the one that was sent"}
}

func judgeLookup(e evidence) finding {
	switch {
	case !e.canList:
		return finding{no, "the protocol of the endpoint has no ListTasks"}
	case e.lookup.Outcome == wire.Accepted:
		return finding{yes, "ListTasks shows the message"}
	case e.lookup.Outcome == wire.Refused:
		return finding{no, "the agent lists no tasks to this caller: " + describeExchange(e.lookup)}
	case e.lookup.Outcome == wire.Absent:
		return finding{open, "ListTasks did not show the message in time: " + describeExchange(e.lookup)}
	case e.lookup.Outcome == "":
		return finding{open, "there was no task to look for"}
	}
	return finding{open, "the tasks could not be listed: " + describeExchange(e.lookup)}
}

func describeExchange(ex wire.Exchange) string {
	if ex.Detail == "" {
		return ex.Code
	}
	return ex.Code + ", " + agent.CleanLine(ex.Detail)
}
