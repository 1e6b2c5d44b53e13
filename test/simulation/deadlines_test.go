// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// deadlineScenarios make jobs wait for a user for longer than their deadlines.
//
// Time is virtual. The argument of withActiveDeadline is in seconds. An hour stands for a wait far beyond the deadline.
var deadlineScenarios = map[string]func(*world){
	"active deadline restarts with each late approval": func(w *world) {
		a := w.setUp(traits{holdsResponse: true})
		a.submit(books, script{Name: "pay", Work: 2 * time.Minute, Questions: 2}, withActiveDeadline(150))

		for range 2 {
			w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)
			time.Sleep(time.Hour)
			w.answerQuestionOf("pay")

			time.Sleep(30 * time.Second) // the task works on the reply
			w.restartManager()
			time.Sleep(2 * time.Minute) // it finishes that work
		}

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
	},
	"active deadline runs during the blocking send of a reply": func(w *world) {
		w.overrunAfterApproval(traits{holdsResponse: true}, func() {})
	},
	"active deadline of a blocking reply survives a restart": func(w *world) {
		w.overrunAfterApproval(traits{holdsResponse: true}, func() { w.restartManager() })
	},
	"active deadline of an accepted reply survives a restart": func(w *world) {
		w.overrunAfterApproval(traits{}, func() { w.restartManager() })
	},
	"active deadline spares a task that asked while no manager ran": func(w *world) {
		manager := w.startManager()
		a := w.startSharedAgent(traits{})
		a.submit(books, script{Name: "pay", Work: time.Minute, Questions: 1}, withActiveDeadline(120))
		w.mustAwait(books, "pay", v1alpha1.ReasonWorking)

		manager.crash()
		w.disturbFor(5 * time.Minute)
		time.Sleep(5 * time.Minute) // the task asks after one minute, and the deadline would pass after two
		w.startManager()

		w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)
		w.answerQuestionOf("pay")
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
	},
	"delivery deadline stops behind a job that awaits approval": func(w *world) {
		a := w.setUp(traits{holdsResponse: true})
		a.submit(books, script{Name: "draft", Work: time.Minute, Questions: 1}, inContext("c-1"))
		waits := map[string]option{"revise": refining("draft"), "publish": withResultOf("draft"), "next": inContext("c-1")}
		for name, wait := range waits {
			a.submit(books, script{Name: name, Work: time.Minute}, wait, withDeliveryDeadline(10*time.Minute))
		}

		time.Sleep(time.Hour)
		w.restartManager()
		w.answerQuestionOf("draft")

		for name := range waits {
			w.mustAwait(books, name, v1alpha1.ReasonCompleted)
		}
	},
	"delivery deadline stops at a suspended agent, but notAfter doesn't": func(w *world) {
		a := w.setUp(traits{holdsResponse: true})
		w.setSuspend("remoteagent", platform, "shared", true)
		a.submit(books, script{Name: "pay", Work: time.Minute}, withDeliveryDeadline(10*time.Minute))
		a.submit(books, script{Name: "dated"}, notAfter(10*time.Minute))

		time.Sleep(time.Hour)
		w.expectWithinSeconds("dated", v1alpha1.ReasonUndelivered)

		w.setSuspend("remoteagent", platform, "shared", false)
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
	},
	"delivery deadline restarts when a job is resumed, and survives a restart": func(w *world) {
		a := w.setUp(traits{limits: v1alpha1.Delivery{MaxActiveTasks: 1}})
		a.submit(books, script{Name: "pay"}, suspended, withDeliveryDeadline(2*time.Minute))
		time.Sleep(time.Hour)
		a.submit(books, script{Name: "report", Work: 5 * time.Minute})
		w.mustAwait(books, "report", v1alpha1.ReasonWorking)

		w.setSuspend("delegation", books, "pay", false)
		time.Sleep(time.Minute)
		w.restartManager()
		time.Sleep(55 * time.Second) // five seconds of the two-minute deadline remain

		w.expectWithinSeconds("pay", v1alpha1.ReasonQueued)
		w.expectWithinSeconds("pay", v1alpha1.ReasonUndelivered)
	},
}

// overrunAfterApproval approves three minutes of work after an hour, and expects a deadline of one minute to end it on time.
func (w *world) overrunAfterApproval(kind traits, halfway func()) {
	a := w.setUp(kind)
	a.submit(books, script{Name: "pay", Work: 3 * time.Minute, Questions: 1})
	w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)
	w.run(`kubectl patch delegation -n books pay -p '{"spec":{"activeDeadlineSeconds":60}}'`)
	time.Sleep(time.Hour)

	w.answerQuestionOf("pay")
	time.Sleep(30 * time.Second) // half of the deadline
	halfway()
	time.Sleep(25 * time.Second) // five seconds before the deadline
	a.expectTasks("pay", v1alpha1.TaskStateWorking)

	time.Sleep(10 * time.Second) // five seconds after it
	a.expectTasks("pay", v1alpha1.TaskStateCanceled)
	w.mustAwait(books, "pay", v1alpha1.ReasonDeadlineExceeded)
}
