// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"net/http"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// errorScenarios answer a message with an error. They use the default timeouts.
//
// Time is virtual. An error within ten seconds is quick, and ends the attempt. The operator then waits for the
// consistencyDelay of one minute before it asks a user. An automatic resend waits for the attemptTimeout of five
// minutes.
var errorScenarios = map[string]func(*world){
	"quick error lets a user resend after a minute, even across a crash": func(w *world) {
		manager := w.startManager()
		a := w.startSharedAgent(traits{holdsResponse: true})
		a.refuseMessages(http.StatusInternalServerError, 30*time.Second)
		a.submit(books, script{Name: "pay", Work: 2 * time.Minute})
		w.mustAwait(books, "pay", v1alpha1.ReasonRecovering)

		manager.crash()
		w.startManager()
		w.expectPhaseAfter(defaultConsistencyDelay+10*time.Second, "pay", v1alpha1.PhaseUnknown)

		w.run("kubectl delegation resolve -n books pay --resend")
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		a.expectTasks("pay", completed)
	},
	"late resend that fails too needs a decision, and no correction": func(w *world) {
		a := w.setUp(traits{holdsResponse: true})
		a.refuseMessages(http.StatusInternalServerError, 20*time.Minute)
		a.submit(books, script{Name: "pay", Work: 2 * time.Minute})
		w.mustAwait(books, "pay", v1alpha1.ReasonOutcomeUnknown)
		time.Sleep(6 * time.Minute)

		w.run("kubectl delegation resolve -n books pay --resend --wait=false")
		time.Sleep(15 * time.Second)

		w.expectReason("pay", v1alpha1.ReasonRecovering)
		w.mustAwait(books, "pay", v1alpha1.ReasonOutcomeUnknown)
	},
	"quick error of a gateway doesn't hide a task that appears later": func(w *world) {
		a := w.setUp(traits{holdsResponse: true, storesLate: true})
		a.submitBehindError(http.StatusBadGateway, v1alpha1.ReasonRecovering)

		w.expectPhaseAfter(defaultConsistencyDelay+30*time.Second, "pay", v1alpha1.PhaseUnknown)
		w.expectPhaseAfter(2*time.Minute, "pay", v1alpha1.PhaseCompleted) // the task appears when it ends, after three minutes
	},
	"quick error doesn't hasten an automatic resend": func(w *world) {
		a := w.setUp(traits{holdsResponse: true, storesLate: true, lookup: v1alpha1.LookupAuthoritative})
		a.submitBehindError(http.StatusBadGateway, v1alpha1.ReasonRecovering)

		w.expectPhaseAfter(defaultConsistencyDelay+30*time.Second, "pay", v1alpha1.PhaseSending)
		w.expectPhaseAfter(2*time.Minute, "pay", v1alpha1.PhaseCompleted) // the task appears when it ends, after three minutes
		a.expectTasks("pay", completed)
	},
	"retry of a message that a gateway has rejected finds its task": func(w *world) {
		a := w.setUp(traits{holdsResponse: true})
		time.Sleep(time.Minute) // a job from before the manager's start would be looked up anyway
		a.submitBehindError(http.StatusBadRequest, v1alpha1.ReasonRejected)

		w.run("kubectl delegation retry -n books pay")
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		a.expectTasks("pay", completed)
		w.expectBroken(promiseDone) // until the retry
	},
	"a 429 after the work doesn't repeat it at an agent that lists its tasks": func(w *world) {
		a := w.setUp(traits{})

		a.submitBehindError(http.StatusTooManyRequests, v1alpha1.ReasonCompleted)

		a.expectTasks("pay", completed)
		w.expectBroken(promiseDone) // until the lookup
	},
}

// submitBehindError starts three minutes of work, to which the gateway immediately responds with an HTTP status.
func (a *agent) submitBehindError(status int, awaited v1alpha1.Reason) {
	a.w.disturbFor(time.Minute)
	a.changeGateway(func(g *gateway) { g.replacesResponse = status })
	a.submit(books, script{Name: "pay", Work: 3 * time.Minute})
	a.w.mustAwait(books, "pay", awaited)
}
