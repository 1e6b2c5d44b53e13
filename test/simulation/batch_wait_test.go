// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// batchWaitScenarios hold the summary of a finished batch back. It reads each result when it begins to wait, and once
// more to send it.
var batchWaitScenarios = map[string]func(*world){
	"batch summary in the agent's queue doesn't read its results at each wake-up": func(w *world) {
		a := w.finishReviews(traits{limits: v1alpha1.Delivery{MaxActiveTasks: 1}})
		a.submit(books, script{Name: "ahead", Work: 5 * time.Minute})
		w.mustAwait(books, "ahead", v1alpha1.ReasonWorking)

		w.expectFewReadsForSummary(a)
	},
	"batch summary that waits for a send slot doesn't read its results at each wake-up": func(w *world) {
		a := w.finishReviews(traits{holdsResponse: true, limits: v1alpha1.Delivery{MaxInFlight: 1}})
		a.submit(books, script{Name: "ahead", Work: 50 * time.Second})
		time.Sleep(time.Second)

		w.expectFewReadsForSummary(a)
	},
	"batch summary that waits for the rate limit doesn't read its results at each wake-up": func(w *world) {
		a := w.finishReviews(withDeclaredRate(6, traits{holdsResponse: true, lookup: v1alpha1.LookupNone}))
		a.submitBatch(books, 6, script{Name: "ahead", Work: time.Second})
		time.Sleep(time.Second)

		w.expectFewReadsForSummary(a)
	},
}

func (w *world) finishReviews(agentTraits traits) *agent {
	a := w.setUp(agentTraits)
	a.submitReviews()
	time.Sleep(10 * time.Minute)
	return a
}

// expectFewReadsForSummary submits the summary, and wakes it ten times by labeling one of its reviews.
func (w *world) expectFewReadsForSummary(a *agent) {
	before := w.countGets("review-0")
	a.submitSummary(1)

	for i := range 10 {
		time.Sleep(2 * time.Second)
		w.run(`kubectl patch delegation -n books review-2 -p '{"metadata":{"labels":{"round":"%d"}}}'`, i)
	}
	a.expectSummaries()

	w.expectEnd(books, "summary", 10*time.Minute, v1alpha1.PhaseCompleted)
	a.expectSummaries(`["review-1"]`)
	reads := w.countGets("review-0") - before
	w.expect(reads == 2, "review-0 was read %d times; want 2", reads)
}

// countGets returns how often the managers have read a Delegation from the API server.
func (w *world) countGets(name string) int {
	w.api.mu.Lock()
	defer w.api.mu.Unlock()

	count := 0
	for _, key := range w.api.gets {
		if key == (objectKey{delegations, books, name}) {
			count++
		}
	}
	return count
}
