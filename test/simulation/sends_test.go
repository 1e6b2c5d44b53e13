// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// sendScenarios show that a send that awaits its response delays nothing else, and that its task can be stopped.
//
// Time is virtual. By default, four sends to an agent may be open at a time, and a deletion gives up after five
// minutes. startBlockingSend returns five seconds into a send of three minutes. The argument of withActiveDeadline is
// in seconds.
var sendScenarios = map[string]func(*world){
	"approval and cancels overtake a batch of blocking sends": func(w *world) {
		a := w.setUp(traits{holdsResponse: true})
		a.submitBatch(books, 2, script{Name: "ask", Work: time.Second, Questions: 1})
		w.mustAwait(books, "ask-01", v1alpha1.ReasonInputRequired)
		a.submitBatch(books, 20, script{Name: "report", Work: 2 * time.Minute})
		time.Sleep(5 * time.Second) // the first reports take all places for sends
		a.expectStartedTasks(2 + defaultMaxInFlight)

		w.answerQuestionOf("ask-00")
		w.expectWithinSeconds("ask-00", v1alpha1.ReasonCompleted)

		// These jobs are asking, queued and being sent.
		for _, name := range []string{"ask-01", "report-19", "report-00"} {
			w.run("kubectl delegation cancel -n books %s", name)
			w.expectWithinSeconds(name, v1alpha1.ReasonCanceled)
		}
	},
	"job that queues behind blocking sends makes one check before its own": func(w *world) {
		a := w.setUp(traits{holdsResponse: true, lookup: v1alpha1.LookupNone, limits: v1alpha1.Delivery{MaxInFlight: 1}})
		time.Sleep(discoveryTime)
		before, _ := a.listRequests()

		a.submitBatch(books, 4, script{Name: "report", Work: 40 * time.Second})
		time.Sleep(3 * time.Minute) // the four jobs run one after the other

		a.expectArrivals(4)
		after, _ := a.listRequests()
		requests := len(after) - len(before)
		w.expect(requests == 2*4, "4 jobs took %d requests; want two each", requests)
	},
	"blocking replies to large tasks don't wait for each other": func(w *world) {
		a := w.setUp(traits{holdsResponse: true})
		a.submitBatch(books, 2, script{Name: "review", Work: time.Minute, Questions: 1}, withLargeDocuments)

		for _, name := range []string{"review-00", "review-01"} {
			w.mustAwait(books, name, v1alpha1.ReasonInputRequired)
			w.answerQuestionOf(name)
		}
		time.Sleep(10 * time.Second) // far less than the first reply's response takes

		a.expectArrivals(4) // two jobs and two replies
	},
	"deletion stops the task of a blocking send": func(w *world) {
		a := w.startBlockingSend(traits{})

		w.run("kubectl delete delegation -n books pay")
		time.Sleep(10 * time.Second) // a lookup finds the task

		a.expectTasks("pay", canceled)
	},
	"deletion with the Orphan policy leaves a blocking send open": func(w *world) {
		a := w.startBlockingSend(traits{}, orphaning)

		w.run("kubectl delete delegation -n books pay")

		w.mustAwait(books, "pay", v1alpha1.ReasonAwaitingResponse)
		w.mustAwaitDeletion(books, "pay")
		a.expectTasks("pay", completed)
	},
	"deletion gives up on a send that gets no response": func(w *world) {
		silent := traits{neverResponds: true, lookup: v1alpha1.LookupNone}
		silent.limits.AttemptTimeout.Duration = time.Hour
		w.startBlockingSend(silent)

		w.run("kubectl delete delegation -n books pay")
		w.expectWithinSeconds("pay", v1alpha1.ReasonCanceling)

		time.Sleep(deletionTimeout)
		w.expectWithinSeconds("pay", noReason) // the job is gone
	},
	"active deadline runs during a blocking send": func(w *world) {
		a := w.startBlockingSend(traits{deduplicates: true}, withActiveDeadline(60))

		time.Sleep(50 * time.Second) // five seconds before the deadline
		a.expectTasks("pay", working)

		time.Sleep(5 * time.Second) // the deadline
		w.expectWithinSeconds("pay", v1alpha1.ReasonDeadlineExceeded)
		a.expectTasks("pay", canceled)
	},
	"canceled send stays open while lookups don't find its task": func(w *world) {
		w.startBlockingSend(traits{storesLate: true})

		w.run("kubectl delegation cancel -n books pay")
		w.expectWithinSeconds("pay", v1alpha1.ReasonCanceling)
		w.expectMessage(books, "pay", "looks for it")

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		recoveredBy := w.get(books, "pay").Status.RecoveredBy
		w.expect(recoveredBy == "", "the task was recovered by %s; want it from the response", recoveredBy)
	},
	"canceled send stays open at an agent that lists no tasks": func(w *world) {
		w.startBlockingSend(traits{lookup: v1alpha1.LookupNone})

		w.run("kubectl delegation cancel -n books pay")
		w.expectWithinSeconds("pay", v1alpha1.ReasonCanceling)
		w.expectMessage(books, "pay", "waits for the response")

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
	},
	"cancel stops a task whose reply is blocking": func(w *world) {
		a := w.setUp(traits{holdsResponse: true, limits: v1alpha1.Delivery{MaxInFlight: 1}})
		a.submit(books, script{Name: "pay", Work: 2 * time.Minute, Questions: 1})
		w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)
		w.answerQuestionOf("pay")
		time.Sleep(5 * time.Second) // the reply is sent

		w.run("kubectl delegation cancel -n books pay")

		w.expectWithinSeconds("pay", v1alpha1.ReasonCanceled)
	},
	"cancel stops a task whose send a draining manager holds": func(w *world) {
		w.startBlockingSend(traits{deduplicates: true})
		w.restartManager()
		time.Sleep(10 * time.Second) // the successor takes over

		w.run("kubectl delegation cancel -n books pay")

		w.expectWithinSeconds("pay", v1alpha1.ReasonCanceled)
	},
	"replay doesn't restart the active deadline": func(w *world) {
		w.startBlockingSend(traits{deduplicates: true}, withActiveDeadline(60))
		time.Sleep(30 * time.Second)

		w.restartManager()
		time.Sleep(25 * time.Second) // the deadline, 60 seconds after the first attempt

		attempt := readAttempt(w.get(books, "pay"))
		w.expect(attempt == 2, "the journal has attempt %d; want 2, the successor's replay", attempt)
		w.expectWithinSeconds("pay", v1alpha1.ReasonDeadlineExceeded)
	},
	"draining manager leaves the status of an open send to its successor": func(w *world) {
		const nextLookup = 25 * time.Second // the successor reports a change only then
		w.startBlockingSend(traits{storesLate: true})

		w.restartManager()
		time.Sleep(nextLookup)
		w.expectNoWriteDuring(45*time.Second, "pay")

		w.run("kubectl delegation cancel -n books pay")
		time.Sleep(nextLookup)
		w.expectNoWriteDuring(45*time.Second, "pay")
	},
	"active deadline runs while a draining manager holds the send": func(w *world) {
		w.startBlockingSend(traits{}, withActiveDeadline(60))
		time.Sleep(30 * time.Second)

		w.restartManager()
		time.Sleep(25 * time.Second) // the deadline, 60 seconds after the send began

		w.expectWithinSeconds("pay", v1alpha1.ReasonDeadlineExceeded)
	},
}

func withLargeDocuments(s *v1alpha1.DelegationSpec) {
	document := v1alpha1.Part{Text: new(strings.Repeat("x", 150_000))}
	s.Message.Parts = append(s.Message.Parts, document, document)
}

// startBlockingSend submits the job "pay", which takes three minutes at a blocking agent, and waits for five seconds.
func (w *world) startBlockingSend(kind traits, options ...option) *agent {
	kind.holdsResponse = true
	a := w.setUp(kind)
	a.submit(books, script{Name: "pay", Work: 3 * time.Minute}, options...)
	time.Sleep(5 * time.Second)
	a.expectArrivals(1)

	return a
}
