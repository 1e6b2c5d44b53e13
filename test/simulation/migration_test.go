// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"net/http"
	"time"

	"k8s.io/apimachinery/pkg/util/json"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// migrationScenarios show the manager what an earlier format has stored. make test-upgrade does so with the real commits.
var migrationScenarios = map[string]func(*world){
	"receipt that a restore brings back under an earlier name prevents a second task": func(w *world) {
		a := w.setUp(ordinary)
		a.submitPayment()
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		w.deleteAndWait(books, "pay")
		w.renameReceipt("earlier")
		time.Sleep(10 * time.Second) // the watch lags

		a.submitPayment()
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		a.reapplyPayment()
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)

		a.expectArrivals(1)
		all, _ := w.api.list(objectKey{resource: receipts}, "")
		w.expect(len(all) == 1, "there are %d receipts; want the earlier one to be replaced", len(all))
	},
	"failure of an earlier format gets its verdict after the upgrade": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "pay", Work: time.Second}, func(s *v1alpha1.DelegationSpec) {
			s.Expect = &v1alpha1.Expectation{Text: "something else"}
		})
		w.mustAwait(books, "pay", v1alpha1.ReasonExpectationNotMet)

		w.crashAnd(func(w *world) {
			const earlier = `{"status": {"verdict": null, "retryNeedsForce": null,
				"delivery": {"lastError": {"code": "ExpectationNotMet"}, "internal": {"format": null}}}}`
			mustGet(w.api.do(w.newTerminal(restoreCommand).by, http.MethodPatch, objectKey{delegations, books, "pay"}, true, []byte(earlier)))
		})
		time.Sleep(time.Minute)

		status := w.get(books, "pay").Status
		isMigrated := status.RetryNeedsForce && status.Verdict.Outcome == v1alpha1.VerdictExpectationNotMet
		w.expect(isMigrated, "the status is %+v; want a verdict, and retryNeedsForce", status)
	},
}

// renameReceipt gives the only receipt another name, and removes its labels.
func (w *world) renameReceipt(name string) {
	all, _ := w.api.list(objectKey{resource: receipts}, "")
	receipt := all[0].object.DeepCopy()
	receipt.Object["metadata"] = map[string]any{"namespace": books, "name": name}

	w.deleteReceipts()
	must(w.newTerminal(restoreCommand).write(http.MethodPost, objectKey{receipts, books, name}, mustGet(json.Marshal(receipt))))
}
