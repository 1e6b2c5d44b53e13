// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"fmt"
	"net/http"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// rateLimitScenarios put an agent behind a gateway that limits its requests.
//
// Time is virtual. The first argument of withDeclaredRate is in requests per minute. A 429 pauses the new jobs of a
// namespace for at most a minute.
var rateLimitScenarios = map[string]func(*world){
	"a batch stays within a declared rate limit, and an approval overtakes it": func(w *world) {
		limited := withDeclaredRate(30, traits{holdsResponse: true, lookup: v1alpha1.LookupNone})
		limited.limits.MaxInFlight = 16
		a := w.setUp(limited)
		a.submit(books, script{Name: "approve", Work: 50 * time.Second, Questions: 1})
		w.mustAwait(books, "approve", v1alpha1.ReasonInputRequired)
		a.submitBatch(books, 30, script{Name: "pay", Work: 40 * time.Second})
		time.Sleep(10 * time.Second) // most of the batch waits for the rate limit

		w.answerQuestionOf("approve")
		time.Sleep(15 * time.Second) // far less than the batch needs
		approved := a.listTasks(func(t *task) bool { return len(t.replies) > 0 })
		w.expect(len(approved) == 1, "%d tasks have a reply; want the approval to overtake the batch", len(approved))

		time.Sleep(4 * time.Minute) // the batch ends
		a.expectStartedTasks(31)    // the batch and "approve"
		a.expectNoThrottling()
		allowed, _ := a.listRequests()
		w.expect(len(allowed) <= 72, "32 messages took %d requests; want about two each", len(allowed))
	},
	"a job is Sending while the search for a duplicate task waits for the rate limit": func(w *world) {
		a := w.setUp(traits{limits: v1alpha1.Delivery{RequestsPerMinute: 6}})

		a.submit(books, script{Name: "pay", Work: time.Minute})

		a.awaitTaskOf("pay")
		w.expectPhaseAfter(6*time.Second, "pay", v1alpha1.PhaseSending)
	},
	"a task is polled rarely while its reply awaits the response": func(w *world) {
		a := w.setUp(traits{holdsResponse: true})
		a.submit(books, script{Name: "approve", Work: 50 * time.Second, Questions: 1})
		w.mustAwait(books, "approve", v1alpha1.ReasonInputRequired)

		w.answerQuestionOf("approve")
		time.Sleep(5 * time.Second) // the reply is sent, and its response takes 50 seconds

		requests := a.countRequestsDuring(40 * time.Second)
		w.expect(requests <= 1, "the agent got %d requests while it worked on the reply; want at most 1", requests)
	},
	"a cancel overtakes the polls that wait for the rate limit": func(w *world) {
		limited := withDeclaredRate(30, traits{})
		limited.limits.MaxInFlight = 2
		a := w.setUp(limited)
		a.submitBatch(books, 20, script{Name: "pay", Work: 10 * time.Minute})
		time.Sleep(4 * time.Minute) // all tasks begin, and only polls remain

		w.run("kubectl delegation cancel -n books pay-19")

		began := time.Now()
		w.mustAwait(books, "pay-19", v1alpha1.ReasonCanceled)
		took := time.Since(began)
		w.expect(took < 6*time.Second, "the cancel took %s; want the time of two requests", took)
	},
	"a job that waits for the rate limit names it, in one write": func(w *world) {
		a := w.setUp(withDeclaredRate(1, traits{}))
		time.Sleep(discoveryTime)

		a.submit(books, script{Name: "pay", Work: time.Second}, withMessageID("pay"))
		w.mustAwait(books, "pay", v1alpha1.ReasonAgentBusy)

		w.expectMessage(books, "pay", "(limit: requestsPerMinute)")
		w.expectNoWriteDuring(10*time.Second, "pay")
	},
	"waiting for the rate limit counts against no timeout": func(w *world) {
		a := w.setUp(withDeclaredRate(1, traits{}))
		time.Sleep(discoveryTime) // only a job without a status reports the wait, so the RemoteAgent has to be ready
		a.changeGateway(func(g *gateway) { g.repeats = 1 })

		a.submit(books, script{Name: "pay", Work: 15 * time.Minute}, withMessageID("pay"))
		w.mustAwait(books, "pay", v1alpha1.ReasonAgentBusy)
		w.expect(!w.get(books, "pay").Spec.Attempted, "the journal was written before the wait")

		// The duplicate is found and canceled.
		time.Sleep(10 * time.Minute)
		a.expectStartedTasks(2)
		a.expectOpenTasks(1)
		w.expectBroken(promiseNoResend, promiseConsent)
	},
	"a bulk delete at a low rate limit orphans no task": func(w *world) {
		limited := withDeclaredRate(4, traits{lookup: v1alpha1.LookupNone})
		limited.limits.MaxInFlight = 2
		a := w.setUp(limited)
		a.submitBatch(books, 15, script{Name: "pay", Work: time.Hour})
		time.Sleep(15 * time.Minute) // all tasks begin

		w.run("kubectl delete delegation -n books -l batch=pay")
		time.Sleep(10 * time.Minute) // twice the deletionTimeout

		a.expectStartedTasks(15)
		a.expectOpenTasks(0)
	},
	"a bulk delete at a low rate limit ends although the agent is down": func(w *world) {
		a := w.setUp(withDeclaredRate(30, traits{}))
		a.submitBatch(books, 10, script{Name: "pay", Work: time.Hour})
		time.Sleep(3 * time.Minute) // all tasks begin

		a.stopGateway(http.StatusServiceUnavailable, 15*time.Minute)
		w.run("kubectl delete delegation -n books -l batch=pay")
		time.Sleep(10 * time.Minute) // twice the deletionTimeout, and still within the outage

		left, _ := w.api.list(objectKey{resource: delegations}, "")
		w.expect(len(left) == 0, "%d jobs still exist; want none", len(left))
	},
	"a draining manager and its successor stay within the rate limit together": func(w *world) {
		_, a := w.setUpLeader(withDeclaredRate(30, traits{holdsResponse: true, storesLate: true}))
		a.submitBatch(books, 10, script{Name: "pay", Work: time.Minute})
		time.Sleep(25 * time.Second) // the first sends are open, and the rest are queued

		w.run("kubectl delegation cancel -n books pay-01")
		w.restartManager()

		time.Sleep(5 * time.Minute) // all jobs end
		a.expectNoThrottling()
	},
	"a successor leaves room for the histories that a draining manager reads": func(w *world) {
		limited := traits{holdsResponse: true, storesLate: true, respondsWithoutHistory: true, lookup: v1alpha1.LookupNone}
		limited.rateLimit = rateLimit{perMinute: 60, slides: true}
		limited.limits = v1alpha1.Delivery{RequestsPerMinute: 60, MaxInFlight: 16}
		_, a := w.setUpLeader(limited)
		a.submitBatch(books, 60, script{Name: "pay", Work: 40 * time.Second})
		time.Sleep(40 * time.Second) // 16 sends are open, and the rest are queued

		w.restartManager()

		time.Sleep(5 * time.Minute) // all jobs end
		a.expectNoThrottling()
	},
	"no message is sent if its time ends between the ping and its turn": func(w *world) {
		a := w.setUp(withDeclaredRate(1, traits{}))
		time.Sleep(3 * time.Minute) // the rate limit recovers from the agent's discovery

		a.submit(books, script{Name: "bid", Work: time.Minute}, notAfter(30*time.Second))

		w.expectPhaseAfter(2*time.Minute, "bid", v1alpha1.PhaseUndelivered)
		a.expectStartedTasks(0)
	},
	"a job gets through a rate limit that isn't declared": func(w *world) {
		a := w.setUp(traits{holdsResponse: true, rateLimit: rateLimit{perMinute: 6, evenlySpaced: true}})
		time.Sleep(time.Minute) // the rate limit recovers from the agent's discovery

		a.submit(books, script{Name: "pay", Work: time.Minute})

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		attempts := w.get(books, "pay").Status.Attempts
		w.expect(attempts == 5, "it took %d attempts; want 5, with gaps of 0, 2, 4, 8 and 16 seconds", attempts)
	},
	"a reply gets through an undeclared limit of one request a second":  repliesAt(evenly(60), 0),
	"a reply gets through an undeclared limit of six requests a minute": repliesAt(evenly(6), 0),
	"a reply gets through an undeclared limit beside other jobs' polls": repliesAt(evenly(60), 20),
	"a reply gets through an undeclared token bucket that polls drain":  repliesAt(rateLimit{perMinute: 30, burst: 30}, 40),
	"a reply gets through an undeclared limit per minute that polls use up": func(w *world) {
		// The reply has one chance a minute, and may lose several in a row to the polls.
		replyBesidePolls(w, rateLimit{perMinute: 30}, 40, 20*time.Minute)
	},
	// The replies need 36 requests, and the polls take at least half of the limit.
	"a batch of replies gets through an undeclared limit per minute":    repliesInABatch(12, 15*time.Minute),
	"a batch of replies gets through a limit of four requests a minute": repliesInABatch(4, 90*time.Minute),

	"a reply that gets a 429 causes no poll by its job": func(w *world) {
		a := w.setUp(traits{})
		a.awaitQuestion()
		time.Sleep(3 * time.Minute) // the job's polls slow down to one a minute
		a.refuseMessages(http.StatusTooManyRequests, time.Minute)

		w.answerQuestionOf("pay")

		requests := a.countRequestsDuring(50 * time.Second)
		attempts := int(w.get(books, firstReply).Status.Attempts)
		w.expect(requests <= 4*attempts+2, "%d attempts took %d requests; want four each, and a regular poll or two", attempts, requests)
	},
	"a quota on messages doesn't age the check of a reply's question": func(w *world) {
		a := w.setUp(traits{})
		a.awaitQuestion()
		a.refuseMessages(http.StatusTooManyRequests, time.Minute)

		w.answerQuestionOf("pay")

		w.expectEnd(books, firstReply, 3*time.Minute, v1alpha1.PhaseCompleted)
		age := a.findOldestCheckOfReply()
		w.expect(age < time.Second, "a reply was sent %s after the previous poll; want no gap", age)
	},
	"a reply to a lost task doesn't use up an undeclared limit": func(w *world) {
		a := w.setUp(traits{lookup: v1alpha1.LookupNone})
		a.awaitQuestion()
		a.forgetTasks()
		w.answerQuestionOf("pay")
		w.mustAwait(books, firstReply, v1alpha1.ReasonWaitingForDelegation)

		a.setLimit(evenly(30))
		time.Sleep(20 * time.Second) // the backoffs grow

		requests := a.countRequestsDuring(30 * time.Second)
		w.expect(requests <= 10, "the agent got %d requests; want far fewer than the 15 that it allows", requests)
		w.expectEnd(books, "pay", 3*time.Minute, v1alpha1.PhaseFailed)
	},
	"a job that checks its context gets through an undeclared limit": func(w *world) {
		a := w.setUp(traits{rateLimit: evenly(60)})

		a.submit(books, script{Name: "pay", Work: time.Second}, inContext("c"))

		w.expectEnd(books, "pay", 3*time.Minute, v1alpha1.PhaseCompleted)
	},
	"a job waits quietly for a busy context at an undeclared limit": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "audit", Work: 10 * time.Minute}, inContext("c"), orphaning)
		w.mustAwait(books, "audit", v1alpha1.ReasonWorking)
		w.deleteAndWait(books, "audit")
		a.setLimit(evenly(60))

		a.submit(books, script{Name: "pay", Work: time.Second}, inContext("c"), withMessageID("m-1"))
		time.Sleep(3 * time.Minute) // the job finds a gap that suits the limit

		w.expectNoWriteDuring(5*time.Minute, "pay")
		w.expectReason("pay", v1alpha1.ReasonWaitingForContext)
		w.expectEnd(books, "pay", 5*time.Minute, v1alpha1.PhaseCompleted)
	},
	"a job that waits for a busy context uses less than half of a low limit": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "audit", Work: 10 * time.Minute}, inContext("c"), orphaning)
		w.mustAwait(books, "audit", v1alpha1.ReasonWorking)
		w.deleteAndWait(books, "audit")
		a.setLimit(evenly(12))

		a.submit(books, script{Name: "pay", Work: time.Second}, inContext("c"), withMessageID("m-1"))
		time.Sleep(3 * time.Minute) // the job finds a gap that suits the limit

		requests := a.countRequestsDuring(5 * time.Minute)
		w.expect(requests < 30, "the job made %d requests in five minutes; want fewer than 30", requests)
	},
	"a job keeps backing off from a busy context after a 429": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "audit", Work: 15 * time.Minute}, inContext("c"), orphaning)
		w.mustAwait(books, "audit", v1alpha1.ReasonWorking)
		w.deleteAndWait(books, "audit")
		a.submit(books, script{Name: "pay", Work: time.Second}, inContext("c"))
		time.Sleep(5 * time.Minute) // the backoff reaches its maximum

		a.stopGateway(http.StatusTooManyRequests, time.Minute)
		w.mustAwait(books, "pay", v1alpha1.ReasonAgentBusy)
		w.mustAwait(books, "pay", v1alpha1.ReasonWaitingForContext)

		requests := a.countRequestsDuring(20 * time.Second)
		w.expect(requests <= 2, "the agent got %d requests; want at most one listing and its lookup", requests)
	},
	"a cancel gets through an undeclared limit": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "pay", Work: 10 * time.Minute})
		w.mustAwait(books, "pay", v1alpha1.ReasonWorking)
		a.setLimit(evenly(6))

		w.run("kubectl delegation cancel -n books pay")

		w.expectEnd(books, "pay", 3*time.Minute, v1alpha1.PhaseCanceled)
	},
	"each job of a batch is canceled at an undeclared limit": func(w *world) {
		a := w.setUp(traits{})
		a.submitBatch(books, 5, script{Name: "pay", Work: 10 * time.Minute})
		w.mustAwait(books, "pay-04", v1alpha1.ReasonWorking)
		a.setLimit(evenly(60))

		w.run("kubectl delegation cancel -n books -l batch=pay")

		time.Sleep(4 * time.Minute) // less than the deletionTimeout, and than the tasks work
		a.expectStartedTasks(5)
		a.expectOpenTasks(0)
	},
	"a question times out although its cancellation keeps failing at an undeclared limit": func(w *world) {
		a := w.setUp(traits{cantCancel: true})
		a.submit(books, script{Name: "pay", Work: time.Second, Questions: 1}, withInputTimeout(time.Minute))
		w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)

		a.setLimit(evenly(3))

		w.expectEnd(books, "pay", 15*time.Minute, v1alpha1.PhaseFailed)
	},
	"a deletion cancels its task at an undeclared limit": func(w *world) {
		a := w.setUp(traits{rateLimit: evenly(60)})
		a.submit(books, script{Name: "pay", Work: 10 * time.Minute})
		w.mustAwait(books, "pay", v1alpha1.ReasonWorking)

		w.deleteAndWait(books, "pay")

		a.expectTasks("pay", canceled)
	},
	"one job's gap doesn't slow another tenant's batch": func(w *world) {
		a := w.setUp(traits{})
		time.Sleep(discoveryTime)
		a.refuseMessages(http.StatusTooManyRequests, time.Second)
		a.submit(books, script{Name: "refused", Work: time.Second})
		time.Sleep(2 * time.Second) // the job gets its 429

		a.submitBatch(travel, 30, script{Name: "trip", Work: time.Second})

		w.expectEnd(travel, "trip-29", 20*time.Second, v1alpha1.PhaseCompleted)
	},
	"a message that gets a 429 delays only the new jobs of its namespace, for a minute": func(w *world) {
		a := w.setUp(traits{limits: v1alpha1.Delivery{MaxInFlight: 1}, pollInterval: 2 * time.Second})
		a.submit(books, script{Name: "running", Work: 10 * time.Minute})
		a.submit(books, script{Name: "asking", Work: time.Second, Questions: 1})
		time.Sleep(10 * time.Second) // one task works, and the other asks

		a.changeGateway(func(g *gateway) { g.retryAfter = "300" })
		a.refuseMessages(http.StatusTooManyRequests, 5*time.Second)
		a.submit(books, script{Name: "refused", Work: time.Minute})
		time.Sleep(5 * time.Second) // the job gets its 429, and the pause of a minute begins

		// A new job waits, but a reply doesn't.
		a.submit(books, script{Name: "paused", Work: time.Minute})
		w.answerQuestionOf("asking")
		w.expectPhaseAfter(35*time.Second, "asking", v1alpha1.PhaseCompleted)
		w.expectReason("paused", v1alpha1.ReasonQueued)

		// Neither does another namespace, or a cancel.
		a.submit(travel, script{Name: "other", Work: time.Minute})
		w.run("kubectl delegation cancel -n books running")
		time.Sleep(5 * time.Second)
		w.expect(a.hasStarted("other"), "the job of the other namespace hasn't begun")
		w.expectReason("running", v1alpha1.ReasonCanceled)

		// After a minute, only the refused job still waits.
		time.Sleep(20 * time.Second)
		w.expect(a.hasStarted("paused"), "the new job hasn't begun after the pause")
		w.expect(!a.hasStarted("refused"), "the refused job has begun before its Retry-After")
	},
}

// repliesAt expects a reply to get through a rate limit that isn't declared within a few minutes.
func repliesAt(limit rateLimit, otherJobs int) func(*world) {
	return func(w *world) { replyBesidePolls(w, limit, otherJobs, 4*time.Minute) }
}

// replyBesidePolls answers a question at a rate limit that isn't declared. The tasks of the other jobs outlast the reply's deadline.
func replyBesidePolls(w *world, limit rateLimit, otherJobs int, deadline time.Duration) {
	a := w.setUp(traits{})
	a.awaitQuestion()
	a.submitBatch(books, otherJobs, script{Name: "other", Work: deadline + 8*time.Minute})
	a.setLimit(limit)
	time.Sleep(3 * time.Minute) // the other jobs use up the limit

	w.answerQuestionOf("pay")

	w.expectEnd(books, firstReply, deadline, v1alpha1.PhaseCompleted)
	a.setLimit(rateLimit{})
}

// withDeclaredRate adds a gateway that allows no bursts, and declares its limit in the RemoteAgent.
func withDeclaredRate(perMinute int32, t traits) traits {
	t.rateLimit = rateLimit{perMinute: perMinute, evenlySpaced: true}
	t.limits.RequestsPerMinute = perMinute
	return t
}

// countRequestsDuring lets time pass, and returns how many requests the rate limit has let through meanwhile.
func (a *agent) countRequestsDuring(duration time.Duration) int {
	before, _ := a.listRequests()
	time.Sleep(duration)
	after, _ := a.listRequests()
	return len(after) - len(before)
}

// findOldestCheckOfReply returns the longest time between a reply and the request before it.
func (a *agent) findOldestCheckOfReply() time.Duration {
	requests, _ := a.listRequests()

	var longest time.Duration
	for i, r := range requests {
		if r.isReply() {
			longest = max(longest, r.at.Sub(requests[i-1].at))
		}
	}
	return longest
}

// repliesInABatch answers twelve questions at once, and expects their tasks to end within a time.
func repliesInABatch(perMinute int32, within time.Duration) func(*world) {
	return func(w *world) {
		a := w.setUp(traits{})
		a.submitBatch(books, 12, script{Name: "pay", Work: time.Second, Questions: 1})
		time.Sleep(time.Minute) // all tasks ask
		a.setLimit(rateLimit{perMinute: perMinute})

		for i := range 12 {
			w.answerQuestionOf(fmt.Sprintf("pay-%02d", i))
		}

		time.Sleep(within)
		a.expectOpenTasks(0)
	}
}
