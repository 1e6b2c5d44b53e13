// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"cmp"
	"fmt"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// Verdict combines what the agent did in a trial with what the operator assumes about it.
type Verdict struct {
	evidence
	agent    *v1alpha1.RemoteAgent
	settings recoverySettings
	proposal v1alpha1.Contract
}

// Verdict returns the verdict on a trial that has run without an error.
func (t *Trial) Verdict() *Verdict {
	proposal := deriveContract(t.evidence, t.agent.Spec.Contract, promisedRetention(t.agent) > 0)
	return newVerdict(t.agent, t.evidence, proposal)
}

func newVerdict(ra *v1alpha1.RemoteAgent, e evidence, proposal v1alpha1.Contract) *Verdict {
	defaults := recoverySettings{resends: promisedRetention(ra) > 0, lookup: v1alpha1.LookupBestEffort}
	return &Verdict{evidence: e, agent: ra, settings: defaults.with(ra.Spec.Contract), proposal: proposal}
}

// Summary tells what happens after a lost response, why, and what to do next. The commands that it suggests repeat
// questionText, the trial's --text.
func (v *Verdict) Summary(prompt state.Prompt, questionText string) string {
	return fmt.Sprintf("After a lost response, %s.\n%s\nNext: %s",
		v.recovery(), v.reason(), v.nextStep(prompt, questionText))
}

// recovery describes what happens after a lost response.
func (v *Verdict) recovery() string {
	switch {
	case v.settings.resends && v.repeatsWork():
		return "the operator sends the message again, but this agent may repeat the work"
	case v.settings.resends:
		return "the operator sends the message again, and relies on the agent to deduplicate it"
	case v.recoversByContext():
		return "the operator tries to find the task by its context, and asks you if that fails"
	case v.trustsIncompleteListing():
		return "the operator may miss the task and resend the message, which may repeat the work"
	case v.settings.lookup == v1alpha1.LookupNone, assessLookup(v.evidence).answer == no:
		return "the operator asks you: the job becomes Unknown"
	case v.settings.lookup == v1alpha1.LookupAuthoritative:
		return "the operator looks the task up, and sends the message again if there is none"
	}
	return "the operator tries to look the task up, and asks you if that fails"
}

// recoversByContext is true if the operator follows the only task in a job's own context.
func (v *Verdict) recoversByContext() bool {
	ownsContexts := !v.settings.serverContexts && !v.agent.IsShared()
	return ownsContexts && v.settings.lookup != v1alpha1.LookupNone && v.isFoundByContext()
}

// trustsIncompleteListing is true if the lookup counts as authoritative, although it has missed the probe's message.
// The operator never resends after a lookup that it knows to be partial.
func (v *Verdict) trustsIncompleteListing() bool {
	return v.settings.lookup == v1alpha1.LookupAuthoritative && v.lookup.Outcome == wire.Absent && !v.lookup.IsPartial()
}

// reason describes what the trial has shown about deduplication.
func (v *Verdict) reason() string {
	first := assessDeduplication(v.evidence).answer

	switch {
	case first == no:
		return "The agent doesn't deduplicate: resending a message repeats the work."
	case first == unclear:
		return "This trial doesn't show whether the agent deduplicates."
	case v.replies.answer == no:
		return "The agent deduplicates first messages, but a replayed reply could answer its next question."
	case v.replies.answer == unclear:
		return "The agent deduplicates first messages. This trial doesn't show that for replies."
	}
	return "The agent deduplicated in this trial."
}

// nextStep returns the most urgent thing to do. questionText is the trial's --text.
func (v *Verdict) nextStep(prompt state.Prompt, questionText string) string {
	probe := prompt.Command("agent probe", v.agent)
	if questionText != "" {
		probe += " --text " + state.QuoteForShell(questionText)
	}
	recordPromise := prompt.Command("agent set", v.agent) + " --deduplicates-for DURATION"

	switch {
	case v.settings.with(v.proposal) != v.settings:
		return "record the findings: " + probe + " --apply"
	case v.trustsIncompleteListing():
		return "set spec.contract.taskLookup.mode to BestEffort, unless the agent's owner confirms that tasks are " +
			"only listed late."
	case v.repeatsWork():
		return "to let the operator replay, " + adviseDeduplication(v.agent)
	case isPromisedByCard(v.agent):
		return "send a job. The contract needs no change, because the card promises deduplication."
	case v.agent.Spec.Contract.Deduplication != nil && !v.settings.resends:
		return "if the agent now deduplicates, remove spec.contract.deduplication, which overrides its card, and probe again."
	case v.respondsWithoutTask() && !v.settings.resends:
		return "to let the operator replay, " + adviseDeduplication(v.agent)
	case assessDeduplication(v.evidence).answer == unclear:
		return "ask the agent's owner whether it deduplicates by messageId. If so, record that: " + recordPromise
	case v.settings.resends:
		return "send a job. The contract needs no change."
	case v.replies.answer == yes:
		return "if you have just added dedup-proxy, change nothing: its card is read within ten minutes. Otherwise ask " +
			"the agent's owner how long it remembers a messageId, and record that: " + recordPromise
	case questionText == "":
		return "test replies, with a harmless message that makes the agent ask twice in plain text: " + probe + " --text TEXT"
	}
	return "if the agent never asks, or its owner promises to deduplicate replies too, record how long it remembers " +
		"a messageId: " + recordPromise
}

// adviseDeduplication tells how to make an agent deduplicate.
func adviseDeduplication(ra *v1alpha1.RemoteAgent) string {
	if ra.Status.Endpoint.ProtocolBinding == string(a2a.TransportProtocolGRPC) {
		return "add the pkg/idempotency library to the agent. dedup-proxy doesn't speak gRPC."
	}
	return "put dedup-proxy in front of the agent, if you host it. See " + screen.DocsURL + "dedup-proxy.md"
}

// recoverySettings are the settings of a RemoteAgent that decide what the operator does after a lost response.
type recoverySettings struct {
	resends        bool
	lookup         v1alpha1.LookupMode
	serverContexts bool
}

// with returns the settings after the fields of a contract are recorded.
func (s recoverySettings) with(c v1alpha1.Contract) recoverySettings {
	if c.Deduplication != nil {
		s.resends = c.Deduplication.Mode == v1alpha1.DeduplicationMessageID
	}
	if c.ContextID != "" {
		s.serverContexts = c.ContextID == v1alpha1.ContextIDServer
	}
	s.lookup = cmp.Or(c.TaskLookup.Mode, s.lookup)

	return s
}
