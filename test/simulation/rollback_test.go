// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"fmt"
	"net/http"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// rollbackScenarios show the manager a journal of a newer release.
//
// Time is virtual. rollbackDuration is longer than the five minutes after which a deletion otherwise gives up.
var rollbackScenarios = map[string]func(*world){
	"job with a newer journal continues after the upgrade": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "pay", Work: 15 * time.Minute})
		w.mustAwait(books, "pay", v1alpha1.ReasonWorking)

		upgrade := w.rollBack("pay")
		w.mustAwait(books, "pay", v1alpha1.ReasonJournalInvalid)
		w.expectMessage(books, "pay", "Upgrade the manager")

		upgrade()
		w.mustAwait(books, "pay", v1alpha1.ReasonWorking)
	},
	"job with a newer journal shows its question again after the upgrade": func(w *world) {
		w.setUp(traits{}).submit(books, script{Name: "pay", Work: time.Minute, Questions: 1})
		w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)

		upgrade := w.rollBack("pay")
		w.mustAwait(books, "pay", v1alpha1.ReasonJournalInvalid)

		upgrade()
		w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)
	},
	"deletion of a job with a newer journal waits for the upgrade": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "pay", Work: time.Hour})
		w.mustAwait(books, "pay", v1alpha1.ReasonWorking)

		upgrade := w.rollBack("pay")
		w.run("kubectl delete delegation -n books pay")
		time.Sleep(rollbackDuration)
		a.expectTasks("pay", v1alpha1.TaskStateWorking)

		upgrade()
		w.mustAwaitDeletion(books, "pay")
		a.expectTasks("pay", v1alpha1.TaskStateCanceled)
	},
	"finished job with a newer journal keeps its outcome and its finalizer": func(w *world) {
		w.setUp(traits{}).submit(books, script{Name: "pay", Work: time.Minute})
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)

		upgrade := w.rollBack("pay")
		w.run("kubectl delete delegation -n books pay")
		time.Sleep(rollbackDuration)
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)

		upgrade()
		w.mustAwaitDeletion(books, "pay")
	},
	"reply to a job with a newer journal waits for the upgrade": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "pay", Work: time.Minute, Questions: 1})
		w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)

		upgrade := w.rollBack("pay")
		w.answerQuestionOf("pay")
		time.Sleep(rollbackDuration)
		a.expectArrivals(1)

		upgrade()
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
	},
}

const rollbackDuration = 15 * time.Minute

// rollBack gives a job a journal in a newer format. The returned function makes it readable again, as an upgrade would.
func (w *world) rollBack(job string) (upgrade func()) {
	setJournal := func(text string) {
		patch := fmt.Appendf(nil, `{"metadata":{"annotations":{%q:%q}}}`, v1alpha1.JournalAnnotation, text)
		must(w.newTerminal("").write(http.MethodPatch, objectKey{delegations, books, job}, patch))
	}

	original := w.get(books, job).Annotations[v1alpha1.JournalAnnotation]
	w.disturbFor(rollbackDuration)
	setJournal(`{"format":1000,"number":1,"deadline":{"seconds":300}}`)

	return func() { setJournal(original) }
}
