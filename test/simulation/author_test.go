// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// authorScenarios send a job without an author to an agent with preventSelfApproval, where nobody could answer it.
var authorScenarios = map[string]func(*world){
	"job without an author is Stalled until its agent allows self-approval": func(w *world) {
		a := w.setUp(ordinary)
		a.setPreventSelfApproval(true)
		a.submitPayment()
		w.mustAwait(books, "pay", v1alpha1.ReasonInvalidSpec)
		conditions := w.get(books, "pay").Status.Conditions
		w.expect(meta.IsStatusConditionTrue(conditions, v1alpha1.ConditionStalled), "pay has %v; want Stalled", conditions)
		w.expectNoWriteDuring(5*time.Minute, "pay")
		a.expectArrivals(0)

		a.setPreventSelfApproval(false)

		w.expectWithinSeconds("pay", v1alpha1.ReasonWorking)
	},
	"job without an author runs once if it is deleted and applied again with one": func(w *world) {
		a := w.setUp(ordinary)
		a.setPreventSelfApproval(true)
		a.submitPayment()
		w.mustAwait(books, "pay", v1alpha1.ReasonInvalidSpec)
		w.expectSuggestion(books, "pay", "kubectl delete delegation -n books pay")

		a.reapplyPayment(func(s *v1alpha1.DelegationSpec) { s.Author = "anna" })

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		a.expectTasks("pay", completed)
	},
	"schedule whose runs have no author is Stalled, and says why": func(w *world) {
		a := w.setUp(ordinary)
		a.setPreventSelfApproval(true)

		a.schedule(books, script{Name: "report"}, v1alpha1.ConcurrencyAllow)
		time.Sleep(3 * time.Minute) // the first run is due after two

		schedule := w.readHistory().findVersion(objectKey{schedules, books, "report"}, time.Now())
		stalled := schedule.field(`status.conditions.#(type=="Stalled")`)
		saysWhy := stalled.Get("status").Str == "True" && strings.Contains(stalled.Get("message").Str, "needs an author")
		w.expect(saysWhy, "the schedule has the condition %s; want it to ask for an author", stalled)
		a.expectArrivals(0)
	},
}

func (a *agent) setPreventSelfApproval(prevents bool) {
	a.w.run(`kubectl patch remoteagent -n %s %s -p '{"spec":{"preventSelfApproval":%t}}'`, a.key.namespace, a.key.name, prevents)
}
