// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// queueScenarios send batches to ordinary agents. Unless a scenario declares a limit, the settings are the defaults.
//
// Time is virtual. By default, four sends to an agent may be open at a time. Three failed messages in a row open the
// circuit breaker for a minute, and its first trial is the newest job. A job in doubt counts against the task limit for
// a minute.
var queueScenarios = map[string]func(*world){
	"model outage costs a few jobs, and a rollout costs none": func(w *world) {
		_, a := w.setUpLeader(onlyResponds)
		time.Sleep(discoveryTime)
		a.refuseMessages(http.StatusInternalServerError, 50*time.Second)

		a.submitBatch(books, 20, script{Name: "pay", Work: time.Second})
		w.mustAwait(books, "pay-19", v1alpha1.ReasonAgentFailing)

		// The limit is the four sends that begin together, and one more after each of the first two failures.
		sent := len(a.listArrivals())
		w.expect(sent <= 6, "%d jobs were sent before the breaker opened; want at most 6", sent)

		w.restartManager()
		time.Sleep(40 * time.Second) // less than firstBreakerPause
		a.expectArrivals(sent)
	},
	"cancel --phase Queued includes jobs whose wait isn't reported yet": func(w *world) {
		a := w.submitTenBlockingJobs()
		time.Sleep(10 * time.Second)

		w.run("kubectl delegation cancel -n books --phase Queued")

		a.expectOnlyFirstJobsToRun(4)
	},
	"cancel --phase Queued includes jobs that maxInFlight holds": func(w *world) {
		a := w.submitTenBlockingJobs()
		w.mustAwait(books, "pay-09", v1alpha1.ReasonQueued)
		w.expectReason("pay-00", v1alpha1.ReasonAwaitingResponse)

		w.run("kubectl delegation cancel -n books --phase Queued")

		a.expectOnlyFirstJobsToRun(4)
	},
	"a job that waits for maxInFlight names it, in one write": func(w *world) {
		w.submitTenBlockingJobs()

		w.mustAwait(books, "pay-09", v1alpha1.ReasonQueued)

		w.expectMessage(books, "pay-09", "(limit: maxInFlight)")
		w.expectNoWriteDuring(time.Minute, "pay-09") // the second round begins, and the job stays queued
	},
	"cancel --phase Queued spares jobs that have just left the queue": func(w *world) {
		a := w.submitTenBlockingJobs()
		time.Sleep(time.Minute + 10*time.Second) // the second round has begun

		w.run("kubectl delegation cancel -n books --phase Queued")

		a.expectOnlyFirstJobsToRun(8)
	},
	"watch blames no manager for a job behind open sends": func(w *world) {
		w.submitTenBlockingJobs()

		err := w.newTerminal("watch").runPlugin([]string{"watch", "-n", books, "pay-09", "--timeout=25s"})

		output := fmt.Sprint(err)
		w.expect(strings.Contains(output, "25s") && !strings.Contains(output, "no manager"), "watch says %q; want only a timeout", output)
	},
	"good job is the first trial behind a batch of bad ones": func(w *world) {
		a := w.setUp(onlyResponds)
		a.failCalls(isPoison)
		a.submitBatch(books, 20, script{Name: "poison"})
		w.mustAwait(books, "poison-19", v1alpha1.ReasonAgentFailing)
		time.Sleep(time.Second) // within one second of creationTimestamp, the name decides which job is newer

		a.submit(books, script{Name: "good", Work: time.Second})

		w.expectPhaseAfter(firstBreakerPause+10*time.Second, "good", v1alpha1.PhaseCompleted)

		// Cleanup: the bad jobs have to be able to end.
		a.failCalls(nil)
	},
	"rollout doesn't overload an agent that takes four jobs at a time": func(w *world) {
		limited := onlyResponds
		limited.concurrency = 4
		_, a := w.setUpLeader(limited)
		a.submitBatch(books, 12, script{Name: "pay", Work: time.Minute})
		time.Sleep(10 * time.Second) // the first four sends begin

		w.restartManager()

		w.expectPhaseAfter(3*time.Minute, "pay-11", v1alpha1.PhaseCompleted) // three rounds of a minute
	},
	"rollout doesn't overload an agent with a refinement whose job was deleted": func(w *world) {
		limited := onlyResponds
		limited.concurrency = 1
		limited.limits.MaxInFlight = 1
		_, a := w.setUpLeader(limited)
		a.submit(books, script{Name: "draft", Work: time.Second})
		w.mustAwait(books, "draft", v1alpha1.ReasonCompleted)
		a.submit(books, script{Name: "final", Work: time.Minute}, refining("draft"))
		time.Sleep(10 * time.Second) // the send begins
		a.submit(books, script{Name: "next", Work: time.Second})

		w.deleteAndWait(books, "draft")
		w.restartManager()

		w.expectPhaseAfter(90*time.Second, "final", v1alpha1.PhaseCompleted)
		w.expectPhase("next", v1alpha1.PhaseCompleted)
	},
	"agent that works on one message at a time makes no job Unknown": func(w *world) {
		serial := onlyResponds
		serial.worksSerially = true

		w.setUp(serial).submitBatch(books, 16, script{Name: "pay", Work: 90 * time.Second})

		w.expectPhaseAfter(25*time.Minute, "pay-15", v1alpha1.PhaseCompleted) // the 16 jobs take 24 minutes
	},
	"hanging sends of one namespace block no other": func(w *world) {
		a := w.setUp(traits{holdsResponse: true})
		a.submitBatch(books, 6, script{Name: "slow", Work: 4 * time.Minute})
		time.Sleep(5 * time.Second) // the sends begin

		a.expectPromptStart(travel, "trip")
	},
	"refused job doesn't stay behind all later jobs": func(w *world) {
		a := w.setUp(onlyResponds)
		time.Sleep(discoveryTime)
		a.changeGateway(func(g *gateway) { g.retryAfter = "20" })
		a.refuseMessages(http.StatusTooManyRequests, time.Second)
		a.submit(books, script{Name: "refused"})

		for i := range 24 { // twice as fast as the agent completes them
			time.Sleep(4 * time.Second)
			a.submit(books, script{Name: fmt.Sprint("pay-", i), Work: 32 * time.Second})
		}

		w.expectPhase("refused", v1alpha1.PhaseCompleted)
	},
	"good job overtakes jobs that are always refused": func(w *world) {
		a := w.setUp(traits{})
		a.changeGateway(func(g *gateway) { g.retryAfter = "60" })
		a.setPage(http.StatusTooManyRequests, isPoison)
		a.submitBatch(books, 24, script{Name: "poison"})
		time.Sleep(30 * time.Minute)

		a.submit(books, script{Name: "good"})

		w.expectPhaseAfter(90*time.Second, "good", v1alpha1.PhaseCompleted)

		// Cleanup: the refused jobs have to be able to end.
		a.setPage(0, isPoison)
	},
	"jobs start in order after an outage": func(w *world) {
		a := w.setUp(traits{holdsResponse: true, limits: v1alpha1.Delivery{MaxInFlight: 1}})
		time.Sleep(discoveryTime) // jobs that wait for the agent's discovery race for the first place
		a.stopGateway(http.StatusServiceUnavailable, 2*time.Minute)

		a.submitBatch(books, 6, script{Name: "pay", Work: time.Minute})
		w.mustAwait(books, "pay-05", v1alpha1.ReasonAgentUnreachable)

		w.mustAwait(books, "pay-05", v1alpha1.ReasonQueued)
		a.expectStartsInOrder("pay-05")
	},
	"only the jobs at the head of the queue try an agent that is down": func(w *world) {
		a := w.setUp(traits{holdsResponse: true, limits: v1alpha1.Delivery{MaxInFlight: 1}})
		a.stopGateway(http.StatusServiceUnavailable, 2*time.Minute)

		a.submitBatch(books, 6, script{Name: "pay"})
		time.Sleep(time.Minute) // half of the outage

		last := w.get(books, "pay-05").Status
		w.expect(last.Delivery.Internal.WaitsFor == v1alpha1.WaitsForAdmission, "pay-05 has left the queue: %s", last.Message())
	},
	"jobs start in order when their agent is resumed": func(w *world) {
		a := w.setUp(traits{holdsResponse: true, limits: v1alpha1.Delivery{MaxInFlight: 1}})
		w.setSuspend("remoteagent", platform, "shared", true)
		a.submitBatch(books, 8, script{Name: "pay", Work: time.Second})
		w.mustAwait(books, "pay-07", v1alpha1.ReasonSuspended)

		w.setSuspend("remoteagent", platform, "shared", false)

		// If pay-00 is reconciled before the edited agent has been discovered, it leaves the queue for a moment.
		w.mustAwait(books, "pay-07", v1alpha1.ReasonCompleted)
		started := a.listStarted()
		isInOrder := started[0] <= "pay-01" && slices.IsSorted(started[1:])
		w.expect(isInOrder, "the tasks began in the order %q; want that of their names, but the first two may swap", started)
	},
	"jobs whose calls an agent's restart has cut stop counting after a minute": func(w *world) {
		a := w.setUp(traits{holdsResponse: true, limits: limitTo(2)})
		a.submitBatch(books, 3, script{Name: "pay", Work: time.Minute})
		time.Sleep(20 * time.Second) // two sends are open, and pay-02 is queued

		w.disturbFor(5 * time.Minute)
		a.forgetTasks()

		time.Sleep(doubtCountsFor + 5*time.Second)
		a.expectTasks("pay-02", working)
	},
	"task without a change needs attention only while jobs are queued behind it": func(w *world) {
		a := w.setUp(traits{limits: limitTo(1)})
		a.submit(books, script{Name: "zombie", Work: 24 * time.Hour})
		time.Sleep(noProgressAfter)
		w.mustAwait(books, "zombie", v1alpha1.ReasonNoProgress)

		a.submit(books, script{Name: "next", Work: time.Second})

		w.expectWithinSeconds("zombie", v1alpha1.ReasonQueueBlocked)
		time.Sleep(time.Minute) // the task keeps its place until a user acts
		a.expectTasks("next")
		w.endByAdvice(books, "zombie", v1alpha1.ReasonQueueBlocked)
	},
}

// expectStartsInOrder waits for the last job of a batch, and checks that the tasks began in the order of their names.
func (a *agent) expectStartsInOrder(last string) {
	a.w.mustAwait(books, last, v1alpha1.ReasonCompleted)

	started := a.listStarted()
	a.w.expect(slices.IsSorted(started), "the tasks began in the order %q; want that of their names", started)
}

// submitTenBlockingJobs submits pay-00 to pay-09 to an agent that responds to each after a minute of work.
func (w *world) submitTenBlockingJobs() *agent {
	a := w.setUp(traits{holdsResponse: true})
	time.Sleep(discoveryTime)

	a.submitBatch(books, 10, script{Name: "pay", Work: time.Minute})
	return a
}

// expectOnlyFirstJobsToRun checks that so many jobs of submitTenBlockingJobs complete, and that no other is sent.
func (a *agent) expectOnlyFirstJobsToRun(count int) {
	time.Sleep(3 * time.Minute)

	for i := range count {
		a.w.expectReason(fmt.Sprintf("pay-%02d", i), v1alpha1.ReasonCompleted)
	}
	a.expectArrivals(count)
}
