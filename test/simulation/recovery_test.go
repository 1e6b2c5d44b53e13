// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"net/http"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// recoveryScenarios leave an attempt in doubt at an agent that shows little about it.
//
// Time is virtual. With safeToRepeat, the operator repeats a message at most five times.
var recoveryScenarios = map[string]func(*world){
	"refinement whose job was deleted finds its task after a crash": func(w *world) {
		sender := w.startManager()
		a := w.startSharedAgent(traits{holdsResponse: true})
		a.submit(books, script{Name: "draft", Work: time.Second})
		w.mustAwait(books, "draft", v1alpha1.ReasonCompleted)
		a.submit(books, script{Name: "final", Work: time.Minute}, refining("draft"))
		time.Sleep(10 * time.Second) // the send begins

		w.deleteAndWait(books, "draft")
		sender.crash()
		w.startManager()

		w.expectEnd(books, "final", 2*time.Minute, v1alpha1.PhaseCompleted)
		a.expectTasks("final", completed)
	},
	"refinement whose job was deleted isn't replayed after a crash": holdsRefinement(traits{deduplicates: true}),
	"refinement whose job was deleted isn't resent after a crash":   holdsRefinement(onlyResponds, safeToRepeat),
	"only task in the job's context is bound although it shows no message": func(w *world) {
		a := w.setUp(traits{hidesHistory: true})
		w.run(`kubectl patch remoteagent -n platform shared -p '{"spec":{"allowedNamespaces":{"from":"Same"}}}'`)
		a.loseNextResponse()

		a.submit(platform, script{Name: "pay", Work: time.Minute})

		w.mustAwait(platform, "pay", v1alpha1.ReasonCompleted)
	},
	"resend of a messageId that the proxy can't resolve uses the next id": func(w *world) {
		a := w.setUpUnresolvedPayment()

		w.run("kubectl delegation resolve -n books pay --resend")

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		a.expectTasks("pay", completed)
	},
	"user's resend outlives attempts that get a 429": func(w *world) {
		a := w.resendIntoRateLimit()

		w.expectEnd(books, "pay", 2*time.Minute, v1alpha1.PhaseCompleted)
		a.expectStartedTasks(1)
	},
	"user's resend is spent by an attempt that follows a 429 and ends in a crash": func(w *world) {
		a := w.resendIntoRateLimit()
		for i := 0; i < 100 && !a.hasStarted("pay"); i++ {
			time.Sleep(time.Second)
		}

		w.processes[0].crash()
		w.startManager()

		w.expectPhaseAfter(10*time.Minute, "pay", v1alpha1.PhaseUnknown)
		a.expectStartedTasks(1)
	},
	"forced retry of a messageId that the proxy can't resolve uses the next id": func(w *world) {
		a := w.setUpUnresolvedPayment()
		w.run("kubectl delegation resolve -n books pay --abandon")
		w.mustAwait(books, "pay", v1alpha1.ReasonAbandoned)

		w.run("kubectl delegation retry -n books pay --force")

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		a.expectTasks("pay", completed)
	},
	"safeToRepeat replaces an unresolved messageId five times": func(w *world) {
		a := w.setUp(traits{deduplicates: true, lookup: v1alpha1.LookupNone})
		a.changeGateway(func(g *gateway) { g.losesTrack = func(string) bool { return true } })

		a.submitPayment(safeToRepeat)

		w.mustAwait(books, "pay", v1alpha1.ReasonOutcomeUnknown)
		a.expectArrivals(1 + 5) // the first attempt, and the resends

		// Cleanup: the on-call user has to be able to end the job.
		a.changeGateway(func(g *gateway) { g.losesTrack = nil })
	},
	"user is told to abandon a reply whose messageId the proxy can't resolve": func(w *world) {
		a := w.setUp(traits{deduplicates: true})
		a.submit(books, script{Name: "pay", Work: time.Second, Questions: 1})
		w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)
		a.changeGateway(func(g *gateway) { g.losesTrack = func(string) bool { return true } })
		w.answerQuestionOf("pay")
		w.mustAwait(books, "pay-reply-1", v1alpha1.ReasonOutcomeUnknown)
		a.changeGateway(func(g *gateway) { g.losesTrack = nil })

		w.endByAdvice(books, "pay-reply-1", v1alpha1.ReasonOutcomeUnknown)

		w.followAdvice(books, "pay")
		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
	},
	"message is sent although two journal writes in a row are unconfirmed": func(w *world) {
		a := w.setUp(ordinary)
		time.Sleep(discoveryTime)
		w.restartAPIServerAfterNextJournalWrite(25 * time.Second)

		a.submit(books, script{Name: "pay", Work: time.Second})

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
	},
	"deletion of an Unknown job with the Orphan policy ends at once": func(w *world) {
		a := w.setUp(ordinary)
		a.refuseMessages(http.StatusInternalServerError, 10*time.Second)
		a.submitPayment(orphaning)
		w.mustAwait(books, "pay", v1alpha1.ReasonOutcomeUnknown)

		w.run("kubectl delete delegation -n books pay")

		w.expectPhaseAfter(time.Second, "pay", noPhase) // the job is gone
	},
}

// resendIntoRateLimit resends the Unknown job "pay" while the gateway refuses messages for 15 seconds.
func (w *world) resendIntoRateLimit() *agent {
	a := w.setUp(onlyResponds)
	a.refuseMessages(http.StatusBadGateway, 20*time.Second)
	a.submit(books, script{Name: "pay", Work: 20 * time.Second})
	w.mustAwait(books, "pay", v1alpha1.ReasonOutcomeUnknown)

	a.refuseMessages(http.StatusTooManyRequests, 15*time.Second)
	w.run("kubectl delegation resolve -n books pay --resend")
	return a
}

// setUpUnresolvedPayment returns when the job "pay" is Unknown, because a proxy has lost track of its first messageId.
func (w *world) setUpUnresolvedPayment() *agent {
	a := w.setUp(traits{deduplicates: true, lookup: v1alpha1.LookupNone})
	a.changeGateway(func(g *gateway) {
		g.losesTrack = func(messageID string) bool { return strings.HasSuffix(messageID, "m-1") }
	})

	a.submitPayment()
	w.mustAwait(books, "pay", v1alpha1.ReasonOutcomeUnknown)
	return a
}

// restartAPIServerAfterNextJournalWrite makes the API server store that write, and then lose all writes and delay
// its watches for a duration.
func (w *world) restartAPIServerAfterNextJournalWrite(downtime time.Duration) {
	w.disturbFor(downtime + time.Minute)
	w.changeFaults(func(f *faults) {
		f.losesJournalResponses = 1
		f.downtimeAfterJournalLoss = downtime
	})
}

// holdsRefinement deletes the job that a message in doubt refines, and expects the next manager not to send it again.
func holdsRefinement(kind traits, options ...option) func(*world) {
	return func(w *world) {
		sender := w.startManager()
		a := w.startSharedAgent(kind)
		a.submit(books, script{Name: "draft", Work: 3 * time.Minute})
		w.mustAwait(books, "draft", v1alpha1.ReasonCompleted)
		a.failCalls(call.isMessage)
		a.submit(books, script{Name: "final", Work: 3 * time.Minute}, append(options, refining("draft"))...)
		w.mustAwait(books, "final", v1alpha1.ReasonRecovering)

		w.deleteAndWait(books, "draft")
		sender.crash()
		a.failCalls(nil)
		w.startManager()

		w.mustAwait(books, "final", v1alpha1.ReasonInputChanged)
		w.expectMessage(books, "final", "Delegation draft in spec.refines was deleted")
		a.expectTasks("final")
	}
}
