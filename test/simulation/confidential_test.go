// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// confidentialScenarios create a job that may repeat the hidden result of another.
var confidentialScenarios = map[string]func(*world){
	"a job that reads a Bucket job stalls until it has a store":        stallsWithoutStore(withResultOf("pay")),
	"a job that refines a Bucket job stalls until it has a store":      stallsWithoutStore(refining("pay")),
	"a job in the context of a Bucket job stalls until it has a store": stallsWithoutStore(inContext("payroll")),
	"a job in that context stays stalled after the Bucket job is deleted": func(w *world) {
		a := w.setUp(traits{})
		a.submitHiddenPayment()
		a.submit(books, script{Name: "report", Work: time.Second}, inContext("payroll"))
		w.mustAwait(books, "report", v1alpha1.ReasonInvalidSpec)

		w.expect(w.deleteAndWait(books, "pay"), "the deletion of the job doesn't end")
		w.crashAnd(keepCluster)

		w.expectPhaseAfter(5*time.Minute, "report", v1alpha1.PhasePending)
		w.run(`kubectl patch delegation -n books report -p '{"spec":{"output":{"store":"None"}}}'`)
		w.mustAwait(books, "report", v1alpha1.ReasonCompleted)
	},
}

func stallsWithoutStore(dependency option) func(*world) {
	return func(w *world) {
		a := w.setUp(traits{})
		a.submitHiddenPayment()

		a.submit(books, script{Name: "report", Work: time.Second}, dependency)

		w.mustAwait(books, "report", v1alpha1.ReasonInvalidSpec)
		w.expectMessage(books, "report", "Set spec.output.store of report to Bucket")
		a.expectArrivals(1)

		w.run("%s", strings.Replace(w.suggestedStep(w.get(books, "report")).Command, "STORE", "Bucket", 1))
		w.mustAwait(books, "report", v1alpha1.ReasonCompleted)
	}
}

// submitHiddenPayment sets the store only afterward, because the simulated bucket can't be read.
func (a *agent) submitHiddenPayment() {
	a.submitPayment(inContext("payroll"))
	a.w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
	a.w.run(`kubectl patch delegation -n books pay -p '{"spec":{"output":{"store":"Bucket"}}}'`)
}
