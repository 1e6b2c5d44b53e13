// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"net/http"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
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
	"success of an earlier format outlasts a restore without the status, although its last call has failed": func(w *world) {
		a := w.setUp(deduplicatingOnly)
		a.submitExpecting(flakyReport)
		w.mustAwait(books, "pay", v1alpha1.ReasonExpectationNotMet)
		w.crashAnd(succeedInFormat4)
		time.Sleep(time.Minute)

		w.crashAnd(restoreWithVelero)

		w.expectEnd(books, "pay", 10*time.Minute, v1alpha1.PhaseCompleted)
		w.expectResult("pay")
		a.expectTasks("pay", completed)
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

// succeedInFormat4 replaces the failed job "pay" with one that a manager of that format has completed.
func succeedInFormat4(w *world) {
	j := w.loseDelegations()[0]
	last := j.versions[len(j.versions)-1]

	earlier := strings.NewReplacer(`,\"rules\":5`, "").Replace(string(last.text))
	must(w.newTerminal(restoreCommand).write(http.MethodPost, j.key, []byte(earlier)))

	status := last.delegation.Status.DeepCopy()
	status.Phase = v1alpha1.PhaseCompleted
	status.Verdict = v1alpha1.Verdict{}
	status.RetryNeedsForce = false
	status.Delivery.Internal.WaitsFor = ""
	for _, name := range []string{v1alpha1.ConditionReady, v1alpha1.ConditionSucceeded} {
		meta.SetStatusCondition(&status.Conditions, metav1.Condition{Type: name, Status: "True", Reason: "Completed"})
	}
	meta.RemoveStatusCondition(&status.Conditions, v1alpha1.ConditionStalled)

	patch := mustGet(json.Marshal(map[string]any{"status": status}))
	mustGet(w.api.do(w.newTerminal(restoreCommand).by, http.MethodPatch, j.key, true, patch))
}

// renameReceipt gives the only receipt another name, and removes its labels.
func (w *world) renameReceipt(name string) {
	all, _ := w.api.list(objectKey{resource: receipts}, "")
	receipt := all[0].object.DeepCopy()
	receipt.Object["metadata"] = map[string]any{"namespace": books, "name": name}

	w.deleteReceipts()
	must(w.newTerminal(restoreCommand).write(http.MethodPost, objectKey{receipts, books, name}, mustGet(json.Marshal(receipt))))
}
