// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// crashScenarios let an ordinary agent forget the task of a job that may run twice.
var crashScenarios = map[string]func(*world){
	"lost task is retried without a user": func(w *world) {
		a := w.setUp(traits{lookup: v1alpha1.LookupNone})
		a.submit(books, script{Name: "pay", Work: 20 * time.Second}, withRetries(1), safeToRepeat)
		w.mustAwait(books, "pay", v1alpha1.ReasonWorking)

		a.forgetTasks()

		w.expectEnd(books, "pay", 2*time.Minute, v1alpha1.PhaseCompleted)
		a.expectStartedTasks(2)
	},
	"reply to a lost task doesn't answer its retry": func(w *world) {
		a := w.setUp(traits{lookup: v1alpha1.LookupNone})
		a.submit(books, script{Name: "pay", Work: time.Second, Questions: 1}, withRetries(1), safeToRepeat)
		w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)

		a.forgetTasks()
		w.answerQuestionOf("pay")

		w.expectEnd(books, "pay-reply-1", 5*time.Minute, v1alpha1.PhaseRejected)
		w.expectPhaseAfter(time.Minute, "pay", v1alpha1.PhaseInputRequired)
		a.expectStartedTasks(2)
	},
	"lost task of a deleted job isn't retried by its successor": func(w *world) {
		a := w.setUp(traits{lookup: v1alpha1.LookupNone})
		a.submitPayment(orphaning, withRetries(1), safeToRepeat)
		w.mustAwait(books, "pay", v1alpha1.ReasonWorking)
		w.deleteAndWait(books, "pay")
		a.submitPayment(orphaning, withRetries(1), safeToRepeat)
		w.mustAwait(books, "pay", v1alpha1.ReasonWorking)

		a.forgetTasks()

		w.mustAwait(books, "pay", v1alpha1.ReasonTaskNotFound)
		a.expectStartedTasks(1)
	},
}
