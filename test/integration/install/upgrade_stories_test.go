// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// story is the life of one job across an upgrade.
type story struct {
	name string
	// script is for the payer.
	script string
	// agent is the RemoteAgent. The default neither lists its tasks nor deduplicates.
	agent string
	// spec has further lines of the job's spec.
	spec []string
	// serverSide is true if the manifest is applied that way.
	serverSide bool
	// isBrief is true if the job stays in its state for only half a minute, so that it has to begin last.
	isBrief bool

	// before leads up to the upgrade, whileDown happens before the new manager starts, and after leads to the end.
	before, whileDown, after []step
}

type step func(*player)

const (
	expectsPay = "expect: {tools: [{name: pay, response: {state: paid}}]}"
	retrySoon  = "retry: {limit: 1, backoff: 1s}"
	retryLater = "retry: {limit: 1, backoff: 30s}"
	// repeatable is spelled as the version demands that applies it.
	repeatable = "safeToRepeat: true"
)

// finishedStories have ended before the upgrade. Nothing may change their outcome, or reach the agent.
var finishedStories = append(otherwiseJudgedStories(), []story{
	{name: "completed", script: "pay", before: steps(ends)},
	{name: "completed-as-expected", script: "pay", spec: lines(expectsPay), before: steps(ends), serverSide: true},
	{name: "large-result", script: "big", before: steps(ends), after: steps(hasLargeResult)},
	{name: "direct", script: "direct", before: steps(ends)},
	{name: "direct-unmet", script: "direct", spec: lines("expect: {text: Paid}"), before: steps(ends)},
	{name: "unmet", spec: lines(expectsPay), before: steps(ends), after: steps(needsForce)},
	{name: "failed", script: "fail", before: steps(ends)},
	{name: "failed-before-work", script: "fail", spec: lines(expectsPay), before: steps(ends)},
	{name: "failed-after-work", script: "pay fail", spec: lines(expectsPay), before: steps(ends), after: steps(needsForce)},
	{name: "failed-after-error", script: "error fail", spec: lines(expectsPay), before: steps(ends), after: steps(needsForce)},
	{name: "rejected", script: "ask", spec: lines(expectsPay), before: steps(asks, run("reply --reject"), ends)},
	{
		name: "rejected-after-work", script: "error ask", spec: lines(expectsPay),
		before: steps(asks, run("reply --reject"), ends),
		after:  steps(refused("resolve --done --as=editor", "approve verb")),
	},
	{name: "canceled", script: "run", before: steps(works, run("cancel"), ends)},
	{name: "abandoned", script: "pay lose", before: steps(isUnknown, run("resolve --abandon"), ends), after: steps(needsForce)},
	{name: "marked-as-done", script: "pay lose", before: steps(isUnknown, run("resolve --done"), ends)},

	{name: "deleted", script: "pay", before: steps(ends, deleted), after: steps(applied, ends, deleted, applied)},
	{name: "deleted-and-forgotten", script: "pay", before: steps(ends, deleted, forgotten), after: steps(applied)},
	{name: "deleted-at-shared-agent", script: "pay", agent: "shared", before: steps(ends, deleted), after: steps(applied)},
	{name: "deleted-after-work", script: "pay fail", spec: lines(expectsPay), before: steps(ends, deleted), after: steps(applied)},
	{name: "known-to-the-agent", script: "pay", agent: "listing", before: steps(ends, deleted, receiptLost), after: steps(applied)},
	{name: "known-to-the-proxy", script: "pay", agent: "proxied", before: steps(ends, deleted, receiptLost), after: steps(applied)},

	{name: "restored", script: "pay", agent: "listing", spec: lines(expectsPay), before: steps(ends), whileDown: steps(statusLost)},
	{name: "restored-unmet", script: "direct", spec: lines("expect: {text: Paid}"), before: steps(ends), whileDown: steps(statusLost)},
}...)

// otherwiseJudgedStories have ended in a way that today's rules would judge otherwise, or would retry.
func otherwiseJudgedStories() []story {
	var all []story
	for _, s := range []story{
		{name: "declined", script: "error", before: steps(ends)},
		{name: "unapproved", script: "ask", before: steps(asks, run("reply --reject"), ends)},
		{name: "silent", script: "silent", before: steps(ends)},
		{name: "oversized", script: "huge", before: steps(ends)},
		{name: "refused", script: "refused", before: steps(ends)},
		{name: "unread", script: "read", spec: lines(retrySoon, repeatable), before: steps(ends)},
		{name: "read-and-failed", script: "read fail", spec: lines(retrySoon), before: steps(ends)},
	} {
		s.agent = "listing"

		redone := s
		redone.name += "-and-deleted"
		redone.before = slices.Concat(s.before, steps(deleted))
		redone.after = steps(applied, ends, deleted, applied)

		lost := s
		lost.name += "-and-forgotten"
		lost.before = slices.Concat(s.before, steps(deleted, forgotten))
		lost.after = redone.after

		restored := s
		restored.name += "-and-restored"
		restored.after = steps(hasOutcomeInJournal, statusLost)

		all = append(all, s, redone, lost, restored)
	}
	return all
}

// unfinishedStories continue after the upgrade. Each has to end like its twin, which only the new version has handled.
var unfinishedStories = []story{
	{name: "suspended", script: "pay", spec: lines("suspend: true"), before: steps(isSuspended), after: steps(suspend(false))},
	{name: "running", script: "pay run", spec: lines(expectsPay), before: steps(works), after: steps(completes)},
	{name: "running-with-push", script: "pay run", agent: "pushing", before: steps(works), after: steps(pushes)},
	{name: "running-and-canceled", script: "run", before: steps(works), after: steps(run("cancel"))},
	{name: "running-and-lost", script: "run", spec: lines(retrySoon, repeatable), before: steps(works), whileDown: steps(forgotten)},
	{name: "asking", script: "ask", spec: lines(expectsPay), before: steps(asks), after: steps(run("reply --approve"))},
	{name: "asking-in-vain", script: "ask", before: steps(asks), after: steps(run("reply --reject"))},
	{name: "running-in-vain", script: "error run", before: steps(works), after: steps(completes)},
	{name: "judged-anew", script: "refused", agent: "listing", before: steps(ends), whileDown: steps(statusLost)},
	{name: "unknown", script: "pay lose", before: steps(isUnknown), after: steps(run("resolve --resend"))},
	{name: "retried", script: "pay fail", spec: lines(expectsPay), before: steps(ends), after: steps(run("retry --force"), isRetried)},
	{name: "overruled", spec: lines(expectsPay), before: steps(ends), after: steps(run("resolve --done --as=editor"), succeeds)},
	{
		name: "forced-and-unsent", script: "pay lose",
		before: steps(
			isUnknown, run("resolve --abandon"), ends, deleted,
			applied, ends, suspend(true), run("retry --force"), isSuspended,
		),
		after: steps(suspend(false)),
	},

	{name: "retry-due", script: "fail", spec: lines(retryLater, repeatable), before: steps(awaitsRetry), isBrief: true, serverSide: true},
	{name: "retry-due-before-work", script: "fail", spec: lines(retryLater, expectsPay), before: steps(awaitsRetry), isBrief: true},
	{
		name: "retry-due-after-work", script: "pay fail", spec: lines(retryLater, expectsPay, repeatable),
		before: steps(awaitsRetry), isBrief: true,
	},
	{name: "retry-due-after-error", script: "error fail", spec: lines(retryLater, expectsPay), before: steps(hasFailedTask), isBrief: true},
	{name: "retry-due-unexpected", script: "pay fail", spec: lines(retryLater), before: steps(hasFailedTask), isBrief: true},
	{name: "in-flight", script: "pay hold", agent: "listing", before: steps(arrives), isBrief: true},
	{name: "in-flight-at-the-proxy", script: "pay hold", agent: "proxied", before: steps(arrives), isBrief: true},
	{name: "in-flight-and-repeatable", script: "hold", spec: lines(repeatable), before: steps(arrives), isBrief: true},
}

func steps(all ...step) []step     { return all }
func lines(all ...string) []string { return all }

// The steps that wait.

func ends(p *player) {
	d := p.Await(p.name, "to end", func(d *v1alpha1.Delegation) bool { return d.Status.Phase.Finished() })
	p.outcome = outcomeOf(d)
}

func works(p *player)       { p.AwaitPhase(p.name, v1alpha1.PhaseWorking) }
func asks(p *player)        { p.AwaitQuestion(p.name, 1) }
func isUnknown(p *player)   { p.AwaitPhase(p.name, v1alpha1.PhaseUnknown) }
func isSuspended(p *player) { p.AwaitReason(p.name, v1alpha1.ReasonSuspended) }
func awaitsRetry(p *player) { p.AwaitReason(p.name, v1alpha1.ReasonRetrying) }

func hasOutcomeInJournal(p *player) {
	p.Await(p.name, "to have its outcome in its journal", func(d *v1alpha1.Delegation) bool { return !record.LacksOutcome(d) })
}

func succeeds(p *player) {
	p.Await(p.name, "to succeed", func(d *v1alpha1.Delegation) bool { return d.Status.Phase == v1alpha1.PhaseCompleted })
}

func hasFailedTask(p *player) {
	p.Await(p.name, "to have a failed task", func(d *v1alpha1.Delegation) bool { return d.Status.State == v1alpha1.TaskStateFailed })
}

func isRetried(p *player) {
	p.Await(p.name, "to be retried", func(d *v1alpha1.Delegation) bool { return d.Status.Delivery.Retry > 0 })
}

func arrives(p *player) {
	harness.Eventually(p.t, harness.Patience, "the message to arrive", func(context.Context) (bool, string) {
		return p.payer.entry(p.name).Starts > 0, harness.Describe(p.Get(p.name))
	})
}

// The steps of a user.

// run runs a command of the plugin for the job.
func run(command string) step {
	return func(p *player) {
		if out, err := p.plugin(command); err != nil {
			p.t.Fatalf("%s: %v\n%s", command, err, out)
		}
	}
}

func refused(command, remedy string) step {
	return func(p *player) {
		if out, err := p.plugin(command); err == nil || !strings.Contains(out, remedy) {
			p.t.Errorf("%s: got the error %v and the output %q, want a refusal with %q", command, err, out, remedy)
		}
	}
}

func needsForce(p *player) { refused("retry", "--force")(p) }

func suspend(value bool) step {
	return func(p *player) { p.Patch(p.name, fmt.Sprintf(`{"spec": {"suspend": %t}}`, value)) }
}

func applied(p *player) {
	p.Kubectl("apply", "--filename", p.manifestPath(), fmt.Sprint("--server-side=", p.serverSide))
}

func deleted(p *player) { p.Kubectl("delete", "delegation", p.name) }

func receiptLost(p *player) {
	name := p.Kubectl("get", "delegationreceipts", "--output", `jsonpath={.items[?(@.spec.messageId=="`+p.name+`")].metadata.name}`)
	p.Kubectl("delete", "delegationreceipt", name)
}

// statusLost restores the job from a backup without statuses.
func statusLost(p *player) {
	backup := p.Get(p.name)
	p.Patch(p.name, `{"metadata": {"finalizers": null}}`)
	deleted(p)

	p.Restore([]v1alpha1.Delegation{*backup}, false)
}

func hasLargeResult(p *player) {
	result := p.Plugin("", "result", p.name).Stdout
	assert.Equal(p.t, "the lines of the result", strings.Count(result, "Zürich, paid\n"), 100_000)
}

// The steps of the agent.

func completes(p *player) { p.payer.complete(p.name) }
func forgotten(p *player) { p.payer.forget(p.name) }

func pushes(p *player) {
	config := p.payer.complete(p.name)
	request, err := http.NewRequestWithContext(p.t.Context(), http.MethodPost, config.URL, strings.NewReader("{}"))
	must(p.t, err)
	request.Header.Set("A2A-Notification-Token", config.Token)

	response, err := http.DefaultClient.Do(request)
	must(p.t, err)
	must(p.t, response.Body.Close())

	// Formats 1 and 2 had another token. A poll then shows the task's end.
	hasOldToken := response.StatusCode == http.StatusUnauthorized && p.op.installed.predatesFormat3()
	if response.StatusCode >= http.StatusBadRequest && !hasOldToken {
		p.t.Errorf("the manager refuses the push: %s", response.Status)
	}
}
