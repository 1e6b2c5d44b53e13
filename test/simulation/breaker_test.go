// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"net/http"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
)

// breakerScenarios check that a failing agent doesn't drain its queue, and that a failing job doesn't block it.
//
// Time is virtual. Each namespace has a circuit breaker for each agent, which opens after a failed ping or three failed
// messages in a row. After a pause of one minute it lets one job through as a trial, alternately the newest and the
// oldest. Each failed trial doubles the pause, up to 15 minutes. A job whose calls get errors for five minutes needs a
// user.
var breakerScenarios = map[string]func(*world){
	"short outage with HTTP 500 makes no job Unknown": func(w *world) {
		a := w.setUp(traits{holdsResponse: true})
		time.Sleep(time.Minute) // the agent is Ready before the outage
		a.stopGateway(http.StatusInternalServerError, 20*time.Second)

		a.submitBatch(books, 4, script{Name: "pay", Work: 2 * time.Minute})
		time.Sleep(firstBreakerPause + 30*time.Second)

		a.expectStartedTasks(4)
	},
	"jobs that queue behind blocking sends stop reporting an outage that is over": func(w *world) {
		a := w.setUp(traits{holdsResponse: true, limits: v1alpha1.Delivery{MaxInFlight: 1}})
		time.Sleep(time.Minute) // the agent is Ready before the outage
		a.stopGateway(http.StatusInternalServerError, 20*time.Second)

		a.submitBatch(books, 3, script{Name: "pay", Work: 3 * time.Minute})
		w.mustAwait(books, "pay-02", v1alpha1.ReasonAgentFailing)
		w.expectMessage(books, "pay-00", "InternalServerError")

		time.Sleep(2 * time.Minute) // the outage and the pause end, and one job takes the only place
		w.expectReason("pay-01", v1alpha1.ReasonQueued)
	},
	"failing agent costs one job for each pause, and the rest keep their order": func(w *world) {
		a := w.setUp(traits{holdsResponse: true, lookup: v1alpha1.LookupNone, limits: limitTo(1)})
		a.refuseMessages(http.StatusInternalServerError, 6*time.Minute)

		// pay-00, pay-01 and pay-02 fail, which opens the breaker.
		a.submitBatch(books, 9, script{Name: "pay", Work: time.Minute})
		w.mustAwait(books, "pay-05", v1alpha1.ReasonAgentFailing)
		w.expectNoWriteDuring(5*time.Minute, "pay-05")

		// The trials follow pauses of one, two and four minutes. pay-08 (the newest) and pay-03 (the oldest) fail. pay-07 (the
		// newest again) comes after the outage and closes the breaker, so the rest start from the oldest.
		time.Sleep(8 * time.Minute) // the last two minutes of the pauses, four jobs of a minute, and a margin
		a.expectStartOrder("pay-07", "pay-04", "pay-05", "pay-06")
	},
	"no trial is sent while the gateway is down, and a deleted trial is replaced": func(w *world) {
		a := w.setUp(traits{holdsResponse: true})
		time.Sleep(time.Minute) // the agent is Ready before the outage
		a.stopGateway(http.StatusInternalServerError, time.Minute)
		a.submitBatch(books, 3, script{Name: "pay", Work: time.Minute})
		w.mustAwait(books, "pay-02", v1alpha1.ReasonAgentFailing)

		// The first trial is the newest job, pay-02.
		a.stopGateway(http.StatusServiceUnavailable, 3*time.Minute)
		w.mustAwait(books, "pay-02", v1alpha1.ReasonAgentUnreachable)

		w.run("kubectl delete delegation -n books pay-02")
		w.mustAwait(books, "pay-01", v1alpha1.ReasonCompleted)
	},
	"bad messages hold back no other namespace": func(w *world) {
		a := w.setUp(traits{holdsResponse: true, lookup: v1alpha1.LookupNone, limits: limitTo(1)})
		a.failCalls(isPoison)

		a.submitBatch(books, 6, script{Name: "poison"})
		w.mustAwait(books, "poison-05", v1alpha1.ReasonAgentFailing)

		a.expectPromptStart(travel, "trip")

		// Cleanup: the bad jobs have to be able to end.
		a.failCalls(nil)
	},
	"resends that wait for the breaker leave their capacity to its trial": func(w *world) {
		a := w.setUp(traits{holdsResponse: true, lookup: v1alpha1.LookupNone, limits: limitTo(3)})
		a.refuseMessages(http.StatusInternalServerError, time.Minute)

		a.submitBatch(books, 5, script{Name: "pay", Work: time.Minute}, safeToRepeat)

		time.Sleep(15 * time.Minute) // each resend waits for the attemptTimeout
		a.expectStartedTasks(5)
		a.expectOpenTasks(0)
	},
	"lost responses open no breaker if the tasks are found": func(w *world) {
		a := w.setUp(traits{})
		w.disturbFor(time.Minute)
		a.changeGateway(func(g *gateway) { g.losesResponses = 4 }) // one more than opens a breaker

		a.submitBatch(books, 4, script{Name: "pay", Work: time.Minute})
		w.mustAwait(books, "pay-00", v1alpha1.ReasonWorking)

		a.expectPromptStart(books, "next")
	},
	"agent that fails every ping needs only one trial": func(w *world) {
		a := w.setUp(traits{holdsResponse: true, lookup: v1alpha1.LookupNone})
		a.failCalls(func(c call) bool { return c.subject() == agentclient.PingTaskID })

		a.submit(books, script{Name: "first", Work: 2 * time.Minute})
		w.mustAwait(books, "first", v1alpha1.ReasonCompleted)

		a.expectPromptStart(travel, "trip")
	},
	"message that always fails doesn't block the queue": func(w *world) {
		a := w.setUp(traits{holdsResponse: true, deduplicates: true, limits: limitTo(1)})
		a.failCalls(isPoison)

		a.submit(books, script{Name: "poison"})
		w.mustAwait(books, "poison", v1alpha1.ReasonRecovering)
		w.expectMessage(books, "poison", "InternalServerError")

		time.Sleep(errorsNeedUserAfter)
		w.mustAwait(books, "poison", v1alpha1.ReasonAgentError)
		a.expectPromptStart(books, "next")
	},
	"task whose polls always fail doesn't block the queue": func(w *world) {
		a := w.setUp(traits{limits: limitTo(1)})
		a.submit(books, script{Name: "broken", Work: time.Hour})
		w.mustAwait(books, "broken", v1alpha1.ReasonWorking)
		taskID := w.get(books, "broken").Status.TaskID

		a.failCalls(func(c call) bool { return c.subject() == taskID })
		w.mustAwait(books, "broken", v1alpha1.ReasonAgentFailing)
		w.expectMessage(books, "broken", "InternalServerError")

		time.Sleep(errorsNeedUserAfter)
		w.mustAwait(books, "broken", v1alpha1.ReasonAgentError)
		a.expectPromptStart(books, "next")
	},
	"expired token releases no running task":        outageReleasesNoTask(http.StatusUnauthorized),
	"outage with HTTP 500 releases no running task": outageReleasesNoTask(http.StatusInternalServerError),

	"trickle of cancels delays no new job":                 trickleDelaysNoNewJob(traits{}),
	"trickle of cancels delays no new job at a rate limit": trickleDelaysNoNewJob(withDeclaredRate(120, traits{})),
}

// trickleDelaysNoNewJob creates a job while other jobs are canceled one after the other.
func trickleDelaysNoNewJob(agent traits) func(*world) {
	return func(w *world) {
		a := w.setUp(agent)
		a.submitBatch(books, 10, script{Name: "old", Work: time.Hour})
		w.mustAwait(books, "old-09", v1alpha1.ReasonWorking)

		w.users.Go(func() {
			for i := range 10 {
				w.run("kubectl delegation cancel -n books old-%02d", i)
				time.Sleep(2 * time.Second) // shorter than the five seconds for which a cancel holds back queued jobs
			}
		})
		time.Sleep(3 * time.Second) // the cancels are under way

		a.expectPromptStart(books, "new")
	}
}

// outageReleasesNoTask checks that a task keeps counting against the task limit while all calls to its agent fail.
func outageReleasesNoTask(status int) func(*world) {
	return func(w *world) {
		a := w.setUp(traits{limits: limitTo(1)})
		a.submit(books, script{Name: "long", Work: 15 * time.Minute})
		w.mustAwait(books, "long", v1alpha1.ReasonWorking)
		a.submit(books, script{Name: "next", Work: time.Minute})

		a.stopGateway(status, 10*time.Minute)
		time.Sleep(9 * time.Minute) // well beyond errorsNeedUserAfter, and still within the outage

		next := w.get(books, "next")
		isQueued := next.Status.Delivery.Internal.WaitsFor == v1alpha1.WaitsForAdmission
		w.expect(isQueued, "the next job is %s; want it to wait for admission", describe(next))
	}
}

// failCalls makes the gateway respond with 500 to the calls that match, or to none if matches is nil.
func (a *agent) failCalls(matches func(call) bool) {
	a.changeGateway(func(g *gateway) { g.fails = matches })
}

func isPoison(c call) bool {
	return strings.Contains(c.params.Get("message.parts.0.text").Str, "poison")
}

// expectPromptStart submits a job, and checks that nothing holds it back.
func (a *agent) expectPromptStart(namespace, name string) {
	a.submit(namespace, script{Name: name, Work: time.Minute})
	time.Sleep(10 * time.Second)

	a.w.expect(a.hasStarted(name), "%s is still %s; want its task to have begun", name, describe(a.w.get(namespace, name)))
}
