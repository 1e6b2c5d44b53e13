// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// slowScenarios have agents that don't deduplicate, and respond later than the default attemptTimeout.
//
// Time is virtual. By default, the journal gives an attempt five minutes. The sender extends that by five minutes at a
// time, a minute before it ends, for up to an hour. Meanwhile it looks the task up every 30 seconds, and gives the
// response to a task that has stopped working 30 more seconds.
var slowScenarios = map[string]func(*world){
	"slow response is awaited at an agent that lists no tasks":  awaitSlowResponse(onlyResponds),
	"slow response is awaited at an agent that lists its tasks": awaitSlowResponse(traits{holdsResponse: true}),
	"slow response is awaited at an agent that stores its tasks late": awaitSlowResponse(
		traits{holdsResponse: true, storesLate: true, lookup: v1alpha1.LookupAuthoritative}),

	"slow response is awaited although another manager sees the attempt": func(w *world) {
		w.startManager()

		awaitSlowResponse(onlyResponds)(w)
	},

	"slow response is awaited although the deadline can't be extended in time": func(w *world) {
		w.setUp(onlyResponds).submit(books, script{Name: "pay", Work: 10 * time.Minute})
		time.Sleep(3 * time.Minute) // the outage then covers both the extension and the first deadline

		w.disturbFor(4 * time.Minute)
		w.changeFaults(func(f *faults) { f.apiDownUntil = time.Now().Add(4 * time.Minute) })
		time.Sleep(7 * time.Minute) // the rest of the work

		w.expectWithinSeconds("pay", v1alpha1.ReasonCompleted)
	},

	"slow response to a reply is awaited": func(w *world) {
		w.setUp(onlyResponds).submit(books, script{Name: "pay", Work: 8 * time.Minute, Questions: 1})
		w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)

		w.answerQuestionOf("pay")
		time.Sleep(8 * time.Minute) // the task works on the reply

		w.expectWithinSeconds("pay", v1alpha1.ReasonCompleted)
		for _, j := range w.readHistory().jobs {
			w.expect(j.last().Status.RecoveredBy == "", "the response to %s was lost", j)
		}
	},

	"slow send survives a rollout if it ends within the drain": func(w *world) {
		old, a := w.setUpLeader(onlyResponds)
		a.submit(books, script{Name: "pay", Work: 11 * time.Minute})
		time.Sleep(7 * time.Minute) // beyond the first deadline

		w.restartManager()

		old.expectExitWithin(4*time.Minute + 5*time.Second) // the rest of the work
		w.expectPhase("pay", v1alpha1.PhaseCompleted)
	},

	"slow send doesn't prolong a drain": func(w *world) {
		old, a := w.setUpLeader(traits{holdsResponse: true})
		a.submit(books, script{Name: "pay", Work: 14 * time.Minute})
		time.Sleep(7 * time.Minute) // the remaining seven minutes are more than a drain may take

		w.restartManager()

		old.expectExitWithin(defaultAttemptTimeout + drainTimeout + time.Second)
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
	},

	"slow send is Unknown within five minutes of a crash": func(w *world) {
		sender := w.startManager()
		w.startSharedAgent(onlyResponds).submit(books, script{Name: "pay", Work: 20 * time.Minute})
		time.Sleep(7 * time.Minute) // beyond the first deadline
		w.expectPhase("pay", v1alpha1.PhaseSending)

		sender.crash()
		w.startManager()
		time.Sleep(defaultAttemptTimeout)

		w.expectPhase("pay", v1alpha1.PhaseUnknown)
	},

	"slow send on a dead connection ends soon after its task": func(w *world) {
		w.setUp(traits{neverResponds: true}).submit(books, script{Name: "pay", Work: 8 * time.Minute})

		time.Sleep(8*time.Minute + 25*time.Second) // the task has ended, and its response may still come
		w.expectPhase("pay", v1alpha1.PhaseSending)

		time.Sleep(45 * time.Second) // the lookup interval and the wait for the response are over
		w.expectPhase("pay", v1alpha1.PhaseCompleted)
	},

	"slow reply on a dead connection ends soon after the next question": func(w *world) {
		w.setUp(traits{neverResponds: true}).submit(books, script{Name: "pay", Work: 8 * time.Minute, Questions: 2})
		w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)

		w.answerQuestionOf("pay")
		time.Sleep(9*time.Minute + 15*time.Second) // the work, the lookup interval, the wait for the response, and a margin

		questions := w.get(books, "pay").Status.Questions
		w.expect(len(questions) == 2, "the job shows %d questions; want 2", len(questions))
	},

	"slow send of a forced retry outlasts the task of the abandoned attempt": func(w *world) {
		a := w.forceRetryOfSlowSend(withRetries(2))

		w.expectPhaseAfter(11*time.Minute, "pay", v1alpha1.PhaseCompleted)
		a.expectTasks("pay", failed, completed)
	},

	"slow send of a forced retry outlasts the task of the abandoned attempt during a rollout": func(w *world) {
		a := w.forceRetryOfSlowSend(withRetries(2))
		time.Sleep(6 * time.Minute) // both tasks end within the drain

		w.restartManager()

		w.expectPhaseAfter(5*time.Minute, "pay", v1alpha1.PhaseCompleted)
		a.expectTasks("pay", failed, completed)
	},

	"slow send of a canceled forced retry outlasts the task of the abandoned attempt": func(w *world) {
		a := w.forceRetryOfSlowSend()

		w.run("kubectl delegation cancel -n books pay")

		w.expectPhaseAfter(11*time.Minute, "pay", v1alpha1.PhaseCompleted)
		a.expectTasks("pay", failed, completed)
	},

	"slow send of an overdue job keeps its place until a user abandons it": func(w *world) {
		a := w.setUp(onlyResponds)
		a.submitBatch(books, 4, script{Name: "hang", Work: 15 * time.Minute}, withActiveDeadline(60))
		time.Sleep(10 * time.Second) // the sends begin
		a.submit(books, script{Name: "good"})

		time.Sleep(6 * time.Minute)
		w.expectReason("hang-00", v1alpha1.ReasonCancelBlocked)
		a.expectTasks("good")

		w.followAdvice(books, "hang-00")

		w.expectWithinSeconds("good", v1alpha1.ReasonCompleted)
	},

	"slow send of an overdue job is not repeated": func(w *world) {
		a := w.setUp(onlyResponds)

		a.submit(books, script{Name: "pay", Work: 8 * time.Minute}, withActiveDeadline(120), safeToRepeat)

		w.expectPhaseAfter(9*time.Minute, "pay", v1alpha1.PhaseCompleted)
		a.expectStartedTasks(1)
	},

	"slow send of a canceled job still gets its result": func(w *world) {
		w.setUp(onlyResponds).submit(books, script{Name: "pay", Work: 8 * time.Minute})
		time.Sleep(time.Minute)

		w.run("kubectl delegation cancel -n books pay")

		w.mustAwait(books, "pay", v1alpha1.ReasonCancelBlocked)
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
	},

	"slow send of a replaced run holds the next run back": func(w *world) {
		a := w.setUp(onlyResponds)

		a.schedule(books, script{Name: "report", Work: 7 * time.Minute}, v1alpha1.ConcurrencyReplace)
		time.Sleep(28 * time.Minute)

		a.expectStartedTasks(4)
	},

	"slow send ends at the deliveryDeadline": func(w *world) {
		w.setUp(onlyResponds).submit(books, script{Name: "pay", Work: 20 * time.Minute}, withDeliveryDeadline(12*time.Minute))
		w.disturbFor(12 * time.Minute) // the agent doesn't respond before the attempt ends

		time.Sleep(12*time.Minute - 5*time.Second)
		w.expectPhase("pay", v1alpha1.PhaseSending)

		w.expectWithinSeconds("pay", v1alpha1.ReasonOutcomeUnknown)
		w.expectMessage(books, "pay", "deliveryDeadline")
	},

	"slow send ends after an hour": func(w *world) {
		w.setUp(onlyResponds).submit(books, script{Name: "pay", Work: 70 * time.Minute})

		time.Sleep(defaultResponseTimeout - 5*time.Second)
		w.expectPhase("pay", v1alpha1.PhaseSending)

		w.expectWithinSeconds("pay", v1alpha1.ReasonOutcomeUnknown)
	},

	"slow send ends at an attemptTimeout that is set": func(w *world) {
		kind := onlyResponds
		kind.limits.AttemptTimeout.Duration = defaultAttemptTimeout
		w.setUp(kind).submit(books, script{Name: "pay", Work: 6 * time.Minute})

		time.Sleep(defaultAttemptTimeout)

		w.expectWithinSeconds("pay", v1alpha1.ReasonOutcomeUnknown)
	},
}

// awaitSlowResponse runs a task of 20 minutes on the defaults.
func awaitSlowResponse(kind traits) func(*world) {
	return func(w *world) {
		w.setUp(kind).submit(books, script{Name: "pay", Work: 20 * time.Minute})

		time.Sleep(20*time.Minute - 5*time.Second)
		w.expectPhase("pay", v1alpha1.PhaseSending)

		w.expectWithinSeconds("pay", v1alpha1.ReasonCompleted)
		w.expect(w.get(books, "pay").Status.RecoveredBy == "", "the response was lost")
	}
}

// forceRetryOfSlowSend abandons the send of the job "pay", and returns while its forced retry is being sent. The agent
// lists only tasks that have ended. The first task fails in seven minutes, and the second completes in ten.
func (w *world) forceRetryOfSlowSend(options ...option) *agent {
	_, a := w.setUpLeader(traits{holdsResponse: true, storesLate: true})
	a.submit(books, script{Name: "pay", Work: 10 * time.Minute, Failures: 1}, options...)
	time.Sleep(3 * time.Minute)

	w.run("kubectl delegation resolve -n books pay --abandon")
	w.mustAwait(books, "pay", v1alpha1.ReasonAbandoned)
	w.run("kubectl delegation retry -n books pay --force")
	w.mustAwait(books, "pay", v1alpha1.ReasonAwaitingResponse)

	return a
}
