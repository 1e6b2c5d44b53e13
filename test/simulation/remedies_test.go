// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"net/http"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// remedyScenarios have a user or another client act while the operator waits.
var remedyScenarios = map[string]func(*world){
	"done drops a retry that no manager has seen": dropsRetry(func(a *agent) func() {
		a.w.processes[0].terminate()
		return func() {
			a.w.disturbFor(0)
			a.w.startManager()
		}
	}),
	"done drops a retry that waits for its agent": dropsRetry(func(a *agent) func() {
		a.stopGateway(http.StatusServiceUnavailable, 2*time.Minute)
		return func() {}
	}),
	"done drops a retry whose attempts the agent refuses": dropsRetry(func(a *agent) func() {
		a.refuseMessages(http.StatusTooManyRequests, 2*time.Minute)
		return func() {}
	}),
	"done drops an automatic retry that waits for its backoff": func(w *world) {
		a := w.setUp(ordinary)
		a.submitExpecting(script{Name: "pay", Work: time.Second, Failures: 1})
		w.mustAwait(books, "pay", v1alpha1.ReasonRetrying)

		w.run("kubectl delegation resolve -n books pay --done --wait=false")

		w.expectPhaseAfter(5*time.Minute, "pay", v1alpha1.PhaseCompleted)
		a.expectTasks("pay", failed)
	},
	"a question that another client closes is named": func(w *world) {
		a := w.setUp(ordinary)
		a.submit(books, script{Name: "pay", Work: time.Second, Questions: 1})
		w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)

		a.replyFromOtherClient()

		w.expectEnd(books, "pay", 5*time.Minute, v1alpha1.PhaseCompleted)
		summary := w.get(books, "pay").Status.Summary
		w.expect(strings.Contains(summary, "closed without a reply"), "the summary is %q; want the question in it", summary)
	},
	"another client's reply fails the job with preventSelfApproval, also after a restore without the status": func(w *world) {
		a := w.setUp(ordinary)
		a.setPreventSelfApproval(true)
		a.submit(books, script{Name: "pay", Work: time.Second, Questions: 1}, func(s *v1alpha1.DelegationSpec) { s.Author = "anna" })
		w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)

		a.replyFromOtherClient()
		w.expectEnd(books, "pay", 5*time.Minute, v1alpha1.PhaseFailed)
		w.crashAnd(restoreWithoutStatus)

		w.mustAwait(books, "pay", v1alpha1.ReasonFailedAfterWork)
	},
}

// dropsRetry returns a scenario in which a payment turns up while its retry is held up. holdUp returns the end of that.
func dropsRetry(holdUp func(*agent) (release func())) func(*world) {
	return func(w *world) {
		a := w.setUp(ordinary)
		a.submitExpecting(failedPayment)
		w.mustAwait(books, "pay", v1alpha1.ReasonFailedAfterWork)
		release := holdUp(a)
		w.run("kubectl delegation retry -n books pay --force --wait=false")
		time.Sleep(time.Minute)

		w.run("kubectl delegation resolve -n books pay --done --wait=false")
		release()

		w.expectPhaseAfter(10*time.Minute, "pay", v1alpha1.PhaseCompleted)
		a.expectTasks("pay", failed)
	}
}

func (a *agent) replyFromOtherClient() {
	a.changeLatestTask(func(t *task) {
		a.acceptReply(t, gjson.Parse(`{"messageId":"by-hand","role":"ROLE_USER","parts":[{"text":"`+replyTo(t.question())+`"}]}`))
	})
}
