// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// fairnessScenarios let jobs compete for the limits of an agent.
//
// Time is virtual.
var fairnessScenarios = map[string]func(*world){
	"waiting questions delay no result of another namespace": func(w *world) {
		a := w.setUpWaitingQuestions()

		a.submit(travel, script{Name: "quick", Work: 200 * time.Millisecond})

		w.expectEnd(travel, "quick", 20*time.Second, v1alpha1.PhaseCompleted)
	},
	"waiting questions delay no result of their own namespace": func(w *world) {
		a := w.setUpWaitingQuestions()

		a.submit(books, script{Name: "quick", Work: 200 * time.Millisecond})

		w.expectEnd(books, "quick", 20*time.Second, v1alpha1.PhaseCompleted)
	},
	"maxActiveTasks holds if the response to a journal write is lost": func(w *world) {
		w.changeFaults(func(f *faults) {
			f.losesJournalResponses = 1
			f.maxWatchLag = 5 * time.Second
		})
		w.disturbFor(time.Minute)
		a := w.setUp(traits{limits: limitTo(1)})
		time.Sleep(30 * time.Second) // the manager's lagging cache gets the RemoteAgent

		a.submitBatch(books, 3, script{Name: "pay", Work: time.Minute})

		time.Sleep(10 * time.Minute) // all jobs end
		a.expectStartedTasks(3)
		a.expectPeakTasks(1)
	},
}

// setUpWaitingQuestions leaves 100 questions of the namespace books open at an agent that takes one request a second.
func (w *world) setUpWaitingQuestions() *agent {
	a := w.setUp(traits{limits: v1alpha1.Delivery{RequestsPerMinute: 60}})
	a.submitBatch(books, 100, script{Name: "approve", Work: time.Millisecond, Questions: 1})
	time.Sleep(10 * time.Minute) // all jobs get through the rate limit, and ask

	return a
}
