// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"net/http"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// unpromisedScenarios pin what happens in the situations that no client can survive, and that no random schedule draws.
// Each one names the promises that it breaks.
//
// Time is virtual.
var unpromisedScenarios = map[string]func(*world){
	"wrong contract to deduplicate lets a replay start a second task": func(w *world) {
		a := w.setUp(ordinary)
		w.run(`kubectl patch remoteagent -n platform shared -p '{"spec":{"contract":{"deduplication":{"mode":"MessageID"}}}}'`)
		time.Sleep(discoveryTime)
		a.loseNextResponse()

		a.submitPayment()

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		a.expectTasks("pay", completed, completed)
		w.expectBroken(promiseNoResend, promiseConsent)
	},
	"wrong contract to list every task lets a resend start a second task": func(w *world) {
		a := w.setUp(traits{holdsResponse: true, lookup: v1alpha1.LookupAuthoritative})
		a.submitPayment()
		a.awaitTaskOf("pay")

		a.forgetTasks()

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		a.expectTasks("pay", working, completed)
		w.expectBroken(promiseDone, promiseNoResend, promiseConsent)
	},
	"removed journal makes a completed job Unknown after a restore, and sends nothing": func(w *world) {
		a := w.setUp(ordinary)
		a.submitPayment()
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)

		w.run("kubectl annotate delegation -n books pay %s-", v1alpha1.JournalAnnotation)
		w.crashAnd(restoreWithoutStatus)

		w.expectPhaseAfter(10*time.Minute, "pay", v1alpha1.PhaseUnknown)
		a.expectArrivals(1)
	},
	"moved endpoint lets a rebuild repeat the work at the new agent": func(w *world) {
		a := w.setUp(traits{})
		a.submitPayment()
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		replacement := w.startAgent(platform, "replacement", traits{})

		w.run(`kubectl patch remoteagent -n platform shared -p '{"spec":{"interfaces":[{"url":"http://%s/a2a"}]}}'`, replacement.address)
		w.crashAnd(rebuildFromGit)

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		a.expectTasks("pay", completed)
		replacement.expectTasks("pay", completed)
		w.expectBroken(promiseOwnAgent, promiseConsent)
	},
	"gateway that forwards twice starts a second task that nobody sees at an agent that lists none": func(w *world) {
		a := w.setUp(ordinary)
		a.changeGateway(func(g *gateway) { g.repeats = 1 })

		a.submitPayment()

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		duplicates := w.get(books, "pay").Status.Delivery.Duplicates
		w.expect(len(duplicates) == 0, "the job reports the duplicates %v; want none", duplicates)
		a.expectTasks("pay", completed, completed)
		w.expectBroken(promiseNoResend, promiseConsent)
	},
	"gateway that rejects a forwarded message lets a retry without force repeat the work": func(w *world) {
		a := w.setUp(ordinary)
		a.submitBehindError(http.StatusBadRequest, v1alpha1.ReasonRejected)

		w.run("kubectl delegation retry -n books pay")

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		a.expectTasks("pay", completed, completed)
		w.expectBroken(promiseDone, promiseNoResend)
	},
	"gateway that responds with 429 to a forwarded message causes a second task": func(w *world) {
		a := w.setUp(ordinary)

		a.submitBehindError(http.StatusTooManyRequests, v1alpha1.ReasonCompleted)

		a.expectTasks("pay", completed, completed)
		w.expectBroken(promiseDone, promiseNoResend, promiseConsent)
	},
	"rebuild repeats the work at an agent that has forgotten its task": func(w *world) {
		a := w.setUp(traits{})
		a.submitPayment()
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)

		a.forgetTasks()
		w.crashAnd(rebuildFromGit)

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		a.expectTasks("pay", completed, completed)
		w.expectBroken(promiseNoResend, promiseConsent)
	},
	"restore of a running job fails it at an agent that has forgotten its task, and sends nothing": func(w *world) {
		a := w.setUp(traits{})
		a.submitPayment()
		w.mustAwait(books, "pay", v1alpha1.ReasonWorking)

		a.forgetTasks()
		w.crashAnd(restoreWithStatus)

		w.mustAwait(books, "pay", v1alpha1.ReasonTaskNotFound)
		a.expectArrivals(1)
	},
	"evidence that waits for the store is lost if the agent forgets its task": func(w *world) {
		w.stopStore(3 * time.Minute)
		a := w.setUp(traits{})
		a.submit(books, script{Name: "pay", Work: time.Second, Evidence: textEvidence}, inBucket)
		w.mustAwait(books, "pay", v1alpha1.ReasonResultsNotStored)

		a.forgetTasks()

		w.mustAwait(books, "pay", v1alpha1.ReasonExpectationNotMet)
		a.expectTasks("pay", completed)
		w.expectBroken(promiseTruth)
	},
}
