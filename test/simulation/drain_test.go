// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"net/http"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// drainScenarios stop a leader, or cut it off from its Lease, while it waits for the responses of slow agents.
//
// Time is virtual. By default, a send waits for its response beyond a SIGTERM for up to the attemptTimeout of five
// minutes, and other work continues for 20 seconds (drainTimeout). A Lease lasts 15 seconds, and a leader tries for 10
// seconds to renew it.
var drainScenarios = map[string]func(*world){
	"a rollout keeps the responses of an agent that lists no tasks":  rollOutDuringSends(onlyResponds),
	"a rollout keeps the responses of an agent that lists its tasks": rollOutDuringSends(traits{holdsResponse: true}),
	"a rollout keeps the responses of an agent that deduplicates": rollOutDuringSends(
		traits{holdsResponse: true, deduplicates: true}),
	"a rollout keeps the responses of an agent that stores its tasks late": rollOutDuringSends(
		traits{holdsResponse: true, storesLate: true, lookup: v1alpha1.LookupAuthoritative}),

	"a rollout keeps the task of a job that fails for lack of a result": func(w *world) {
		old, a := w.setUpLeader(onlyResponds)
		jobs := []string{"pay", "ship", "bill", "book"}
		for _, name := range jobs {
			a.submit(books, script{Name: name, Work: 20 * time.Second, ReturnsNothing: true})
		}
		time.Sleep(10 * time.Second) // the sends begin

		w.restartManager()

		old.expectExitWithin(responseLag + 15*time.Second)
		for _, name := range jobs {
			w.expectReason(name, v1alpha1.ReasonExpectationNotMet)
			w.expect(w.get(books, name).Status.TaskID != "", "%s has no taskId", name)
		}
	},

	"a successor waits for the only result": func(w *world) {
		old, a := w.setUpLeader(traits{holdsResponse: true, hidesResults: true})
		a.submit(books, script{Name: "ended", Work: 5 * time.Second})
		a.submit(books, script{Name: "running", Work: 20 * time.Second})
		time.Sleep(10 * time.Second) // both sends begin, and one task ends

		w.restartManager()

		// The oracle checks the results.
		old.expectExitWithin(responseLag + 15*time.Second)
		w.expectPhase("ended", v1alpha1.PhaseCompleted)
		w.expectPhase("running", v1alpha1.PhaseCompleted)
	},

	"a successor waits for the only result while it can't be stored": func(w *world) {
		old, a := w.setUpLeader(traits{holdsResponse: true, hidesResults: true})
		w.stopStore(responseLag + 25*time.Second) // ends five seconds after the response
		a.submit(books, script{Name: "pay", Work: 20 * time.Second, HasLargeResult: true})
		time.Sleep(10 * time.Second) // the send begins

		w.restartManager()

		old.expectExitWithin(responseLag + 30*time.Second)
		w.expectPhase("pay", v1alpha1.PhaseCompleted)
	},

	"a successor waits for the result of a crashed manager until the attempt's deadline": func(w *world) {
		sender := w.startManager()
		a := w.startSharedAgent(traits{holdsResponse: true, hidesResults: true})
		a.submit(books, script{Name: "pay", Work: 20 * time.Second})
		time.Sleep(10 * time.Second) // the send begins

		sender.crash()
		w.startManager()

		w.expectPhaseAfter(defaultAttemptTimeout-15*time.Second, "pay", v1alpha1.PhaseWorking)
		w.expectWithinSeconds("pay", v1alpha1.ReasonExpectationNotMet)
		w.expectMessage(books, "pay", "neither a result")
	},

	"a drain lasts as long as a raised attemptTimeout": func(w *world) {
		patient := onlyResponds
		patient.limits.AttemptTimeout.Duration = 15 * time.Minute
		old, a := w.setUpLeader(patient)
		a.submit(books, script{Name: "long", Work: 14 * time.Minute})
		time.Sleep(10 * time.Second) // the send begins

		old.sigterm() // no SIGKILL follows, as with a raised grace period
		w.startReplica()
		old.expectExitWithin(14 * time.Minute) // the task's work
		w.expectPhase("long", v1alpha1.PhaseCompleted)
	},

	"a manager without open sends exits immediately": func(w *world) {
		old, a := w.setUpLeader(traits{})
		a.submitBatch(books, 5, script{Name: "polled", Work: time.Minute})
		time.Sleep(10 * time.Second) // the agent accepts all jobs, and only polls remain

		w.restartManager()
		old.expectExitWithin(time.Second)
	},

	"a drain doesn't wait long for a poll that hangs": func(w *world) {
		old, a := w.setUpLeader(traits{hangsInPolls: true})
		a.submit(books, script{Name: "polled", Work: time.Hour})
		time.Sleep(5 * time.Second) // the first poll begins, and hangs

		w.restartManager()
		old.expectExitWithin(drainTimeout + time.Second)

		// Cleanup: no poll would ever show the end of this task.
		w.run("kubectl delegation cancel -n books polled")
	},

	"a job can be canceled during a drain": func(w *world) {
		old, a := w.setUpLeader(traits{holdsResponse: true})
		a.submit(books, script{Name: "unwanted", Work: 4 * time.Minute})
		time.Sleep(10 * time.Second) // the send begins

		w.restartManager()
		w.run("kubectl delegation cancel -n books unwanted")
		time.Sleep(15 * time.Second) // the successor finds the task and cancels it, which ends the old leader's send
		w.expectPhase("unwanted", v1alpha1.PhaseCanceled)
		old.expectExitWithin(time.Second)
	},

	"a drain writes a response that was kept in memory": func(w *world) {
		old, a := w.setUpLeader(onlyResponds)
		w.stopStore(time.Minute + 5*time.Second) // ends five seconds into the drain
		a.submit(books, script{Name: "kept", Work: 30 * time.Second, HasLargeResult: true})
		time.Sleep(time.Minute) // the response arrives halfway, and its result can't be stored

		old.terminate()
		old.expectExitWithin(drainTimeout)
		w.expectPhase("kept", v1alpha1.PhaseCompleted)

		// Cleanup: the on-call user and the oracle expect a running manager.
		w.startReplica()
	},

	"a refusal counts although another manager has reported the attempt as in doubt": func(w *world) {
		w.startManager()
		a := w.setUp(onlyResponds)
		a.refuseMessages(http.StatusTooManyRequests, time.Minute)

		a.submit(books, script{Name: "pay", Work: time.Minute})

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		w.expectNoDoubt()
	},

	"a leader that can't renew its Lease keeps working": func(w *world) {
		leader, a := w.setUpLeader(onlyResponds)
		a.submit(books, script{Name: "during", Work: 25 * time.Second})
		a.submit(books, script{Name: "after", Work: time.Minute})
		time.Sleep(10 * time.Second) // both sends begin

		w.pauseAPIServer(leaseDuration + 5*time.Second)
		time.Sleep(time.Minute) // one response arrives during the pause, and one after it
		w.expectPhase("during", v1alpha1.PhaseCompleted)
		w.expectPhase("after", v1alpha1.PhaseCompleted)
		w.expect(leader.alive.Err() == nil, "the leader has exited")
	},

	"a leader drains when it sees another leader": func(w *world) {
		old, a := w.setUpLeader(onlyResponds)
		a.submit(books, script{Name: "open", Work: time.Minute})
		time.Sleep(10 * time.Second) // the send begins

		// The Lease changes hands unnoticed. The old leader must not release it when the API server is back.
		w.pauseAPIServer(leaseDuration - time.Second)
		w.disturbFor(3 * time.Minute)
		takeover := []byte(`{"spec":{"holderIdentity":"other","leaseDurationSeconds":60}}`)
		must(w.newTerminal("").write(http.MethodPatch, objectKey{leases, platform, v1alpha1.LeaseName}, takeover))
		time.Sleep(20 * time.Second) // the API server returns, and the old leader sees the takeover

		a.submit(books, script{Name: "new", Work: time.Second})
		old.expectExitWithin(35 * time.Second) // the open send has 30 seconds left
		w.expectPhase("open", v1alpha1.PhaseCompleted)
		w.expectPhase("new", noPhase) // the old leader takes no new job, and "other" isn't running
	},
}

// onlyResponds is an agent at which nothing but the response to a job reveals its task.
var onlyResponds = traits{holdsResponse: true, lookup: v1alpha1.LookupNone}

// rollOutDuringSends replaces the leader while two jobs and a reply block for most of the default attemptTimeout.
func rollOutDuringSends(kind traits) func(*world) {
	const (
		work = defaultAttemptTimeout - 20*time.Second
		// step is long enough for the sends to begin, and for the successor to run a short job.
		step = 10 * time.Second
		// exitMargin is the time to write the responses and exit.
		exitMargin = 5 * time.Second
	)

	return func(w *world) {
		old, a := w.setUpLeader(kind)
		a.submit(books, script{Name: "approved", Work: work, Questions: 1})
		w.mustAwait(books, "approved", v1alpha1.ReasonInputRequired)
		w.followAdvice(books, "approved")
		a.submit(books, script{Name: "asks", Work: work, Questions: 1})
		a.submit(books, script{Name: "ends", Work: work}, safeToRepeat)
		time.Sleep(step)

		w.restartManager()
		a.submit(books, script{Name: "new", Work: time.Second})
		time.Sleep(step)
		w.expectPhase("new", v1alpha1.PhaseCompleted)

		old.expectExitWithin(work - 2*step + exitMargin)
		w.expectPhase("approved", v1alpha1.PhaseCompleted)
		w.expectPhase("asks", v1alpha1.PhaseInputRequired)
		w.expectPhase("ends", v1alpha1.PhaseCompleted)
		a.expectStartedTasks(4) // one for each job
	}
}

// setUpLeader is setUp with leader election.
func (w *world) setUpLeader(kind traits) (*process, *agent) {
	leader := w.startReplica()
	return leader, w.startSharedAgent(kind)
}

// expectExitWithin waits until the process has ended.
func (p *process) expectExitWithin(limit time.Duration) {
	select {
	case <-p.alive.Done():
	case <-time.After(limit):
		p.w.expect(false, "%s hasn't exited within %s", p.name, limit)
	}
}
