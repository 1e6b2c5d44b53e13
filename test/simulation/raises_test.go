// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"fmt"
	"net/http"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// raisedStatuses would permit another send if they came from a gateway.
var raisedStatuses = []int{
	http.StatusUnauthorized,
	http.StatusForbidden,
	http.StatusNotFound,
	http.StatusMethodNotAllowed,
	http.StatusConflict,
	http.StatusTooEarly,
}

// raiseScenarios have an agent that does the work, and then raises an HTTP status. Its pings succeed.
func raiseScenarios() map[string]func(*world) {
	scenarios := map[string]func(*world){
		"status raised after the work is recovered by a lookup": func(w *world) {
			a := w.setUp(traits{})
			a.raiseAfterWork(http.StatusNotFound)

			a.submit(books, script{Name: "pay", Work: time.Minute})

			w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
			a.expectTasks("pay", completed)
		},
		"status raised after the work is recovered by a replay": func(w *world) {
			a := w.setUp(traits{deduplicates: true, lookup: v1alpha1.LookupNone})
			a.raiseAfterWork(http.StatusForbidden)

			a.submit(books, script{Name: "pay", Work: time.Minute})

			w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
			a.expectTasks("pay", completed)
		},
		"status that a ping gets too permits another send": func(w *world) {
			a := w.setUp(traits{lookup: v1alpha1.LookupNone})
			a.changeGateway(func(g *gateway) { g.explainsOutage = true })
			a.stopGateway(http.StatusUnauthorized, time.Minute)

			a.submit(books, script{Name: "pay", Work: time.Minute})

			w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
			a.expectTasks("pay", completed)
		},
	}

	for _, status := range raisedStatuses {
		scenarios[fmt.Sprintf("status %d raised after the work isn't followed by another send", status)] = func(w *world) {
			a := w.setUp(traits{lookup: v1alpha1.LookupNone})
			a.raiseAfterWork(status)

			a.submit(books, script{Name: "pay", Work: time.Second})

			w.mustAwait(books, "pay", v1alpha1.ReasonOutcomeUnknown)
			time.Sleep(time.Minute) // the task ends, and another send would have come
			a.expectTasks("pay", completed)
		}
	}

	return scenarios
}

// raiseAfterWork makes the agent act on the next message, and then respond with a status and a few words.
func (a *agent) raiseAfterWork(status int) {
	a.w.log(a.key.name, "will raise %d after its next message", status)
	a.w.disturbFor(time.Minute)
	a.changeGateway(func(g *gateway) { g.raises = status })
}

// planRaise may let an agent raise a status after its work.
func (w *world) planRaise(a *agent) {
	d := w.newDice("raise", a.key)
	if !d.chance(25) {
		return
	}

	status := pick(d, raisedStatuses...)
	w.after(d.between(0, time.Minute), func() { a.raiseAfterWork(status) })
}
