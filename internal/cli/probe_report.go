// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// report prints the findings, the contract that follows from them, and what to do next.
func (t *probeCommand) report(ctx context.Context, ra *v1alpha1.RemoteAgent, e evidence) error {
	out := t.Out
	if t.isForProgram() {
		out = t.ErrOut
	}

	_, _ = fmt.Fprintln(out, screen.Table([][]string{
		assessDeduplication(e).row("deduplicates by messageId"),
		e.replies.row("deduplicates replies"),
		assessHistory(e).row("keeps the history"),
		assessContext(e).row("takes the client's contextId"),
		assessLookup(e).row("lists the message"),
		assessResponse(e).row("responds before it is done"),
	}))

	promised := promisedRetention(ra)
	contract := deriveContract(e, ra.Spec.Contract, promised > 0, cmp.Or(promised, cautiousRetention))
	if err := t.proposeContract(ctx, ra, contract); err != nil {
		return err
	}

	lines := slices.Concat(t.explainLostResponse(ra, e, contract), adviseSettings(ra, e))
	if !t.apply && contract != (v1alpha1.Contract{}) {
		lines = append(lines, "Record the findings: "+t.repeatCommand(ra)+" --apply")
	}

	_, err := fmt.Fprintf(out, "\n%s\n", strings.Join(lines, "\n"))
	return err
}

func proposesMessageID(c v1alpha1.Contract) bool {
	return c.Deduplication != nil && c.Deduplication.Mode == v1alpha1.DeduplicationMessageID
}

// repeatCommand returns the command that repeats the trial.
func (t *probeCommand) repeatCommand(ra *v1alpha1.RemoteAgent) string {
	if t.questionText != "" {
		return t.prompt.Command("agent probe", ra) + " --text " + state.QuoteForShell(t.questionText)
	}
	return t.prompt.Command("agent probe", ra)
}

// explainLostResponse describes how the operator recovers from a lost response, and how to improve that.
func (t *probeCommand) explainLostResponse(ra *v1alpha1.RemoteAgent, e evidence, c v1alpha1.Contract) []string {
	recovery := "After a lost response the operator asks you: the job becomes Unknown."
	if assessLookup(e).answer == yes {
		recovery = "After a lost response the operator tries to look the task up, and asks you if that fails."
	}

	remedy := "put dedup-proxy in front of the agent, if you host it, and probe again. See " + docsURL + "dedup-proxy.md"
	if ra.Status.Endpoint.ProtocolBinding == string(a2a.TransportProtocolGRPC) {
		remedy = "add the pkg/idempotency library to the agent. dedup-proxy doesn't speak gRPC."
	}

	const safe = "The agent deduplicated in this trial, so the operator can resend after a lost response."
	recordPromise := t.prompt.Command("agent set", ra) + " --deduplicates-for DURATION"
	askRetention := "Next: ask the agent's owner how long it remembers a messageId, and record that: " + recordPromise

	first := assessDeduplication(e).answer
	switch {
	case first == no:
		return []string{"The agent doesn't deduplicate: resending a message repeats the work. " + recovery,
			"Next: to let the operator resend, " + remedy}
	case first == unclear:
		return []string{"This trial doesn't show whether the agent deduplicates. " + recovery,
			"Next: ask the agent's owner whether it deduplicates by messageId, or " + remedy}
	case e.replies.answer == no:
		return []string{"The agent deduplicates first messages, but a resent reply could answer " +
			"its next question. " + recovery, "Next: to let the operator resend, " + remedy}
	case e.replies.answer == yes:
		return []string{safe, askRetention}
	case proposesMessageID(c):
		return []string{safe + " For replies, the operator relies on the card or the contract.", askRetention}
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

	if assessResponse(e).answer == no {
		lines = append(lines, adviseResponseTime(ra))
	}
	return lines
}

// adviseResponseTime tells how long the work may take at an agent that responds only when it is done.
func adviseResponseTime(ra *v1alpha1.RemoteAgent) string {
	attemptTimeout := ra.EffectiveDelivery().AttemptTimeout.Duration

	if timeout := ra.ResponseTimeout(); timeout > 0 {
		return fmt.Sprintf("The operator waits up to %s for a response, unless the agent deduplicates or "+
			"spec.delivery.attemptTimeout is set. A manager that stops waits only %s.", timeout, attemptTimeout)
	}

	return fmt.Sprintf("The operator waits %s for a response. If the agent's work can take longer, "+
		"raise spec.delivery.attemptTimeout.", attemptTimeout)
}
