// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// replicaScenarios cover spec.delivery.returnImmediately, which is for agents whose replicas share no tasks.
var replicaScenarios = map[string]func(*world){
	"returnImmediately false gets the results from replicas that share no tasks": func(w *world) {
		a := w.setUp(traits{sharesNoTasks: true, limits: v1alpha1.Delivery{ReturnImmediately: new(false)}})

		a.submitBatch(books, 6, script{Name: "report", Work: 7 * time.Minute})

		w.expectPhaseAfter(15*time.Minute, "report-05", v1alpha1.PhaseCompleted)
		a.expectArrivals(6)
	},
	"job whose task is lost names returnImmediately": func(w *world) {
		a := w.setUp(ordinary)
		a.submit(books, script{Name: "pay", Work: time.Hour})
		w.mustAwait(books, "pay", v1alpha1.ReasonWorking)

		a.forgetTasks()

		w.mustAwait(books, "pay", v1alpha1.ReasonTaskNotFound)
		w.expectMessage(books, "pay", "spec.delivery.returnImmediately: false")
	},
	"replay after a change of returnImmediately starts no second task": func(w *world) {
		a := w.setUp(traits{deduplicates: true, lookup: v1alpha1.LookupNone, limits: v1alpha1.Delivery{ReturnImmediately: new(false)}})
		a.submit(books, script{Name: "pay", Work: 20 * time.Minute})
		w.expectPhaseAfter(time.Minute, "pay", v1alpha1.PhaseSending)

		w.run(`kubectl patch remoteagent -n platform shared -p '{"spec":{"delivery":{"returnImmediately":true}}}'`)

		w.expectPhaseAfter(defaultAttemptTimeout, "pay", v1alpha1.PhaseWorking)
		a.expectArrivals(2)
		a.expectStartedTasks(1)
	},
}
