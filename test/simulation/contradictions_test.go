// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// contradictionScenarios run the job "pay" without an expectation, and with a retry policy.
//
// Time is virtual. The task works for a minute.
func contradictionScenarios() map[string]func(*world) {
	scenarios := mergeScenarios(unprovenScenarios, missingResultScenarios)

	for _, way := range []string{
		"a poll", "a blocking response", "a blocking response without a history", "an outage of the store", "an adoption",
		"a receipt whose task is gone", "a restore", "a restore without the status", "a rebuild",
	} {
		scenarios["declined last call fails a job without an expectation after "+way] = func(w *world) {
			a := completions[way](w, declinedPayment)

			w.expectEnd(books, "pay", 10*time.Minute, v1alpha1.PhaseFailed)
			time.Sleep(2 * time.Minute) // longer than the backoff of spec.retry
			w.expectReason("pay", v1alpha1.ReasonExpectationNotMet)
			a.expectTasks("pay", completed)
		}
	}

	for way, fail := range failures {
		scenarios["failure after an unexpected tool isn't retried after "+way] = func(w *world) {
			s := failedPayment
			s.ExpectsNothing = true

			a := fail(w, s)

			w.expectEnd(books, "pay", 10*time.Minute, v1alpha1.PhaseFailed)
			time.Sleep(2 * time.Minute)
			a.expectTasks("pay", failed)
		}
	}
	return scenarios
}

// declinedPayment reports success although its last call has returned an error.
var declinedPayment = script{Name: "pay", Work: time.Minute, Evidence: nameEvidence, Pretenses: 1, ExpectsNothing: true}

var unprovenScenarios = map[string]func(*world){
	"job that needs the result of a declined payment isn't sent": func(w *world) {
		a := payingAt(traits{})(w, declinedPayment)

		a.submit(books, script{Name: "ship"}, withResultOf("pay"))

		w.mustAwait(books, "ship", v1alpha1.ReasonDependencyFailed)
		a.expectTasks("ship")
	},
	"failure without a call isn't retried if the agent may work outside of calls": func(w *world) {
		a := payingAt(traits{worksOutsideCalls: true})(w, script{Name: "pay", Work: time.Minute, Failures: 1})

		w.expectPhaseAfter(5*time.Minute, "pay", v1alpha1.PhaseFailed)
		w.expectMessage(books, "pay", "contract.reportsAllWork")
		a.expectTasks("pay", failed)
	},
	"failure after a rejection isn't retried even if the job may run twice": func(w *world) {
		a := w.setUp(traits{asksWithForm: true})
		a.submitExpecting(script{Name: "pay", Work: time.Minute, Questions: 1, Failures: 1}, safeToRepeat)
		w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)

		w.answerForm("rejection", "reject")

		w.expectPhaseAfter(5*time.Minute, "pay", v1alpha1.PhaseFailed)
		a.expectTasks("pay", failed)
	},
	"empty task fails a job whose only result was in the lost response": func(w *world) {
		a := w.setUp(traits{holdsResponse: true, hidesResults: true})
		a.loseNextResponse()
		w.disturbFor(2 * time.Minute)

		a.submitPayment()

		w.mustAwait(books, "pay", v1alpha1.ReasonExpectationNotMet)
		w.crashAnd(restoreWithoutStatus)
		w.mustAwait(books, "pay", v1alpha1.ReasonExpectationNotMet)
		w.expectBroken(promiseResults)
	},
	"job whose only result was in its response stays green after a restore without the status": func(w *world) {
		w.setUp(traits{holdsResponse: true, hidesResults: true}).submitPayment()
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)

		w.crashAnd(restoreWithoutStatus)

		w.expectEnd(books, "pay", 10*time.Minute, v1alpha1.PhaseCompleted)
		w.expectSuccess("pay", true)
		w.expectBroken(promiseResults)
	},
}

var missingResultScenarios = map[string]func(*world){
	"job whose result is lost succeeds only by a user's decision": func(w *world) {
		a := w.loseResult()
		w.expectSuccess("pay", false)

		w.run("kubectl delegation resolve -n books pay --done")

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		w.expectSuccess("pay", true)
		a.expectArrivals(1)
	},
	"job whose result is lost stays red after a restore without the status": func(w *world) {
		w.loseResult()

		w.crashAnd(restoreWithoutStatus)

		w.mustAwait(books, "pay", v1alpha1.ReasonResultMissing)
		w.expectSuccess("pay", false)
	},
}

// loseResult lets the agent forget a completed task while the bucket is down.
func (w *world) loseResult() *agent {
	a := failDuringOutage(w, script{Name: "pay", Work: time.Minute})
	a.forgetTasks()
	w.crashAnd(keepCluster)

	w.mustAwait(books, "pay", v1alpha1.ReasonResultMissing)
	return a
}

func (w *world) expectSuccess(name string, want bool) {
	d := w.get(books, name)
	w.expect(record.HasSucceeded(&d.Status) == want, "%s is %s; want its success to be %t", name, describe(d), want)
}
