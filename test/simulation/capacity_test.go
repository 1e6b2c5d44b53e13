// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"fmt"
	"net/http"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// capacityScenarios show that an agent's limits hold, and that its capacity doesn't stay unused.
//
// Time is virtual. A job in doubt counts against the task limit for a minute.
var capacityScenarios = map[string]func(*world){
	"a batch fills maxActiveTasks, and doesn't exceed it":    fillsTaskLimit(traits{}, func(*world) {}),
	"maxActiveTasks holds at a blocking agent":               fillsTaskLimit(onlyResponds, func(*world) {}),
	"maxActiveTasks holds across a crash":                    fillsTaskLimit(traits{}, func(w *world) { w.crashAnd(keepCluster) }),
	"maxActiveTasks holds across a rollout":                  fillsTaskLimit(traits{}, func(w *world) { w.restartManager() }),
	"maxActiveTasks holds across a rollout during the sends": fillsTaskLimit(onlyResponds, func(w *world) { w.restartManager() }),
	"open send keeps its place in maxInFlight although another manager has found its task": func(w *world) {
		a := w.setUp(traits{holdsResponse: true, limits: v1alpha1.Delivery{MaxInFlight: 1}})
		a.submit(books, script{Name: "slow", Work: 4 * time.Minute})
		a.awaitTaskOf("slow")
		rival := w.startManager()
		w.mustAwait(books, "slow", v1alpha1.ReasonWorking)
		rival.terminate()

		a.submit(books, script{Name: "next", Work: time.Second})

		time.Sleep(time.Minute)
		w.expectReason("next", v1alpha1.ReasonQueued)
		w.mustAwait(books, "slow", v1alpha1.ReasonCompleted)
		w.expectWithinSeconds("next", v1alpha1.ReasonCompleted)
	},
	"job that is Unknown gives its place to the next one": func(w *world) {
		a := w.setUp(traits{lookup: v1alpha1.LookupNone, limits: limitTo(1)})
		a.loseNextResponse()
		a.submit(books, script{Name: "lost", Work: time.Second})
		a.awaitTaskOf("lost")
		a.submit(books, script{Name: "next", Work: time.Second})

		w.mustAwait(books, "lost", v1alpha1.ReasonOutcomeUnknown)

		w.expectEnd(books, "next", doubtCountsFor+10*time.Second, v1alpha1.PhaseCompleted)
	},
	"job whose polls keep failing gives its place to the next one": func(w *world) {
		a := w.setUp(traits{reportsLostAsInternal: true, limits: limitTo(1)})
		a.submit(books, script{Name: "lost", Work: time.Hour})
		w.mustAwait(books, "lost", v1alpha1.ReasonWorking)
		a.submit(books, script{Name: "next", Work: time.Second})

		a.forgetTasks()

		w.mustAwait(books, "lost", v1alpha1.ReasonAgentError)
		w.expectWithinSeconds("next", v1alpha1.ReasonCompleted)
	},
	"jobs that wait out an outage start within a minute of its end": func(w *world) {
		a := w.setUp(traits{limits: limitTo(2)})
		a.stopGateway(http.StatusServiceUnavailable, 5*time.Minute)
		a.submitBatch(books, 4, script{Name: "pay", Work: 2 * time.Minute})

		time.Sleep(5*time.Minute + time.Minute)

		a.expectOpenTasks(2)
	},
	"jobs, replies and cancels of several namespaces stay within a declared rate limit": func(w *world) {
		a := w.setUp(withDeclaredRate(30, traits{}))
		a.awaitQuestion()
		for _, namespace := range namespaces {
			a.submitBatch(namespace, 4, script{Name: namespace, Work: 2 * time.Minute})
		}
		time.Sleep(time.Minute) // most tasks begin

		w.answerQuestionOf("pay")
		w.run("kubectl delegation cancel -n travel -l batch=travel")
		w.restartManager()

		time.Sleep(5 * time.Minute) // all tasks end
		a.expectOpenTasks(0)
		a.expectNoThrottling()
	},
}

// fillsTaskLimit runs six jobs of a minute at a limit of two tasks. An event comes during the first two.
func fillsTaskLimit(kind traits, event func(*world)) func(*world) {
	kind.limits = limitTo(2)

	return func(w *world) {
		a := w.setUp(kind)
		a.submitBatch(books, 6, script{Name: "pay", Work: time.Minute})
		time.Sleep(30 * time.Second)

		event(w)

		time.Sleep(3 * time.Minute) // the rest of three rounds, and ten seconds for each
		for i := range 6 {
			w.expectPhase(fmt.Sprintf("pay-%02d", i), v1alpha1.PhaseCompleted)
		}
		a.expectPeakTasks(2)
	}
}
