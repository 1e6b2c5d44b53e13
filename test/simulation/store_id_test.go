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

// storeRestartTime is how long an agent is down after the loss of its store. It outlasts the time from a read of the
// card to the replay that relies on it, because no client can notice a loss in between.
const storeRestartTime = time.Minute

var withStoreID = traits{deduplicates: true, promisesInCard: true, namesStore: true}

// storeIDScenarios play an agent whose card names its store.
//
// Time is virtual.
var storeIDScenarios = map[string]func(*world){
	"message isn't replayed at a new store": endsUnknownAtNewStore(withStoreID),
	"declared contract doesn't cover a new store": func(w *world) {
		declared := withStoreID
		declared.declaresContract = true
		endsUnknownAtNewStore(declared)(w)
	},
	"authoritative lookup proves nothing at a new store": func(w *world) {
		listing := withStoreID
		listing.lookup = v1alpha1.LookupAuthoritative
		endsUnknownAtNewStore(listing)(w)
	},
	"safeToRepeat resends a message to a new store": func(w *world) {
		a := w.setUp(withStoreID)
		a.submitPayment(safeToRepeat)

		a.loseFirstResponseAndStore()

		w.expectEnd(books, "pay", 15*time.Minute, v1alpha1.PhaseCompleted)
		recovery := w.get(books, "pay").Status.RecoveredBy
		w.expect(recovery == v1alpha1.RecoveredByResend, "the job is recovered by %q; want a resend", recovery)
	},
	"job that follows an unnoticed restart is replayed at the new store": func(w *world) {
		a := w.setUp(withStoreID)
		time.Sleep(discoveryTime)
		a.forgetTasks()
		time.Sleep(2 * storeRestartTime)
		a.loseNextResponse()

		a.submitPayment()

		w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
		a.expectArrivals(2)
		shown := agentStatus(w.readHistory().findVersion(a.key, time.Now())).Card.StoreID
		w.expect(shown == "shared-1", "the RemoteAgent shows the store %q; want the new one", shown)
	},
	"steady jobs read the card about once a minute": func(w *world) {
		a := w.setUp(withStoreID)

		for i := range 30 {
			a.submit(books, script{Name: fmt.Sprint("pay-", i), Work: time.Second})
			time.Sleep(6 * time.Second)
		}

		allowed, _ := a.listRequests()
		reads := len(slices.DeleteFunc(allowed, func(r request) bool { return !r.isForCard() }))
		w.expect(reads <= 4, "the jobs of three minutes took %d reads of the card; want at most 4", reads)
	},
	"new job is sent while the card can't be read": func(w *world) {
		a := w.setUp(withStoreID)
		time.Sleep(2 * time.Minute)
		a.setPage(http.StatusNotFound, call.isForCard)

		a.submit(books, script{Name: "pay", Work: time.Second})

		w.expectEnd(books, "pay", 15*time.Second, v1alpha1.PhaseCompleted)
	},
	"replay at a named store gets through a declared rate limit":    replaysAt(withDeclaredRate(6, withStoreID)),
	"replay at a named store gets through an undeclared rate limit": replaysAt(withStoreID),
}

func endsUnknownAtNewStore(t traits) func(*world) {
	return func(w *world) {
		a := w.setUp(t)
		a.submitPayment()

		a.loseFirstResponseAndStore()

		w.expectPhaseAfter(15*time.Minute, "pay", v1alpha1.PhaseUnknown)
		w.expectMessage(books, "pay", "store was replaced")
		a.expectArrivals(1)
	}
}

// loseFirstResponseAndStore drops the response to the agent's first message, and restarts the agent before the replay.
// It gives up if no task begins during stormTime.
func (a *agent) loseFirstResponseAndStore() {
	a.loseNextResponse()

	for end := time.Now().Add(stormTime); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if len(a.listTasks(anyTask)) > 0 {
			a.forgetTasks()
			return
		}
	}
}

// storeID returns the id of the agent's current store. The caller holds the mutex.
func (a *agent) storeID() string { return fmt.Sprintf("%s-%d", a.key.name, a.lostStores) }
