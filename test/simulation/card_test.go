// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// methodGetCard stands for a request for the agent's card.
const methodGetCard = "GetCard"

// cardScenarios lose a response of an agent whose card has promised to deduplicate.
var cardScenarios = map[string]func(*world){
	"message isn't replayed after the card has withdrawn its promise": func(w *world) {
		a := w.setUp(traits{promisesInCard: true, lookup: v1alpha1.LookupNone})
		a.loseNextResponse()

		a.submitPayment()

		w.mustAwait(books, "pay", v1alpha1.ReasonOutcomeUnknown)
		a.expectStartedTasks(1)
		mode := agentStatus(w.readHistory().findVersion(a.key, time.Now())).Deduplication.Mode
		w.expect(mode == v1alpha1.DeduplicationNone, "the RemoteAgent shows deduplication %s; want None", mode)
	},
	"message isn't replayed after the card has shortened its retention": func(w *world) {
		forgetful := behindProxy
		forgetful.shortensRetention = true
		a := w.setUp(forgetful)
		a.loseNextResponse()

		a.submitPayment()

		w.mustAwait(books, "pay", v1alpha1.ReasonOutcomeUnknown)
		a.expectArrivals(1)
	},
	"replay waits until the card can be read": func(w *world) {
		a := w.setUp(behindProxy)
		time.Sleep(discoveryTime)
		a.setPage(http.StatusNotFound, call.isForCard)
		a.loseNextResponse()

		a.submit(books, script{Name: "pay", Work: time.Second})
		w.expectPhaseAfter(10*time.Minute, "pay", v1alpha1.PhaseSending)
		w.expectReason("pay", v1alpha1.ReasonAgentError)
		a.expectArrivals(1)

		a.setPage(0, nil)
		w.expectEnd(books, "pay", time.Minute, v1alpha1.PhaseCompleted)
	},
	"replays that wait together share reads of the card": func(w *world) {
		const jobs = deduplicatingMaxInFlight
		blocking := behindProxy
		blocking.holdsResponse = true
		a := w.setUp(blocking)
		time.Sleep(discoveryTime)
		a.submitBatch(books, jobs, script{Name: "pay", Work: 2 * time.Minute})
		time.Sleep(time.Minute) // all sends are open, and their backoffs have passed

		w.processes[0].crash()
		w.disturbFor(0)
		w.startManager()
		time.Sleep(30 * time.Second)

		a.expectArrivals(2 * jobs)
		allowed, _ := a.listRequests()
		reads := len(slices.DeleteFunc(allowed, func(r request) bool { return !r.isForCard() }))
		w.expect(reads <= jobs/2, "%d replays took %d reads of the card; want at most half as many", jobs, reads)
	},
	"replay gets through a declared rate limit":    replaysAt(withDeclaredRate(6, behindProxy)),
	"replay gets through an undeclared rate limit": replaysAt(behindProxy),
}

var behindProxy = traits{deduplicates: true, promisesInCard: true, lookup: v1alpha1.LookupNone}

// replaysAt loses a response at a gateway that allows a request every ten seconds.
func replaysAt(t traits) func(*world) {
	return func(w *world) {
		a := w.setUp(t)
		time.Sleep(time.Minute) // the agent's discovery ends
		a.setLimit(evenly(6))
		a.loseNextResponse()

		a.submit(books, script{Name: "pay", Work: 2 * time.Minute})

		w.expectEnd(books, "pay", 10*time.Minute, v1alpha1.PhaseCompleted)
	}
}

func (c call) isForCard() bool { return c.method == methodGetCard }

// card returns the agent's card. The caller holds the mutex.
func (a *agent) card() map[string]any {
	params := map[string]any{}
	if a.shortensRetention && len(a.arrivals) > 0 {
		params["retention"] = "1s"
	}

	if a.namesStore {
		params["storeId"] = a.storeID()
	}

	var extensions []any
	if a.deduplicates || len(a.arrivals) == 0 {
		extensions = append(extensions, map[string]any{"uri": v1alpha1.DeduplicationExtensionURI, "params": params})
	}

	endpoint := map[string]any{"url": fmt.Sprintf("http://%s/a2a", a.address), "protocolBinding": "JSONRPC", "protocolVersion": "1.0"}
	return map[string]any{
		"name":                a.key.name,
		"supportedInterfaces": []any{endpoint},
		"capabilities":        map[string]any{"extensions": extensions},
	}
}

// seemsToDeduplicate reports whether the operator may believe that the agent deduplicates.
func (t traits) seemsToDeduplicate() bool { return t.deduplicates || t.promisesInCard }
