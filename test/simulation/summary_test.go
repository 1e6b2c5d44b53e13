// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"slices"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// summaryScenarios check what a job tells the user while its question is being answered.
//
// Time is virtual.
var summaryScenarios = map[string]func(*world){
	"job doesn't ask for a reply while one is in flight": func(w *world) {
		w.setUp(traits{holdsResponse: true}).submit(books, script{Name: "pay", Work: time.Minute, Questions: 1})
		w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)
		question := w.get(books, "pay").Status.Question
		w.expectSummary("pay", question)

		w.run("kubectl delegation reply -n books pay '%s'", replyTo(question))
		w.expectSummary("pay", "waiting for the outcome of reply pay-reply-1")

		advice := w.findAdvice(w.get(books, "pay"))
		w.expect(len(advice) == 0, "the job suggests %q; want no command", advice)
	},
	"job asks for a reply again as soon as one is refused": func(w *world) {
		w.setUp(traits{}).submit(books, script{Name: "pay", Work: time.Second, Questions: 1})
		w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)
		time.Sleep(10 * time.Minute) // polls are rare by now

		w.run("kubectl delegation reply -n books pay %s", invalidReply)
		w.mustAwait(books, "pay-reply-1", v1alpha1.ReasonRejected)
		w.expectSummary("pay", w.get(books, "pay").Status.Question)
		w.expectMessage(books, "pay", "To reply")
	},
}

// checkSummary checks that the status has no command, and that it explains every wait and every problem.
func (h *history) checkSummary(j *job, d *v1alpha1.Delegation) {
	summary := d.Status.Summary
	selfEvident := []v1alpha1.Reason{"", v1alpha1.ReasonWorking, v1alpha1.ReasonCompleted, v1alpha1.ReasonCanceled}

	if summary == "" && !slices.Contains(selfEvident, d.Status.Reason()) && !isStopped(d) {
		h.violate(promiseTruth, "%s is %s, and lacks a summary", j, describe(d))
	}
	if strings.Contains(summary, "kubectl") {
		h.violate(promiseTruth, "the summary of %s has a command: %s", j, summary)
	}
	if message := d.Status.Message(); strings.Contains(message, "kubectl ") {
		h.violate(promiseNoCommand, "the condition of %s has a command: %s", j, message)
	}
}

// expectSummary waits up to a second for a summary. It looks often, because the next poll may replace the summary.
func (w *world) expectSummary(name, want string) {
	deadline := time.Now().Add(time.Second)
	for w.get(books, name).Status.Summary != want && time.Now().Before(deadline) {
		time.Sleep(time.Millisecond)
	}

	got := w.get(books, name).Status.Summary
	w.expect(got == want, "the summary of %s is %q; want %q", name, got, want)
}
