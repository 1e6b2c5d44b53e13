// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"net/http"
	"time"

	"github.com/tidwall/gjson"
	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// lifecycleScenarios follow jobs from their creation to their deletion.
//
// Time is virtual. By default, a missing RemoteAgent stalls a job after a minute, and a failed task is retried after 30
// seconds. The arguments of withActiveDeadline and of the TTLs are in seconds. A long sleep before a check gives the
// manager time for a send that must not happen.
var lifecycleScenarios = map[string]func(*world){
	// The parts of the manager work together.
	"lookup finds the task after a lost response": func(w *world) {
		a := w.setUp(traits{})
		a.loseNextResponse()

		a.submit(books, script{Name: "pay", Work: 5 * time.Second})

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
	},
	"next manager finds the task after a crash during the send": func(w *world) {
		first := w.startManager()
		a := w.startSharedAgent(traits{hasSessions: true})
		a.submit(books, script{Name: "pay", Work: 5 * time.Second})
		for len(a.listStarted()) == 0 {
			time.Sleep(500 * time.Microsecond) // the response takes longer
		}

		first.crash()
		w.startManager()

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
	},
	"user adopts the task of an Unknown message": func(w *world) {
		a := w.setUp(traits{lookup: v1alpha1.LookupNone})
		a.loseNextResponse()
		w.disturbFor(time.Minute)

		a.submit(books, script{Name: "pay", Work: 5 * time.Second})

		w.mustAwait(books, "pay", v1alpha1.ReasonOutcomeUnknown)

		// The on-call user adopts the task, and the oracle checks that the job ends as that task does.
	},
	"job is sent when its RemoteAgent is created": func(w *world) {
		w.startManager()
		a := w.startAgent(platform, "shared", traits{})
		a.submit(platform, script{Name: "pay", Work: time.Second})
		w.mustAwait(platform, "pay", v1alpha1.ReasonObjectNotFound)

		a.register()

		// The oracle checks that the job ends.
	},
	"conversation, retry and refinement stay in one session": func(w *world) {
		a := w.setUp(traits{hasSessions: true})

		a.submit(books, script{Name: "draft", Work: time.Second, Questions: 2, Failures: 1}, withRetries(1))
		a.submit(books, script{Name: "final", Work: time.Second}, refining("draft"))

		// The agent shows a task only to its own session. The oracle checks that both jobs end as their tasks do.
	},
	"namespaces are served round-robin at a limit": func(w *world) {
		a := w.setUp(traits{limits: limitTo(1)})
		a.submitBatch(books, 5, script{Name: "many", Work: 20 * time.Second})

		a.submit(travel, script{Name: "one", Work: time.Second})

		w.mustAwait(travel, "one", v1alpha1.ReasonCompleted)
		started := a.listStarted()
		w.expect(len(started) <= 4, "the tasks began in the order %q; want at most 4 by now", started)
	},
	"TTLs wait for the job that takes the result": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "audit", Work: time.Second}, withResultOf("books"), withResultsTimeToLive(5), suspended)
		a.submit(books, script{Name: "books", Work: time.Second, HasLargeResult: true}, withTTL(5))
		time.Sleep(time.Minute) // far beyond the TTL of five seconds

		w.setSuspend("delegation", books, "audit", false)

		w.mustAwait(books, "audit", v1alpha1.ReasonCompleted)
	},
	"results are stored when the store is back": func(w *world) {
		a := w.setUp(traits{})
		w.stopStore(3 * time.Minute)

		a.submit(books, script{Name: "large", Work: time.Second, HasLargeResult: true})
		a.submit(books, script{Name: "secret", Work: time.Second}, inBucket)

		w.mustAwait(books, "large", v1alpha1.ReasonResultsNotStored)
		w.mustAwait(books, "secret", v1alpha1.ReasonResultsNotStored)
	},

	// Delivery.
	"missing RemoteAgent stalls a job only after a minute": func(w *world) {
		w.startManager()
		unregistered := w.startAgent(platform, "shared", traits{})
		unregistered.submit(platform, script{Name: "pay"})

		time.Sleep(missingObjectGrace - 5*time.Second)
		w.mustAwait(platform, "pay", v1alpha1.ReasonWaitingForObjects)

		time.Sleep(10 * time.Second) // five seconds beyond the grace period
		d := w.get(platform, "pay")
		isStalled := meta.IsStatusConditionTrue(d.Status.Conditions, v1alpha1.ConditionStalled)
		w.expect(isStalled, "after a minute the job is %s; want it Stalled", describe(d))

		// Cleanup: the agent is never registered.
		w.run("kubectl delete delegation -n platform pay")
		w.mustAwaitDeletion(platform, "pay")
	},
	"replays back off after server errors": func(w *world) {
		a := w.setUp(traits{deduplicates: true})
		a.refuseMessages(http.StatusInternalServerError, 12*time.Second)

		a.submit(books, script{Name: "pay", Work: time.Second})
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)

		sent := a.listArrivals()
		w.expect(len(sent) >= 4, "the message was sent %d times; want at least 4", len(sent))
		for i := 1; i < len(sent); i++ {
			shortest := 400 * time.Millisecond << i // 1, 2 and 4 seconds, less 20% jitter
			pause := sent[i].at.Sub(sent[i-1].at)
			w.expect(pause >= shortest, "pause %d takes %s; want at least %s", i, pause, shortest)
		}
	},
	"two managers send each message once": func(w *world) {
		w.startManager()
		w.startManager()
		a := w.startAgent(platform, "shared", traits{})
		a.submitBatch(platform, 10, script{Name: "pay", Work: time.Second})

		a.register()            // wakes both managers at the same time
		time.Sleep(time.Minute) // all jobs end

		a.expectArrivals(10)
	},

	// Recovery.
	"Unknown message isn't sent again after changes and a restart, and can be abandoned": func(w *world) {
		first := w.startManager()
		a := w.startSharedAgent(traits{lookup: v1alpha1.LookupNone})
		a.loseNextResponse()
		w.disturbFor(10 * time.Minute)
		a.submit(books, script{Name: "pay", Work: time.Second})
		w.mustAwait(books, "pay", v1alpha1.ReasonOutcomeUnknown)

		w.run(`kubectl patch delegation -n books pay -p '{"metadata":{"annotations":{"touched":"true"}}}'`)
		w.run(`kubectl patch remoteagent -n platform shared -p '{"spec":{"delivery":{"maxInFlight":7}}}'`)
		time.Sleep(time.Minute)

		first.crash()
		w.startManager()
		time.Sleep(5 * time.Minute)

		w.run("kubectl delegation resolve -n books pay --abandon")
		w.mustAwait(books, "pay", v1alpha1.ReasonAbandoned)
		w.expectSuggestion(books, "pay", "kubectl delegation retry -n books pay --force")

		w.run("kubectl delete delegation -n books pay")
		w.mustAwaitDeletion(books, "pay")
		a.expectArrivals(1)
	},
	"only safeToRepeat sends a message again that the lookup doesn't find": func(w *world) {
		a := w.setUp(traits{})
		a.refuseMessages(http.StatusInternalServerError, 10*time.Second)
		w.disturbFor(5 * time.Minute)

		a.submit(books, script{Name: "eager", Work: time.Second}, safeToRepeat)
		a.submit(books, script{Name: "careful", Work: time.Second})

		w.mustAwait(books, "eager", v1alpha1.ReasonCompleted)
		w.mustAwait(books, "careful", v1alpha1.ReasonOutcomeUnknown)
		w.expectMessage(books, "careful", "lists no task with the message")
		a.expectTasks("careful")
	},
	"deduplication that is declared after an attempt permits no replay": func(w *world) {
		a := w.setUp(traits{lookup: v1alpha1.LookupNone})
		a.loseNextResponse()
		w.disturbFor(5 * time.Minute)
		a.submit(books, script{Name: "pay", Work: time.Second})
		w.mustAwait(books, "pay", v1alpha1.ReasonRecovering)

		w.run(`kubectl patch remoteagent -n platform shared -p '{"spec":{"contract":{"deduplication":{"mode":"MessageID"}}}}'`)

		w.mustAwait(books, "pay", v1alpha1.ReasonOutcomeUnknown)
		time.Sleep(time.Minute)
		a.expectArrivals(1)
	},

	// Cancellation and deletion.
	"cancel, deletion and deadline cancel the task, and Orphan leaves it": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "overdue", Work: time.Hour}, withActiveDeadline(5))
		a.submit(books, script{Name: "orphan", Work: time.Hour}, orphaning)
		a.submitBatch(books, 2, script{Name: "pay", Work: time.Hour})
		w.mustAwait(books, "overdue", v1alpha1.ReasonDeadlineExceeded)

		w.run("kubectl delegation cancel -n books pay-00")
		w.run("kubectl delete delegation -n books pay-01")
		w.run("kubectl delete delegation -n books orphan")

		w.mustAwait(books, "pay-00", v1alpha1.ReasonCanceled)
		w.mustAwaitDeletion(books, "pay-01")
		w.mustAwaitDeletion(books, "orphan")
		a.expectTasks("overdue", canceled)
		a.expectTasks("pay-00", canceled)
		a.expectTasks("pay-01", canceled)
		a.expectTasks("orphan", working)
	},
	"suspended job is sent when it is resumed, unless it is canceled": func(w *world) {
		a := w.setUp(traits{})
		a.submitBatch(books, 2, script{Name: "pay", Work: time.Second}, suspended)
		w.mustAwait(books, "pay-01", v1alpha1.ReasonSuspended)

		w.run(`kubectl patch delegation -n books pay-00 -p '{"spec":{"cancel":true,"suspend":false}}'`)
		w.mustAwait(books, "pay-00", v1alpha1.ReasonCanceled)
		a.expectArrivals(0)

		w.followAdvice(books, "pay-01")
		w.mustAwait(books, "pay-01", v1alpha1.ReasonCompleted)
	},

	// Deadlines and TTLs.
	"no message is sent after its deliveryDeadline or notAfter": func(w *world) {
		a := w.setUp(traits{})
		a.refuseMessages(http.StatusTooManyRequests, time.Minute)

		a.submit(books, script{Name: "late"}, withDeliveryDeadline(20*time.Second))
		a.submit(books, script{Name: "old"}, withMessageID("old"), notAfter(-time.Hour))

		w.mustAwait(books, "late", v1alpha1.ReasonUndelivered)
		w.mustAwait(books, "old", v1alpha1.ReasonEarlierDeliveryUnknown)
		w.expectSuggestion(books, "old", "kubectl delegation retry -n books old --force")

		time.Sleep(5 * time.Minute)
		a.expectTasks("late")
		a.expectTasks("old")
	},
	"job that a rebuild has expired is marked as done, and stays so after a restore": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "old"}, withMessageID("old"), notAfter(-time.Hour))
		w.mustAwait(books, "old", v1alpha1.ReasonEarlierDeliveryUnknown)

		w.run("kubectl delegation resolve -n books old --done")

		w.mustAwait(books, "old", v1alpha1.ReasonCompleted)
		w.crashAnd(restoreWithoutStatus)
		w.mustAwait(books, "old", v1alpha1.ReasonCompleted)
		a.expectTasks("old")
	},
	"deadline that passes without a manager ends only a task that still works": func(w *world) {
		first := w.startManager()
		a := w.startSharedAgent(traits{})
		a.submit(books, script{Name: "quick", Work: 30 * time.Second}, withActiveDeadline(60))
		a.submit(books, script{Name: "runaway", Work: time.Hour}, withActiveDeadline(60))
		time.Sleep(10 * time.Second) // both tasks begin

		first.crash()
		w.disturbFor(5 * time.Minute)
		time.Sleep(5 * time.Minute) // "quick" ends, and then both deadlines pass
		w.startManager()

		w.mustAwait(books, "quick", v1alpha1.ReasonCompleted)
		w.mustAwait(books, "runaway", v1alpha1.ReasonDeadlineExceeded)
		a.expectTasks("runaway", canceled)
	},
	"TTL of a source waits until its result is delivered": func(w *world) {
		a := w.setUp(traits{})
		busy := w.startAgent(travel, "busy", traits{}).register()
		busy.refuseMessages(http.StatusTooManyRequests, time.Minute)

		busy.submit(books, script{Name: "sink", Work: time.Second}, withResultOf("source"))
		a.submit(books, script{Name: "source", Work: time.Second, HasLargeResult: true}, withTTL(0))

		w.mustAwait(books, "sink", v1alpha1.ReasonAgentBusy)
		w.mustAwait(books, "sink", v1alpha1.ReasonCompleted)
		w.mustAwaitDeletion(books, "source")
	},

	// Retries.
	"raising the limit doesn't restart a failed job": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "pay", Work: time.Second, Failures: 2}, withRetries(1))
		w.mustAwait(books, "pay", v1alpha1.ReasonFailed)

		w.run(`kubectl patch delegation -n books pay -p '{"spec":{"retry":{"limit":5}}}'`)
		time.Sleep(10 * time.Minute)

		a.expectTasks("pay", failed, failed)
	},
	"cancel between two retries starts no further task": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "pay", Work: time.Second, Failures: 2}, withRetries(5))
		w.mustAwait(books, "pay", v1alpha1.ReasonRetrying)

		w.run("kubectl delegation cancel -n books pay")

		w.mustAwait(books, "pay", v1alpha1.ReasonCanceled)
		time.Sleep(10 * time.Minute)
		a.expectTasks("pay", failed)
	},
	"cancel and deletion during a retry cancel the retry's task": func(w *world) {
		a := w.setUp(traits{})

		w.after(0, func() { a.stopDuringRetry("canceled", "kubectl delegation cancel") })
		w.after(0, func() { a.stopDuringRetry("deleted", "kubectl delete delegation") })
	},
	"no retry starts after notAfter, if the manager was away": func(w *world) {
		first := w.startManager()
		a := w.startSharedAgent(traits{})
		a.awaitRetryOfBid()

		first.crash()
		time.Sleep(5 * time.Minute) // notAfter passes
		w.startManager()

		a.expectBidFailsWithoutRetry()
	},
	"no retry starts after notAfter, if the job was suspended": func(w *world) {
		a := w.setUp(traits{})
		a.awaitRetryOfBid()

		w.setSuspend("delegation", books, "bid", true)
		time.Sleep(5 * time.Minute) // notAfter passes
		w.setSuspend("delegation", books, "bid", false)

		a.expectBidFailsWithoutRetry()
	},
	"no retry starts after notAfter, if the agent was busy": func(w *world) {
		a := w.setUp(traits{})
		a.awaitRetryOfBid()

		a.stopGateway(http.StatusTooManyRequests, 5*time.Minute)
		time.Sleep(5 * time.Minute) // notAfter passes

		a.expectBidFailsWithoutRetry()
	},
	"refinement and input come from the task of the last retry": func(w *world) {
		a := w.setUp(traits{})

		a.submit(books, script{Name: "final"}, refining("draft"), withResultOf("draft"))
		a.submit(books, script{Name: "draft", Work: time.Second, Failures: 2, HasLargeResult: true}, withRetries(2))

		w.mustAwait(books, "final", v1alpha1.ReasonCompleted)
		for _, final := range a.listTasksOf("final") {
			lastRetry := a.listTasksOf("draft")[2]
			w.expectTaskFollows(final, lastRetry)
		}
	},
	"refinement of a direct response is replayed in its context": func(w *world) {
		a := w.setUp(traits{respondsDirectly: true, deduplicates: true})
		a.submit(books, script{Name: "draft"})
		w.mustAwait(books, "draft", v1alpha1.ReasonCompleted)

		a.loseNextResponse()
		a.submit(books, script{Name: "final"}, refining("draft"))

		w.mustAwait(books, "final", v1alpha1.ReasonCompleted)
		a.expectOnlyContextOf("draft", "final")
	},
	"refinement of a direct response has the context that the agent chose": func(w *world) {
		a := w.setUp(traits{respondsDirectly: true})
		a.adjustTask = func(t *task) {
			if t.Name == "draft" {
				t.contextID = "c-chosen"
			}
		}

		a.submit(books, script{Name: "draft"})
		a.submit(books, script{Name: "final"}, refining("draft"))

		w.mustAwait(books, "final", v1alpha1.ReasonCompleted)
		a.expectOnlyContextOf("draft", "final")
	},
	"direct response that lacks its evidence can be refined": func(w *world) {
		a := payingDirectly(w, pretendedPayment)
		w.mustAwait(books, "pay", v1alpha1.ReasonExpectationNotMet)

		a.submit(books, script{Name: "insist"}, refining("pay"))

		w.mustAwait(books, "insist", v1alpha1.ReasonCompleted)
		a.expectOnlyContextOf("pay", "insist")
	},

	// The limits of a RemoteAgent.
	"only new tasks wait for admission": func(w *world) {
		a := w.setUp(traits{limits: limitTo(1)})
		a.submit(books, script{Name: "asking", Work: time.Second, Questions: 1})
		w.mustAwait(books, "asking", v1alpha1.ReasonInputRequired)
		a.submit(books, script{Name: "running", Work: 2 * time.Minute})
		w.mustAwait(books, "running", v1alpha1.ReasonWorking)

		a.submit(books, script{Name: "chained"}, withResultOf("running"))
		a.submitBatch(books, 2, script{Name: "queued"})
		w.mustAwait(books, "chained", v1alpha1.ReasonWaitingForDelegation)
		w.mustAwait(books, "queued-01", v1alpha1.ReasonQueued)

		w.run("kubectl delegation cancel -n books queued-01")
		w.mustAwait(books, "queued-01", v1alpha1.ReasonCanceled)

		w.followAdvice(books, "asking")
		w.mustAwait(books, "asking", v1alpha1.ReasonCompleted)
		a.expectTasks("running", working)
	},
	"suspended RemoteAgent gets replies, but no new task and no retry": func(w *world) {
		a := w.setUp(traits{})
		a.submit(books, script{Name: "failing", Work: time.Minute, Failures: 1}, withRetries(1))
		a.submit(books, script{Name: "asking", Work: time.Second, Questions: 1})
		w.mustAwait(books, "asking", v1alpha1.ReasonInputRequired)

		w.setSuspend("remoteagent", platform, "shared", true)
		a.submit(books, script{Name: "new"})
		w.followAdvice(books, "asking")

		w.mustAwait(books, "asking", v1alpha1.ReasonCompleted)
		w.mustAwait(books, "new", v1alpha1.ReasonSuspended)
		w.mustAwait(books, "failing", v1alpha1.ReasonSuspended)
	},

	// Schedules.
	"two managers start one task for each firing": func(w *world) {
		w.startManager()
		a := w.setUp(traits{})

		a.schedule(books, script{Name: "allow", Work: time.Second}, v1alpha1.ConcurrencyAllow)
		a.schedule(books, script{Name: "forbid", Work: time.Second}, v1alpha1.ConcurrencyForbid)
		a.schedule(books, script{Name: "replace", Work: time.Second}, v1alpha1.ConcurrencyReplace)
		time.Sleep(5 * time.Minute) // each schedule is due at 00:02 and 00:04

		a.expectTasks("allow", completed, completed)
		a.expectTasks("forbid", completed, completed)
		a.expectTasks("replace", completed, completed)
	},
	"Forbid schedule continues after an outage beyond the deliveryDeadline": func(w *world) {
		a := w.setUp(traits{})
		a.stopGateway(http.StatusTooManyRequests, 3*time.Minute+30*time.Second)

		a.schedule(books, script{Name: "report", Work: time.Second}, v1alpha1.ConcurrencyForbid)
		w.run(`kubectl patch delegationschedule -n books report -p '{"spec":{"template":{"spec":{"deliveryDeadline":"30s"}}}}'`)

		// The run of 00:02 falls into the outage, and the run of 00:04 comes after it.
		w.expectPhaseAfter(3*time.Minute, "report-20000101-0002z", v1alpha1.PhaseUndelivered)
		w.mustAwait(books, "report-20000101-0004z", v1alpha1.ReasonCompleted)
	},
}

// stopDuringRetry runs a command for a job whose first retry is working, and expects that retry to be the last task.
func (a *agent) stopDuringRetry(name, command string) {
	a.submit(books, script{Name: name, Work: time.Minute, Failures: 2}, withRetries(5))
	a.w.mustAwait(books, name, v1alpha1.ReasonRetrying)
	a.w.mustAwait(books, name, v1alpha1.ReasonWorking)

	a.w.run("%s -n books %s", command, name)
	time.Sleep(10 * time.Minute)

	a.expectTasks(name, failed, canceled)
}

// awaitRetryOfBid submits the job "bid", whose notAfter is in four minutes, and waits until its first task has failed.
func (a *agent) awaitRetryOfBid() {
	a.w.disturbFor(10 * time.Minute)
	a.submit(books, script{Name: "bid", Work: time.Second, Failures: 1}, withRetries(1), notAfter(4*time.Minute))
	a.w.mustAwait(books, "bid", v1alpha1.ReasonRetrying)
}

func (a *agent) expectBidFailsWithoutRetry() {
	time.Sleep(5 * time.Minute)

	d := a.w.get(books, "bid")
	hasFailed := d.Status.Phase.Finished() && d.Status.Reason().Class() == v1alpha1.ClassFailed
	a.w.expect(hasFailed, "after notAfter the job is %s; want a failure", describe(d))
	a.expectTasks("bid", failed)
}

// expectTaskFollows expects a task to be in the context of a source, to reference it, and to have got its result.
func (w *world) expectTaskFollows(t, source *task) {
	w.expect(t.contextID == source.contextID, "task %s is in the context %q; want %q", t.id, t.contextID, source.contextID)

	message := gjson.ParseBytes(t.history[0])
	references := message.Get("referenceTaskIds").Raw
	w.expect(references == `["`+source.id+`"]`, "task %s references %s; want only %s", t.id, references, source.id)

	input := message.Get("parts.1.text").Str
	w.expect(input == source.result(), "task %s has the input %.50q; want the result of %s", t.id, input, source.id)
}

// expectOnlyContextOf expects that a follow-up was accepted once, in the context of its source, and refers to no task.
func (a *agent) expectOnlyContextOf(source, followUp string) {
	a.expectTasks(followUp, completed)

	want := a.listTasksOf(source)[0].contextID
	for _, t := range a.listTasksOf(followUp) {
		a.w.expect(t.contextID == want, "%s is in the context %q; want %q", followUp, t.contextID, want)

		references := gjson.GetBytes(t.history[0], "referenceTaskIds")
		a.w.expect(!references.Exists(), "%s references %s; want no task", followUp, references.Raw)
	}
}
