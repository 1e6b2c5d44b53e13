// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"net/http"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// endingScenarios show that every job ends, and that a stop starts nothing. Many of them only set a situation up, and
// leave the check to the oracle.
//
// Time is virtual. When a scenario returns, an on-call user runs the commands that the jobs suggest.
var endingScenarios = map[string]func(*world){
	"marking a job as done wins over a retry that hasn't begun": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "pay", Work: time.Second, Failures: 1}, withMessageID("m-1"))
		w.mustAwait(books, "pay", v1alpha1.ReasonFailed)

		w.crashAnd(func(w *world) {
			w.run("kubectl delegation resolve -n books pay --done --wait=false")
			w.run("kubectl delegation retry -n books pay --force")
			w.expect(w.get(books, "pay").Spec.RetryRequest == nil, "the plugin has requested a retry; want it to refuse")

			w.run(`kubectl patch delegation -n books pay -p '{"spec":{"retryRequest":{"number":1,"messageId":"books/m-1","force":true}}}'`)
		})

		w.expectPhaseAfter(time.Minute, "pay", v1alpha1.PhaseCompleted)
		a.expectTasks("pay", failed)
	},
	"adoption of a lost task names a way out": func(w *world) {
		a := w.setUp(traits{lookup: v1alpha1.LookupNone, reportsLostAsInternal: true})
		a.loseNextResponse()
		a.submit(books, script{Name: "pay", Work: time.Hour})
		w.mustAwait(books, "pay", v1alpha1.ReasonOutcomeUnknown)

		a.forgetTasks()

		// The oracle checks that the on-call user can end the job by following its advice.
	},
	"canceled job that asks ends at an agent that can't cancel": func(w *world) {
		a := w.setUp(traits{cantCancel: true})
		a.awaitQuestion()

		w.run("kubectl delegation cancel -n books pay")

		// The oracle checks that the job ends.
	},
	"Replace schedule continues after a question at an agent that can't cancel": func(w *world) {
		a := w.setUp(traits{cantCancel: true})

		a.schedule(books, script{Name: "nightly", Work: time.Second, Questions: 1}, v1alpha1.ConcurrencyReplace)
		time.Sleep(7 * time.Minute) // three runs are due, and each has to replace the one before it

		a.expectStartedTasks(3)
	},
	"user can end a job whose task the agent has lost": func(w *world) {
		a := w.setUp(traits{reportsLostAsInternal: true, limits: limitTo(1)})
		a.submit(books, script{Name: "first", Work: time.Hour}, withActiveDeadline(20))
		w.mustAwait(books, "first", v1alpha1.ReasonWorking)

		a.forgetTasks()
		a.submit(books, script{Name: "second", Work: time.Second})

		// The oracle checks that both jobs end with the help of the on-call user.
	},
	"reply ends if the agent has lost its task": func(w *world) {
		a := w.setUp(traits{reportsLostAsInternal: true})
		a.awaitQuestion()
		a.forgetTasks()

		w.answerQuestionOf("pay")

		// The oracle checks that the job and its reply end.
	},
	"reply reaches the retry of a job whose task the agent has lost": func(w *world) {
		a := w.setUp(traits{reportsLostAsInternal: true})
		a.awaitQuestion()
		a.forgetTasks()

		w.run("kubectl delegation resolve -n books pay --abandon")
		w.mustAwait(books, "pay", v1alpha1.ReasonAbandoned)

		w.run("kubectl delegation retry -n books pay --force")
		w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)

		w.answerQuestionOf("pay")
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
	},
	"reply in doubt ends if its job is deleted": func(w *world) {
		a := w.setUp(traits{})
		a.awaitQuestion()
		a.refuseMessages(http.StatusBadGateway, 10*time.Second)
		w.answerQuestionOf("pay")
		w.mustAwait(books, "pay-reply-1", v1alpha1.ReasonRecovering)

		w.run("kubectl delete delegation -n books pay")

		// The oracle checks that the reply ends.
	},
	"job doesn't count against the task limit while its results can't be stored": func(w *world) {
		a := w.setUp(traits{limits: limitTo(1)})
		w.stopStore(3 * time.Minute)
		a.submit(books, script{Name: "secret", Work: time.Second}, inBucket)
		w.mustAwait(books, "secret", v1alpha1.ReasonResultsNotStored)

		a.submit(books, script{Name: "plain", Work: time.Second})

		w.expectWithinSeconds("plain", v1alpha1.ReasonCompleted)
	},
	"end that was seen survives an outage of the store and a restart of the agent": func(w *world) {
		a := w.setUp(traits{})
		w.stopStore(3 * time.Minute)
		a.submit(books, script{Name: "secret", Work: time.Second}, inBucket)
		w.mustAwait(books, "secret", v1alpha1.ReasonResultsNotStored)

		a.forgetTasks()

		// The oracle checks that the job ends as its task did.
	},
	"canceling a batch starts none of it": func(w *world) {
		a := w.setUp(traits{limits: limitTo(2)})
		a.submitBatch(books, 20, script{Name: "pay", Work: time.Hour})
		w.mustAwait(books, "pay-19", v1alpha1.ReasonQueued)

		w.run("kubectl delegation cancel -n books -l batch=pay")

		time.Sleep(time.Minute) // all jobs end
		a.expectStartedTasks(2)
	},
	"deleting a batch starts none of it": func(w *world) {
		a := w.setUp(traits{limits: limitTo(2)})
		a.submitBatch(books, 20, script{Name: "pay", Work: time.Hour})
		w.mustAwait(books, "pay-19", v1alpha1.ReasonQueued)

		w.run("kubectl delete delegation -n books -l batch=pay")

		time.Sleep(time.Minute) // all jobs end
		a.expectStartedTasks(2)
	},
	"canceling a draft doesn't send its refinement": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "draft", Work: time.Hour})
		a.submit(books, script{Name: "publish", Work: time.Second}, refining("draft"))
		w.mustAwait(books, "draft", v1alpha1.ReasonWorking)

		w.run("kubectl delegation cancel -n books draft")

		// The oracle checks that "publish" gets no attempt.
	},
	"suspended job gets no further attempt": func(w *world) {
		a := w.setUp(traits{})
		a.refuseMessages(http.StatusTooManyRequests, time.Minute)
		a.submit(books, script{Name: "pay", Work: time.Second})
		w.mustAwait(books, "pay", v1alpha1.ReasonAgentBusy)

		w.setSuspend("delegation", books, "pay", true)

		// The oracle checks that no attempt begins while the job is suspended.
	},
	"suspended RemoteAgent gets no replay": func(w *world) {
		a := w.setUp(traits{deduplicates: true})
		a.refuseMessages(http.StatusServiceUnavailable, time.Minute)
		a.submit(books, script{Name: "pay", Work: time.Second})
		time.Sleep(5 * time.Second) // the first attempt fails, and is in doubt

		w.setSuspend("remoteagent", platform, "shared", true)

		// The oracle checks that no attempt begins while the RemoteAgent is suspended.
	},
	"short outage of a gateway needs no user": func(w *world) {
		a := w.setUp(traits{})
		time.Sleep(discoveryTime)
		a.stopGateway(http.StatusServiceUnavailable, 10*time.Second)

		a.submit(books, script{Name: "pay", Work: time.Second})

		w.expectEnd(books, "pay", time.Minute, v1alpha1.PhaseCompleted)
		a.expectArrivals(1)
	},
	"job reports the second task of a repeated message": func(w *world) {
		a := w.setUp(traits{})
		a.changeGateway(func(g *gateway) { g.repeats = 1 })

		a.submit(books, script{Name: "pay", Work: 8 * time.Second})

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		duplicates := w.get(books, "pay").Status.Delivery.Duplicates
		w.expect(len(duplicates) == 1, "the job reports the duplicates %v; want one", duplicates)
		a.expectTasks("pay", canceled, completed)
		w.expectBroken(promiseNoResend, promiseConsent)
	},
	"a job doesn't wait forever for a duplicate task that can't be canceled": func(w *world) {
		a := w.setUp(traits{cantCancel: true})
		a.changeGateway(func(g *gateway) { g.repeats = 1 })

		a.submit(books, script{Name: "pay", Work: 8 * time.Second, Questions: 1, Failures: 2}, withRetries(1)) // either task would fail

		// The oracle checks that the job ends, although nobody replies to the duplicate.
		w.expectBroken(promiseNoResend)
	},
	"job that waits for its retry keeps its position in the context": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "open", Work: 4 * time.Second, Failures: 1}, inContext("month"), withRetries(1))
		w.mustAwait(books, "open", v1alpha1.ReasonWorking)

		a.submit(books, script{Name: "close", Work: time.Second}, inContext("month"))

		w.mustAwait(books, "open", v1alpha1.ReasonCompleted)
		w.mustAwait(books, "close", v1alpha1.ReasonCompleted)
		a.expectStartOrder("open", "open", "close") // the failed task, its retry, and only then the next job
	},
	"refused reply makes way for its correction": func(w *world) {
		a := w.setUp(traits{})
		a.awaitQuestion()
		question := w.get(books, "pay").Status.Question
		w.run("kubectl delegation reply -n books pay %s", invalidReply)
		time.Sleep(30 * time.Second) // the agent refuses the reply

		w.run("kubectl delegation reply -n books pay '%s'", replyTo(question))

		w.expectPhaseAfter(30*time.Second, "pay", v1alpha1.PhaseCompleted)
	},
	"job that has run into its deadline can be retried": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "slow", Work: time.Hour}, withActiveDeadline(5))
		w.mustAwait(books, "slow", v1alpha1.ReasonDeadlineExceeded)

		w.run("kubectl delegation retry -n books slow --force")
		time.Sleep(30 * time.Second) // the retry is sent

		a.expectStartedTasks(2)
	},
	"jobs wait while their failed source is replaced": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "books", Work: time.Second, Failures: 9})
		a.submit(books, script{Name: "audit", Work: time.Second}, withResultOf("books"))
		w.mustAwait(books, "audit", v1alpha1.ReasonDependencyFailed)

		// Another finalizer makes the deletion last long enough for the waiting job to see it.
		w.run(`kubectl patch delegation -n books books -p '{"metadata":{"finalizers":["example.com/backup"]}}'`)
		w.run("kubectl delete delegation -n books books")
		time.Sleep(5 * time.Second)
		w.run(`kubectl patch delegation -n books books -p '{"metadata":{"finalizers":null}}'`)
		a.submit(books, script{Name: "books", Work: time.Second})

		w.mustAwait(books, "audit", v1alpha1.ReasonCompleted)
	},
	"messages of a context go in the order of their names within a second": func(w *world) {
		a := w.setUp(traits{})

		a.submitBatch(books, 12, script{Name: "step", Work: 3 * time.Second}, inContext("month"))

		a.expectStartsInOrder("step-11")
		a.expectStartedTasks(12)
	},
	"older job that is resumed doesn't enter a context together with a newer one": func(w *world) {
		a := w.setUp(traits{lookup: v1alpha1.LookupNone})

		for _, name := range strings.Split("abcdefghijklmnop", "") { // the race takes only milliseconds
			a.submitBatch(books, 2, script{Name: name, Work: time.Second}, inContext(name), suspended)
			w.mustAwait(books, name+"-01", v1alpha1.ReasonSuspended)

			w.setSuspend("delegation", books, name+"-01", false)
			w.setSuspend("delegation", books, name+"-00", false)
		}

		// The oracle checks that the messages of each context are serialized.
	},
	"message isn't taken for the reply to the question of a canceled job": func(w *world) {
		a := w.setUp(traits{cantCancel: true, lookup: v1alpha1.LookupNone})
		a.submit(books, script{Name: "pay", Work: time.Second, Questions: 1}, inContext("month"))
		a.submit(books, script{Name: "report"}, inContext("month"))
		w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)

		w.run("kubectl delegation cancel -n books pay")
		time.Sleep(time.Minute) // the job ends, but its task keeps asking

		w.expectMessage(books, "report", "a different context")
		a.expectTasks("report")
	},
	"cancellation is sent although polls fail": func(w *world) {
		a := w.setUp(traits{failsPolls: true})
		a.submit(books, script{Name: "pay", Work: time.Hour})
		w.mustAwait(books, "pay", v1alpha1.ReasonAgentFailing)

		w.run("kubectl delegation cancel -n books pay")

		w.mustAwait(books, "pay", v1alpha1.ReasonCanceled)
	},
	"cancellation is sent although polls hang": func(w *world) {
		a := w.setUp(traits{hangsInPolls: true})
		a.submit(books, script{Name: "pay", Work: time.Hour})
		w.mustAwait(books, "pay", v1alpha1.ReasonWorking)

		w.run("kubectl delegation cancel -n books pay")

		w.mustAwait(books, "pay", v1alpha1.ReasonCanceled)
	},
	"namespace that may no longer use the agent doesn't count against the task limit": func(w *world) {
		a := w.setUp(traits{limits: limitTo(1)})
		a.submit(books, script{Name: "long", Work: 10 * time.Minute})
		w.mustAwait(books, "long", v1alpha1.ReasonWorking)
		a.submit(platform, script{Name: "own", Work: time.Second})
		w.mustAwait(platform, "own", v1alpha1.ReasonQueued)

		w.run(`kubectl patch remoteagent -n platform shared -p '{"spec":{"allowedNamespaces":{"from":"Same"}}}'`)

		w.mustAwait(platform, "own", v1alpha1.ReasonCompleted)
	},
	"job that is marked as done has no results for its dependents": func(w *world) {
		a := w.setUp(traits{lookup: v1alpha1.LookupNone})
		a.loseNextResponse()
		w.disturbFor(time.Minute)
		a.submit(books, script{Name: "refund", Work: time.Second})
		a.submit(books, script{Name: "audit"}, withResultOf("refund"))
		w.mustAwait(books, "refund", v1alpha1.ReasonOutcomeUnknown)

		w.run("kubectl delegation resolve -n books refund --done --note 'the bank has it'")

		w.mustAwait(books, "refund", v1alpha1.ReasonCompleted)
		w.mustAwait(books, "audit", v1alpha1.ReasonRejected)
		w.expectMessage(books, "audit", "marked the job as done")
	},

	// The on-call user runs the command that each of these conditions suggests.
	"user ends a job with wrong credentials": func(w *world) {
		a := w.setUp(traits{})
		a.stopGateway(http.StatusUnauthorized, 5*time.Minute)
		a.submit(books, script{Name: "pay"})

		w.endByAdvice(books, "pay", v1alpha1.ReasonAuthenticationFailed)
	},
	"user resends a message that went to a wrong endpoint": func(w *world) {
		a := w.setUp(traits{})
		a.refuseMessages(http.StatusPermanentRedirect, 10*time.Second)
		a.submit(books, script{Name: "pay", Work: time.Second})
		time.Sleep(time.Minute) // the redirects end

		w.endByAdvice(books, "pay", v1alpha1.ReasonWrongEndpoint)

		a.expectTasks("pay", completed)
	},
	"user ends an overdue job whose agent is gone": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "pay", Work: time.Hour}, withActiveDeadline(30))
		w.mustAwait(books, "pay", v1alpha1.ReasonWorking)
		a.stopGateway(http.StatusServiceUnavailable, 10*time.Minute)

		w.endByAdvice(books, "pay", v1alpha1.ReasonOverdue)
	},
	"user ends a canceled job whose agent is gone": func(w *world) {
		const advice = "kubectl delegation resolve -n books pay --abandon"

		a := w.setUp(traits{})
		a.submit(books, script{Name: "pay", Work: time.Hour})
		w.mustAwait(books, "pay", v1alpha1.ReasonWorking)
		a.stopGateway(http.StatusServiceUnavailable, 10*time.Minute)

		w.run("kubectl delegation cancel -n books pay")
		w.mustAwait(books, "pay", v1alpha1.ReasonCanceling)
		w.expectSuggestion(books, "pay", advice)

		w.run(advice)
		w.mustAwait(books, "pay", v1alpha1.ReasonAbandoned)
	},
	"user ends a job while its message gets no response": func(w *world) {
		silent := traits{neverResponds: true, lookup: v1alpha1.LookupNone}
		silent.limits.AttemptTimeout.Duration = time.Hour
		a := w.setUp(silent)
		a.submit(books, script{Name: "pay", Work: time.Hour})
		w.mustAwait(books, "pay", v1alpha1.ReasonAwaitingResponse)

		w.run("kubectl delegation resolve -n books pay --abandon")

		w.mustAwait(books, "pay", v1alpha1.ReasonAbandoned)
	},
	"user ends a job whose RemoteAgent doesn't exist": func(w *world) {
		w.startManager()
		unregistered := w.startAgent(platform, "shared", traits{})
		unregistered.submit(platform, script{Name: "pay"})

		w.endByAdvice(platform, "pay", v1alpha1.ReasonObjectNotFound)
	},
}

// awaitQuestion submits the job "pay", which asks once after a second, and waits for that question.
func (a *agent) awaitQuestion() {
	a.submit(books, script{Name: "pay", Work: time.Second, Questions: 1})
	a.w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)
}

// endByAdvice waits for a reason, runs the command that it suggests, and expects the Delegation to end soon.
func (w *world) endByAdvice(namespace, name string, reason v1alpha1.Reason) {
	w.mustAwait(namespace, name, reason)

	w.followAdvice(namespace, name)
	time.Sleep(30 * time.Second)

	d := w.get(namespace, name)
	w.expect(hasEnded(d), "after the advice for %s the job is %s; want it to have ended", reason, describe(d))
}
